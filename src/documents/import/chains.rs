//! Turns the chains and the shared limits of another program into `after` and `locks`, when the jobs have their final names.
//!
//! There, each parent starts the job by itself, and so does its schedule. A chain is converted only if it is the job's only trigger.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::{Map, Value, json};

use crate::kinds::{AFTER, LOCK, LOCKS};
use crate::ties::graph;
use chrono_flow_model::{Edge, On};

use super::carried::Carried;
use super::names::Taken;

/// Warnings with their positions.
type Lost = Vec<(String, String)>;

const ABSENT_WORKER: &str = "a worker that is down is not left out. It fails the run, until `worker drain` or `worker forget`";

pub fn link(jobs: &mut [Carried], lost: &mut Lost) {
    let mut edges: Vec<_> = parents(jobs, lost).iter().zip(&*jobs).map(|(parents, job)| only_trigger(jobs, job, parents, lost)).collect();
    let parents: Vec<Vec<usize>> = edges.iter().map(|edge| edge.iter().map(|(parent, _)| *parent).collect()).collect();
    for cycle in graph::cycles(&parents) {
        let (job, parent) = (&jobs[cycle[0]], &jobs[parents[cycle[0]][0]].name);
        lost.push((job.source.clone(), format!("it does not run after `{parent}`, because the chain is a cycle. Give it a schedule")));
        edges[cycle[0]] = None;
    }
    let with_children: HashSet<usize> = edges.iter().flatten().map(|(parent, _)| *parent).collect();
    let is_everywhere = |job: &Carried| job.fields.get("fan_out").is_some_and(|fan_out| fan_out["each_worker"] == true);
    for (position, job) in jobs.iter_mut().enumerate().filter(|(_, job)| is_everywhere(job)) {
        if with_children.contains(&position) {
            lost.push((job.source.clone(), format!("here, {ABSENT_WORKER}. The jobs that wait for its success are then skipped")));
        } else {
            job.note(format!("Here, {ABSENT_WORKER}."));
        }
    }
    for (child, (parent, on)) in edges.iter().enumerate().filter_map(|(child, edge)| Some((child, (*edge)?))) {
        let name = jobs[parent].name.clone();
        let differences = [
            (jobs[parent].fields.contains_key("fan_out"), format!("it runs once after all parts of `{name}`, not once for each machine")),
            (on == On::Done, format!("with `on: done`, it also runs if `{name}` is cancelled or skipped")),
            (
                jobs[child].chain.ignores_pause,
                "it is paused, but Cronicle runs a disabled event in a chain. To run it, resume it".to_owned(),
            ),
        ];
        lost.extend(differences.into_iter().filter(|(applies, _)| *applies).map(|(_, what)| (jobs[child].source.clone(), what)));
        jobs[child].set(AFTER, json!([Edge { job: name.into(), on }]));
        if edges[parent].is_none() {
            jobs[parent].note("A manual run starts the jobs after this one only with `job run --flow`.");
            if jobs[parent].fields.contains_key("overlap") {
                jobs[parent].note("Its `overlap` covers the jobs after it too.");
            }
        }
    }
}

/// The jobs that start each job.
fn parents(jobs: &[Carried], lost: &mut Lost) -> Vec<BTreeMap<usize, On>> {
    let mut ids: HashMap<&str, Vec<usize>> = HashMap::new();
    for (position, job) in jobs.iter().enumerate() {
        job.chain.id.iter().for_each(|id| ids.entry(id).or_default().push(position));
    }
    let mut parents = vec![BTreeMap::new(); jobs.len()];
    for (position, job) in jobs.iter().enumerate() {
        let mut find = |id: &str, effect: &str| {
            let why = match ids.get(id).map(Vec::as_slice) {
                Some([only]) => return Some(*only),
                Some(_) => "the input has that job more than once",
                None => "that job is not in the input, or is not converted",
            };
            lost.push((job.source.clone(), format!("{effect} `{id}`, because {why}")));
            None
        };
        let own =
            job.chain.parent.as_ref().and_then(|id| Some((find(id, "it has no schedule and does not run after")?, position, On::Success)));
        let next = job.chain.next.iter().filter_map(|(id, on)| Some((position, find(id, "it does not start")?, *on)));
        for (parent, child, on) in next.chain(own) {
            parents[child].entry(parent).and_modify(|known| *known = if *known == on { on } else { On::Done }).or_insert(on);
        }
    }
    parents
}

fn only_trigger(jobs: &[Carried], job: &Carried, parents: &BTreeMap<usize, On>, lost: &mut Lost) -> Option<(usize, On)> {
    let (parent, on) = parents.first_key_value()?;
    let why = match ["schedule", "at", "starts_at", "ends_at"].iter().find(|field| job.fields.contains_key(**field)) {
        _ if parents.len() > 1 => "each of them starts it, but `after` waits for all. Make a copy with `after` for each".to_owned(),
        Some(field) => format!("it keeps its own `{field}`, which excludes `after`. For the chain, make a copy with `after`"),
        None => return Some((*parent, *on)),
    };
    let names: Vec<String> = parents.keys().map(|parent| format!("`{}`", jobs[*parent].name)).collect();
    lost.push((job.source.clone(), format!("it does not run after {}: {why}", names.join(", "))));
    None
}

/// Gives the jobs their locks, and returns the documents of these.
pub fn locks(jobs: &mut [Carried], folder: &str) -> Vec<Map<String, Value>> {
    let (mut documents, mut taken, mut shared) = (Vec::new(), Taken::default(), HashMap::new());
    let mut declare = |name: &str, max: u64| {
        let name = Value::from(taken.unused(name));
        documents.push(Map::from_iter([(LOCK.to_owned(), name.clone()), ("max".to_owned(), max.into())]));
        name
    };
    for job in jobs {
        let own = job.runs_max.map(|max| declare(&job.name, max));
        let of_group = job.group.take().map(|group| {
            shared.entry(group).or_insert_with_key(|group| declare(&format!("{folder}{}", group.name), group.runs_max)).clone()
        });
        if own.is_some() || of_group.is_some() {
            job.set(LOCKS, own.into_iter().chain(of_group).collect::<Value>());
        }
    }
    documents
}

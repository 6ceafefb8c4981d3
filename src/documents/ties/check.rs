//! Finds the documents whose ties the server would refuse (PROTOCOL I2). The job of such a document stays as it is.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::kinds::{AFTER, Kind, LOCK, LOCKS, NEEDS};
use crate::names::There;
use crate::plan::{Action, Step};
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::{form, limits};

use super::graph;
use super::jobs::{Node, old_parents, parents};

/// The most jobs of a cycle in a message.
const CYCLE_JOBS_MAX: usize = 8;
/// The number of errors that suggest a similar name, and of the names that each compares.
const SUGGESTIONS_MAX: usize = 20;
const COMPARED_JOBS_MAX: usize = 1_000;

/// The errors by node. Each of these nodes has a document.
pub type Refusals = BTreeMap<usize, String>;

/// The errors of the first check that fails. Without these documents, others can become invalid.
pub fn refusals(nodes: &[Node], steps: &[Step], there: &There) -> Refusals {
    let parents = parents(nodes);
    let checks: [&dyn Fn() -> Refusals; 6] = [
        &|| unknown_shared(nodes, steps, there),
        &|| unknown_jobs(nodes),
        &|| cycles(nodes, &parents),
        &|| second_roots(nodes, &parents),
        &|| final_steps(nodes, &parents),
        &|| sizes(nodes, &parents),
    ];
    checks.iter().map(|check| check()).find(|found| !found.is_empty()).unwrap_or_default()
}

fn unknown_shared(nodes: &[Node], steps: &[Step], there: &There) -> Refusals {
    let all = there.keys().map(|(key, name)| (*key, name)).chain(steps.iter().map(|step| (step.kind.key, &step.name)));
    let known: HashSet<_> = all.filter(|(key, _)| Kind::of_key(key).is_shared()).map(|(key, name)| (key, composed(name))).collect();
    let check = |(position, node): (usize, &Node)| {
        let is_known = |named| known.contains(named) || node.old.as_ref().is_some_and(|old| old.shared.contains(named));
        let (key, name) = node.new.as_ref()?.shared.iter().find(|named| !is_known(*named))?;
        let field = if *key == LOCK { LOCKS } else { key };
        Some((position, format!("`{field}`: there is no {key} `{name}`. Declare it in a document with `{key}: {name}`")))
    };
    nodes.iter().enumerate().filter_map(check).collect()
}

fn unknown_jobs(nodes: &[Node]) -> Refusals {
    let links = |node: &Node| node.new.iter().flat_map(|new| new.links()).filter(|other| !node.dead.contains(other)).collect();
    let dependants = graph::reversed(&nodes.iter().map(links).collect::<Vec<_>>());
    let known: Vec<&str> = nodes.iter().filter(|node| node.ties().is_some()).map(|node| &*node.name).take(COMPARED_JOBS_MAX).collect();
    let (mut found, mut missing) = (Refusals::new(), (0..nodes.len()).filter(|node| nodes[*node].ties().is_none()).collect::<Vec<_>>());
    while let Some(absent) = missing.pop() {
        let name = &nodes[absent].name;
        let in_folder = || known.iter().copied().find(|other| other.strip_suffix(name).is_some_and(|folder| folder.ends_with('/')));
        let nearest = (found.len() < SUGGESTIONS_MAX).then(|| in_folder().or_else(|| form::nearest(name, &known))).flatten();
        let why = match nearest {
            _ if nodes[absent].step.is_some() => format!("the job `{name}` can't be created"),
            Some(nearest) => format!("there is no job `{name}`, and no valid document for it; did you mean `{nearest}`?"),
            None => format!("there is no job `{name}`, and no valid document for it"),
        };
        for &node in &dependants[absent] {
            found.entry(node).or_insert_with(|| {
                missing.extend(nodes[node].old.is_none().then_some(node));
                format!("`{}`: {why}", if nodes[node].ties().is_some_and(|ties| ties.after.contains(&absent)) { AFTER } else { NEEDS })
            });
        }
    }
    found
}

fn cycles(nodes: &[Node], parents: &[Vec<usize>]) -> Refusals {
    let mut found = Refusals::new();
    for cycle in graph::cycles(parents) {
        let path: String = cycle.iter().take(CYCLE_JOBS_MAX).map(|node| format!("`{}` after ", nodes[*node].name)).collect();
        let more = if cycle.len() > CYCLE_JOBS_MAX { "… after " } else { "" };
        let why = format!("`{AFTER}`: this makes a cycle: {path}{more}`{}`", nodes[cycle[0]].name);
        found.extend(cycle.into_iter().filter(|node| nodes[*node].moves()).map(|node| (node, why.clone())));
    }
    found
}

fn second_roots(nodes: &[Node], parents: &[Vec<usize>]) -> Refusals {
    let (roots, old_roots, mut found) = (graph::roots(parents), graph::roots(&old_parents(nodes)), Refusals::new());
    for (join, node) in nodes.iter().enumerate() {
        let mut known = parents[join].iter().map(|parent| roots[*parent]).filter(|root| !nodes[*root].is_loose());
        let Some(first) = known.next() else { continue };
        let Some(second) = known.find(|root| *root != first) else { continue };
        let why = format!(
            "`{AFTER}`: `{}` would have two roots, `{}` and `{}`. A flow has one. To wait for a job of another flow, use `{NEEDS}`",
            node.name, nodes[first].name, nodes[second].name
        );
        let is_cause = |other: &usize| nodes[*other].moves() && nodes[*other].old.is_some() && roots[*other] != old_roots[*other];
        let causes = if node.moves() { vec![join] } else { graph::reach(parents, join).into_iter().filter(is_cause).collect() };
        found.extend(causes.into_iter().map(|cause| (cause, why.clone())));
    }
    found
}

fn final_steps(nodes: &[Node], parents: &[Vec<usize>]) -> Refusals {
    let is_final = |node: usize| nodes[node].ties().is_some_and(|ties| ties.is_final);
    let mut found = Refusals::new();
    for (child, parent) in parents.iter().enumerate().flat_map(|(child, own)| own.iter().map(move |parent| (child, *parent))) {
        let (own, other) = (&nodes[child].name, &nodes[parent].name);
        let why = if is_final(parent) {
            format!("`{AFTER}`: `{own}` would follow `{other}`, but no step can follow one with `flow_failure` or `flow_end`")
        } else if is_final(child) && !parents[parent].is_empty() {
            format!("`{AFTER}`: `flow_failure` and `flow_end` must name the root, but `{own}` would name the step `{other}`")
        } else {
            continue;
        };
        found.extend([child, parent].into_iter().find(|node| nodes[*node].moves()).map(|node| (node, why)));
    }
    found
}

fn sizes(nodes: &[Node], parents: &[Vec<usize>]) -> Refusals {
    const LIMITS: [(&str, usize); 3] =
        [("steps after its root", limits::STEPS_MAX), ("edges", limits::EDGES_MAX), ("shards", limits::FLOW_SHARDS_MAX)];
    let (roots, mut sizes) = (graph::roots(parents), vec![[0; 3]; nodes.len()]);
    for ((node, parents), root) in nodes.iter().zip(parents).zip(&roots) {
        let own = [parents.len().min(1), parents.len(), node.ties().map_or(0, |ties| ties.shards)];
        sizes[*root].iter_mut().zip(own).for_each(|(sum, own)| *sum += own);
    }
    let check = |(position, node): (usize, &Node)| {
        let (size, (what, max)) = sizes[roots[position]].into_iter().zip(LIMITS).find(|(size, (_, max))| size > max)?;
        let grows = node.moves() || node.new.as_ref()?.shards > node.old.as_ref()?.shards;
        grows.then(|| (position, format!("the flow of `{}` would have {size} {what}; allowed: {max}", nodes[roots[position]].name)))
    };
    nodes.iter().enumerate().filter_map(check).collect()
}

/// The errors for pruned jobs, locks and calendars that a remaining job names.
pub fn still_named(nodes: &[Node], steps: &[Step]) -> Vec<String> {
    let mut users = HashMap::new();
    for (node, ties) in nodes.iter().filter(|node| !node.is_pruned).filter_map(|node| Some((node, node.ties()?))) {
        let jobs = ties.links().map(|other| (Kind::job().key, nodes[other].name.clone()));
        users.extend(jobs.chain(ties.shared.iter().cloned()).map(|named| (named, &node.name)));
    }
    let check = |Step { kind, name, .. }: &Step| {
        let user = users.get(&(kind.key, if kind.is_job() { name.clone() } else { composed(name) }))?;
        Some(format!("the {} `{name}` has no document, but the job `{user}` names it. Add its document, or change that job", kind.noun))
    };
    steps.iter().filter(|step| step.action == Action::Delete).filter_map(check).collect()
}

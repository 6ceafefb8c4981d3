//! Folds a list of runs: those of a flow or fan-out become one row, and so do the idle runs of a job.

use std::collections::{HashMap, HashSet};

use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{Cause, JobId, Occurrence, Run, RunId};

pub enum Kind<'a> {
    Single,
    /// With the occurrence of its root.
    Flow(&'a Occurrence, &'a Family),
    /// Idle runs of a job with no other run of it between them, and the steps after them.
    Idle(JobId),
}

pub struct Group<'a> {
    pub kind: Kind<'a>,
    /// Never empty. Newest first, and each flow in its order.
    pub runs: Vec<&'a Run>,
}

/// Each run is in one group. A flow whose root is not in `families` stays unfolded.
pub fn fold<'a>(runs: &'a [Run], families: &'a [Family]) -> Vec<Group<'a>> {
    let mut groups: Vec<Group> = Vec::new();
    let mut idle: HashMap<JobId, usize> = HashMap::new();
    for group in by_flow(runs, families) {
        let (job, is_idle) = match group.kind {
            Kind::Flow(root, _) => (root.job_id, root.cause == Some(Cause::Idle)),
            _ => (group.runs[0].job_id, group.runs[0].is_idle()),
        };
        if !is_idle {
            idle.remove(&job);
        } else if let Some(&newer) = idle.get(&job) {
            groups[newer].kind = Kind::Idle(job);
            groups[newer].runs.extend(group.runs);
            continue;
        } else {
            idle.insert(job, groups.len());
        }
        groups.push(group);
    }
    groups
}

fn by_flow<'a>(runs: &'a [Run], families: &'a [Family]) -> Vec<Group<'a>> {
    let mut roots = HashMap::new();
    for family in families {
        let Some(root) = family.occurrences.first() else { continue };
        let places = family.runs.iter().filter(|run| run.job_id == root.job_id).filter_map(|run| run.flow.as_ref());
        roots.extend(
            places.filter(|place| place.step == 0 && (place.steps > 1 || place.parts.is_some())).map(|place| (place.id, (root, family))),
        );
    }
    let mut groups = Vec::new();
    let mut positions = HashMap::new();
    for run in runs {
        let Some((root, family)) = roots.get(&flow_or_own(run)) else {
            groups.push(Group { kind: Kind::Single, runs: vec![run] });
            continue;
        };
        let position = *positions.entry(root.run_id).or_insert_with(|| {
            groups.push(Group { kind: Kind::Flow(root, family), runs: Vec::new() });
            groups.len() - 1
        });
        groups[position].runs.push(run);
    }
    for group in &mut groups {
        group.runs.sort_by_key(|run| run.flow.as_ref().map(|place| (place.step, place.part, place.released_at, run.attempt)));
    }
    groups
}

/// About how many rows these runs become, without the idle ones.
pub fn count(runs: &[Run]) -> usize {
    let all: HashSet<RunId> = runs.iter().map(flow_or_own).collect();
    all.difference(&runs.iter().filter(|run| run.is_idle()).map(flow_or_own).collect()).count()
}

fn flow_or_own(run: &Run) -> RunId {
    run.flow.as_ref().map_or(run.id, |place| place.id)
}

//! Reads the occurrences of one run, and finds the flows and due times that still need a repair.

use std::cmp::Reverse;

use crate::occurrences::reader::Reader;
use crate::occurrences::redone::Redone;
use crate::state::shared::EngineState;
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::{JobId, Occurrence, RunId, RunState, UnixMs};

/// The occurrences of the root and the steps for the time of this run, with the root first.
pub(super) async fn occurrences_with(inner: &EngineState, run: RunId) -> Result<Vec<Occurrence>, EngineError> {
    inner.catch_up().await;
    let mut reader = Reader::lenient(inner);
    let mut occurrences = reader.family_with(run).await?.occurrences;
    let Some(later) = Redone::default().find(&mut reader, &occurrences).await? else { return Ok(occurrences) };

    // `load` has failed, and somebody has run it by hand. That concerns `load` and its root, but no other step.
    let root = occurrences[0].job_id;
    let step_with_cause = occurrences[0].step.as_ref().and_then(|step| step.job_id);
    for occurrence in &mut occurrences {
        if occurrence.job_id == root || Some(occurrence.job_id) == step_with_cause {
            occurrence.redone_by = Some(later.run);
        }
    }
    Ok(occurrences)
}

/// The roots and due times of the flows that the ledger knows as undone, newest first. Timers have their own list (PROTOCOL K7).
pub(super) fn unfinished_flows(ledger: &Ledger) -> Vec<(JobId, UnixMs)> {
    let mut times = Vec::new();
    for flow in ledger.flows().resumable().map(|(_, _, flow)| flow) {
        let has_later_steps = flow.members.len() > 1;
        if has_later_steps && flow.key().is_none() && flow.state() == RunState::Failed {
            times.push((flow.job(), flow.scheduled_at));
        }
    }
    // The flows of a lost ledger are gone, but the health of a root still shows that a later step was the cause.
    for (root, health) in ledger.health().iter() {
        let blames_later_step = health.newest().is_some_and(|undone| undone.verdict.step > 0);
        if blames_later_step {
            times.extend(health.left().map(|left| (root, left.last)));
        }
    }
    times.sort_unstable_by_key(|(root, due)| (Reverse(*due), *root));
    times.dedup();
    times
}

pub(super) fn passed_undone_times(ledger: &Ledger) -> Vec<(JobId, UnixMs)> {
    let mut times = Vec::from_iter(ledger.occurrences().passed_undone_times());
    times.sort_unstable_by_key(|(job, due)| (Reverse(*due), *job));
    times
}

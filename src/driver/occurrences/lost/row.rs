//! Makes the run that stands for an occurrence in a message. The ledger builds each message from a run, but lost work may have none.

use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{Occurrence, OccurrenceResult, Reason, Run, RunState, Trigger};

/// None for a step without a row, whose occurrence names the run of its root.
pub(super) fn own_run<'a>(family: &'a Family, occurrence: &Occurrence) -> Option<&'a Run> {
    family.run(occurrence.run_id).filter(|run| run.job_id == occurrence.job_id)
}

pub(super) fn row_to_tell(family: &Family, occurrence: &Occurrence) -> Run {
    let run = match own_run(family, occurrence) {
        Some(run) => run.clone(),
        None => stand_in(occurrence),
    };
    // `extract` has succeeded, and `load` has failed. The message about the root must not show its exit code 0.
    if occurrence.result == OccurrenceResult::Failed && occurrence.step.is_some() {
        return Run { state: RunState::Failed, error: Some("a later step failed".into()), exit_code: None, worker_id: None, ..run };
    }
    run
}

/// Stands in for the run of a step. It has the id of its root's.
fn stand_in(step: &Occurrence) -> Run {
    let is_several_times = step.first_due_at.is_some();
    Run {
        job_name: step.job_name.clone(),
        reason: Some(Reason::FlowLost),
        skipped_from: step.first_due_at,
        skipped_count: if is_several_times { Some(step.count) } else { None },
        ..Run::blank(step.run_id, step.job_id, Trigger::After, step.due_at, RunState::Skipped)
    }
}

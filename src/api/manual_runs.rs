//! Warns that a manual run is no repair, and replaces no other work of its job. Pure.
//!
//! The 02:00 import has failed, and its retry waits until 03:00. Somebody runs the import by hand at 02:30, so it runs twice.

use chrono_flow_model::{Run, RunId, RunState, Trigger, UnixMs};

/// For a manual run that is due at `manual_at`. `queued` are runs of its job.
pub fn still_waiting(manual_at: UnixMs, queued: &[Run]) -> Option<String> {
    let run = queued.iter().find(|run| run.state == RunState::Queued && run.scheduled_at < manual_at && may_be_same_work(run))?;
    let what = if run.trigger == Trigger::Retry { "A retry" } else { "The run" };
    Some(format!("{what} for {} still waits, and runs too. If once is enough: `chrono-flow run cancel {}`.", run.scheduled_at, run.id))
}

/// Timers, backfills and other manual runs were each asked for by themselves. The run of a fan-out stands for its parts.
fn may_be_same_work(run: &Run) -> bool {
    let is_other_work = run.key.is_some() || run.is_backfill() || run.trigger == Trigger::Manual;
    !is_other_work && !run.is_part()
}

/// For a manual run beside an older flow of its job. `run` is a member of that flow.
pub fn flow_still_open(due_at: UnixMs, run: RunId) -> String {
    format!(
        "The flow for {due_at} is still open, so its steps and retries may do the same work. If once is enough: \
         `chrono-flow run cancel --flow {run}`."
    )
}

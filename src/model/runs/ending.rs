//! Describes in a sentence how a run ended, for explanations and notifications. Pure.

use crate::{Reason, Run, RunState, Trigger, UnixMs};

pub fn sentence(run: &Run) -> String {
    let took = match (run.started_at, run.finished_at) {
        (Some(started), Some(finished)) => format!(" after {}", span(finished.since(started))),
        _ => String::new(),
    };
    let worker = run.worker_id.as_ref().map_or("a worker".to_owned(), |worker| worker.to_string());
    let cause = run.error.as_deref().map(|error| format!(": {error}")).unwrap_or_default();
    // The run of a fan-out or a flow has no command. Rows in messages lack `flow`, so only the missing worker shows that.
    let is_group = run.worker_id.is_none() && run.exit_code.is_none() && run.signal.is_none();
    match run.state {
        RunState::Succeeded if is_group => format!("It succeeded{took}{cause}."),
        RunState::Failed if is_group && run.error.is_some() && (run.started_at.is_some() || run.trigger == Trigger::Resume) => {
            format!("It failed{took}{cause}.")
        }
        RunState::Running if is_group => format!("It is running: {}.", run.error.as_deref().unwrap_or("not all its parts have ended")),
        RunState::Succeeded => format!("It ran on {worker}, and succeeded{took}."),
        RunState::Failed => match (run.exit_code, run.signal) {
            (Some(code), _) if !is_of_request(run.error.as_deref()) => {
                format!("It ran on {worker}, and failed{took} with exit code {code}{cause}.")
            }
            (Some(_), _) => format!("It ran on {worker}, and failed{took}{cause}."),
            (_, Some(signal)) => format!("It ran on {worker}, and was ended by signal {signal}{took}{cause}."),
            _ => format!("It could not start{cause}."),
        },
        RunState::TimedOut => format!("It ran on {worker}, and was stopped{took}, because it had reached `timeout_s`."),
        RunState::Cancelled if run.reason == Some(Reason::Replaced) => "A newer run of the job stopped it (`overlap: replace`).".to_owned(),
        RunState::Cancelled => "Somebody cancelled it.".to_owned(),
        RunState::Running => format!("It is running on {worker}."),
        RunState::Staged => format!("{worker} will start it when it is due{cause}."),
        RunState::Queued => {
            let awaited = run.error.as_deref().and_then(|cause| cause.strip_prefix("it waits for "));
            format!("It waits for {}.", awaited.unwrap_or("a previous run, for a retry, or for a worker"))
        }
        RunState::Unreachable => format!("{worker} does not respond. The command may still be running."),
        RunState::Lost => format!("It was lost with {worker}{cause}."),
        RunState::Skipped => skipped(run),
    }
}

/// When the turn of a member came. None for a run that only its own due time has started.
pub fn released_at(run: &Run) -> Option<UnixMs> {
    run.flow.as_ref().filter(|place| place.step > 0 || place.part.is_some() || place.resumes > 0).map(|place| place.released_at)
}

/// Whether a run was skipped although nobody wanted that.
pub fn is_missed(run: &Run) -> bool {
    run.state == RunState::Skipped && matches!(run.reason, Some(Reason::Missed | Reason::NoWorker | Reason::Lock | Reason::Needs))
}

/// Whether the error of a run is that of an HTTP request. Then its exit code is only for programs, and people see the error instead.
pub fn is_of_request(error: Option<&str>) -> bool {
    error.is_some_and(|error| error.starts_with("HTTP "))
}

/// Whether a run was missed because it was decided too late. If no worker was free in time, the reason of the run says so.
pub fn is_of_outage(run: &Run) -> bool {
    run.reason == Some(Reason::Missed) && run.error.is_none()
}

fn skipped(run: &Run) -> String {
    // The error of a fan-out only counts its parts.
    let cause = run.error.as_deref().filter(|_| !run.has_parts());
    let because = |usual: &str| format!("It was skipped, because {}.", cause.unwrap_or(usual));
    match run.reason {
        Some(Reason::Upstream) => because("a parent did not end as `after` demands"),
        Some(Reason::Halted) => because("more than `failures_max` other parts had failed"),
        Some(Reason::Lock) => because("it did not get its locks within `wait_max_s`"),
        Some(Reason::Needs) => because("a job in `needs` did not succeed within `wait_max_s`"),
        Some(Reason::Drained) => because("its worker was drained"),
        Some(Reason::QueueFull) => because("a previous run was still running"),
        Some(Reason::Overlap) => "It was skipped, because a previous run was still running.".to_owned(),
        Some(Reason::Missed) => match &run.error {
            Some(cause) => format!("It was missed: {cause}."),
            None => "It was missed, because the scheduler was down or had no leader when it was due.".to_owned(),
        },
        Some(Reason::NoWorker) => {
            let cause = run.error.as_deref().unwrap_or("no worker had the labels in `worker_selector`");
            format!("It was skipped, because no worker could take it: {cause}.")
        }
        Some(Reason::Paused) => "It was skipped, because the job or its folder was paused.".to_owned(),
        Some(Reason::Unknown) => "It is unknown whether it ran, because the server was restored from an earlier backup.".to_owned(),
        Some(Reason::Deleted) => because("the job was deleted"),
        Some(Reason::Superseded) => because("a newer run took its place"),
        Some(Reason::Calendar) => because("its calendar was closed"),
        Some(Reason::Requested) => because("somebody asked to skip it"),
        reason => format!("It was skipped: {}.", reason.map_or("unknown reason", Reason::name)),
    }
}

/// An amount of memory, such as `7.5 MiB` or `1.25 GiB`.
pub fn size(bytes: u64) -> String {
    let mib = bytes as f64 / f64::from(1 << 20);
    if mib < 1024.0 { format!("{mib:.1} MiB") } else { format!("{:.2} GiB", mib / 1024.0) }
}

pub fn span(ms: i64) -> String {
    match ms {
        ..1_000 => format!("{ms} ms"),
        1_000..60_000 => format!("{:.1} s", ms as f64 / 1_000.0),
        60_000..3_600_000 => format!("{} min {} s", ms / 60_000, ms / 1_000 % 60),
        _ => format!("{} h {} min", ms / 3_600_000, ms / 60_000 % 60),
    }
}

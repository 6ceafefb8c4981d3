//! The one wording of how a run ended: as a sentence, or as a note beside its state. Pure.

use crate::text::capital;
use crate::time::{HOUR_MS, MINUTE_MS, SECOND_MS, ms_to_secs_f64};
use crate::{Cause, ErrorDetail, OccurrenceResult, Reason, Run, RunState, Trigger, UnixMs, Verdict};

pub fn sentence(run: &Run) -> String {
    let took = match (run.started_at, run.finished_at) {
        (Some(started), Some(finished)) => format!(" after {}", span(finished.since(started))),
        _ => String::new(),
    };
    let worker = run.worker_id.as_ref().map_or("a worker".to_owned(), |worker| worker.to_string());
    let cause = run.error.as_deref().map(|error| format!(": {error}")).unwrap_or_default();
    // The run of a fan-out or a flow has no command. Rows in messages may lack `flow`, so only the missing worker shows that.
    let is_group = run.worker_id.is_none() && run.exit_code.is_none() && run.signal.is_none();
    let has_begun = run.started_at.is_some() || matches!(run.trigger, Trigger::Resume | Trigger::Repeat);
    let verdict = Verdict::of_run(run);
    match run.state {
        RunState::Succeeded if verdict.cause == Some(Cause::MarkedDone) => match &run.error {
            Some(note) => format!("No command ran, and {}.", note.trim_end_matches('.')),
            None => verdict.sentence(None),
        },
        RunState::Succeeded if !is_group && run.started_at.is_none() && run.retry_of.is_some() => {
            "No command ran, because the lost attempt before it had succeeded after all.".to_owned()
        }
        RunState::Succeeded if verdict.cause == Some(Cause::RolledBack) => {
            format!("It ran on {worker}, and succeeded{took}. But {}.", because(Reason::RolledBack))
        }
        RunState::Succeeded if run.is_idle() && is_group => verdict.sentence(None),
        RunState::Succeeded if run.is_idle() => format!("It ran on {worker}, and had nothing to do."),
        RunState::Failed if verdict.cause == Some(Cause::WorkGone) => verdict.sentence(None),
        RunState::Succeeded if is_group => format!("It succeeded{took}{cause}."),
        RunState::Succeeded => format!("It ran on {worker}, and succeeded{took}."),
        RunState::Failed if is_group && run.error.is_none() => verdict.sentence(None),
        RunState::Failed if is_group && has_begun => format!("It failed{took}{cause}."),
        RunState::Failed => match (run.exit_code, run.signal) {
            (Some(code), _) if !ErrorDetail::parse(run.error.as_deref()).is_of_request => {
                format!("It ran on {worker}, and failed{took} with exit code {code}{cause}.")
            }
            (Some(_), _) => format!("It ran on {worker}, and failed{took}{cause}."),
            (_, Some(signal)) => format!("It ran on {worker}, and was ended by signal {signal}{took}{cause}."),
            _ => format!("It could not start{cause}."),
        },
        RunState::TimedOut => format!("It ran on {worker}, and was stopped{took}, because it had reached `timeout_s`."),
        RunState::Cancelled => match run.reason {
            None | Some(Reason::Requested) => "Somebody cancelled it.".to_owned(),
            Some(Reason::Replaced) => "A newer run of the job stopped it (`overlap: replace`).".to_owned(),
            Some(reason) if is_group && verdict.result == OccurrenceResult::Incomplete => {
                format!("It is incomplete, because {}{cause}.", because(reason))
            }
            Some(reason) => format!("It was cancelled, because {}.", because(reason)),
        },
        RunState::Running if is_group => format!("It is running: {}.", run.error.as_deref().unwrap_or("not all its parts have ended")),
        RunState::Running => format!("It is running on {worker}{cause}."),
        RunState::Staged => format!("It waits to start on {worker}{cause}."),
        RunState::Queued => match (&run.waits_for, &run.error) {
            (Some(wait), _) => format!("It waits for {}.", wait.text),
            (None, Some(clause)) => format!("{}.", capital(clause)),
            (None, None) => "It waits for a previous run, for a retry, or for a worker.".to_owned(),
        },
        RunState::Unreachable => format!("{worker} does not respond. The command may still be running."),
        // Only its container is gone.
        RunState::Lost if run.reason.is_none() && run.error.is_some() => format!("It was lost on {worker}{cause}."),
        RunState::Lost => format!("It was lost with {worker}{cause}."),
        RunState::Skipped => skipped(run),
    }
}

fn skipped(run: &Run) -> String {
    // The error of a fan-out only counts its parts.
    let own_cause = run.error.as_deref().filter(|_| !run.has_parts());
    match (run.reason, &run.error) {
        (None, _) => "It was skipped.".to_owned(),
        (Some(Reason::Missed), Some(cause)) => format!("It was missed: {cause}."),
        // The row does not tell an outage from a bad clock or from `--max-unrecorded`.
        (Some(Reason::Missed), None) => "It was missed, because the scheduler was down or could not start runs when it was due.".to_owned(),
        (Some(Reason::NoWorker), Some(cause)) => format!("It was skipped, because {}: {cause}.", because(Reason::NoWorker)),
        (Some(Reason::Unknown), _) => {
            "It is unknown whether it ran, because the server was restored from an earlier backup, or has lost its ledger.".to_owned()
        }
        // It stands in for the row of a success, which the ledger no longer has.
        (Some(Reason::RolledBack), _) => Verdict::ROLLED_BACK.sentence(None),
        (Some(Reason::FlowLost), _) => "It is unknown whether it ran, because the record of its flow is lost.".to_owned(),
        (Some(Reason::Requested), None) => "It was skipped, because somebody asked to skip it.".to_owned(),
        (Some(reason @ (Reason::Overlap | Reason::Paused)), _) => format!("It was skipped, because {}.", because(reason)),
        (Some(reason), _) => format!("It was skipped, because {}.", own_cause.unwrap_or(because(reason))),
    }
}

/// Explains the end of a run where its state is shown already. Empty if the state says it all.
pub fn note(run: &Run) -> String {
    let count = run.skipped_count.filter(|count| *count > 1).map(|count| format!("{count} runs: ")).unwrap_or_default();
    // The error of these says the same as their reason, with more detail.
    let is_detailed = run.error.is_some() && !run.has_parts() && (run.state == RunState::Skipped || run.reason == Some(Reason::WorkerLost));
    let reason = run.reason.filter(|_| !is_detailed).map(because);
    let exit = exit(run.state, run.exit_code, run.signal, run.error.as_deref());
    count + &Vec::from_iter([reason, exit.as_deref(), run.error.as_deref()].into_iter().flatten()).join(", ")
}

/// The end of a command that has failed or timed out, such as `exit code 3`.
pub fn exit(state: RunState, exit_code: Option<i32>, signal: Option<i32>, error: Option<&str>) -> Option<String> {
    match (state, exit_code, signal) {
        (RunState::TimedOut, ..) => Some(format!("it {}", Cause::TimedOut.words())),
        (RunState::Failed, Some(code), _) => (!ErrorDetail::parse(error).is_of_request).then(|| format!("exit code {code}")),
        // In the other states, the signal is the one that the worker has sent.
        (RunState::Failed, None, Some(signal)) => Some(format!("signal {signal}{}", signal_meaning(signal))),
        _ => None,
    }
}

/// A reason as the clause after "because".
pub fn because(reason: Reason) -> &'static str {
    match reason {
        Reason::Overlap => "a previous run was still running",
        Reason::Missed => "it could not start in time",
        Reason::QueueFull => "too many runs were waiting",
        Reason::Superseded => "a newer run took its place",
        Reason::Replaced => "a newer run stopped it",
        Reason::Requested => "somebody stopped it",
        Reason::Drained => "its worker was stopped or drained",
        Reason::WorkerRestarted => "its worker was restarted",
        Reason::WorkerLost => "its worker did not come back",
        Reason::Paused => "the job or its folder was paused",
        Reason::Deleted => "the job was deleted",
        Reason::Revoked => "the job was paused or deleted",
        Reason::NoWorker => "no worker could take it",
        Reason::Unknown => "the server was restored from an earlier backup, or has lost its ledger, so it may have run",
        Reason::Quarantined => "its workers died several times",
        Reason::Upstream => "a parent did not end as `after` demands",
        Reason::Halted => "more than `failures_max` other parts had failed",
        Reason::Lock => "it did not get its locks within `wait_max_s`",
        Reason::Needs => "a job in `needs` did not succeed within `wait_max_s`",
        Reason::Calendar => "its calendar was closed",
        Reason::FlowLost => "the rest of its flow was lost with the data of the controllers",
        Reason::RolledBack => "a handler has rolled its work back, or may have",
        Reason::Idle => "it had nothing to do",
        Reason::WorkGone => "it found nothing to do, although an earlier try had found work for later steps",
    }
}

/// The numbers are those of signal(7) for x86 and ARM.
fn signal_meaning(signal: i32) -> &'static str {
    match signal {
        1 => " (SIGHUP)",
        2 => " (SIGINT)",
        6 => " (SIGABRT, it aborted)",
        9 => " (SIGKILL)",
        11 => " (SIGSEGV, it crashed)",
        13 => " (SIGPIPE, it wrote to a closed pipe)",
        15 => " (SIGTERM)",
        _ => "",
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

/// Whether a run was missed because it was decided too late. If no worker was free in time, the reason of the run says so.
pub fn is_of_outage(run: &Run) -> bool {
    run.reason == Some(Reason::Missed) && run.error.is_none()
}

/// An amount of memory, such as `7.5 MiB` or `1.25 GiB`.
pub fn size(bytes: u64) -> String {
    let mib = bytes as f64 / f64::from(1 << 20);
    if mib < 1024.0 { format!("{mib:.1} MiB") } else { format!("{:.2} GiB", mib / 1024.0) }
}

/// A duration, such as `12 ms`, `1.2 s` or `5 min 52 s`. Clocks differ, so a negative one counts as zero.
pub fn span(ms: i64) -> String {
    let ms = ms.max(0);
    match ms {
        ..SECOND_MS => format!("{ms} ms"),
        SECOND_MS..MINUTE_MS => format!("{:.1} s", ms_to_secs_f64(ms)),
        MINUTE_MS..HOUR_MS => format!("{} min {} s", ms / MINUTE_MS, ms / SECOND_MS % 60),
        _ => format!("{} h {} min", ms / HOUR_MS, ms / MINUTE_MS % 60),
    }
}

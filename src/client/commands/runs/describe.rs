//! Runs and occurrences as lines and cells. The words for their causes are those of `model`.

use crate::screen::{Screen, listed, or_empty};
use crate::times;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::summaries::{OccurrenceSummary, RunSummary};
use chrono_flow_model::runs::ending::{because, exit, size};
use chrono_flow_model::{RunState, Verdict};
use chrono_flow_platform::os::clock::wall_now;

/// Whether a run has ended.
pub fn is_final(run: &RunSummary) -> bool {
    match run.state {
        Open::Known(state) => state.is_final(),
        Open::Unknown(_) => run.finished_at.is_some(),
    }
}

/// The verdict on this one try. None for a state that only a newer server knows.
pub fn verdict(run: &RunSummary) -> Option<Verdict> {
    Some(Verdict::of_try(run.state.known()?, run.reason.as_ref().and_then(Open::known), run.started_at.is_some()))
}

/// The reasons for the state of a run, such as `exit code 3`. May be empty.
pub fn reasons(run: &RunSummary) -> String {
    let explained = || run.reason.as_ref()?.known().filter(|_| run.state == RunState::Skipped).map(|reason| because(reason).to_owned());
    let reasons = [
        exit(run.state.known().unwrap_or(RunState::Failed), run.exit_code, run.signal, run.error.as_deref()),
        run.reason.as_ref().map(ToString::to_string),
        run.error.clone().or_else(explained),
        run.skipped_count.map(|count| format!("runs: {count}")),
    ];
    listed(reasons.into_iter().flatten())
}

/// The state of a run with its reasons, such as `failed: exit code 3`.
pub fn ending(run: &RunSummary) -> String {
    let reasons = reasons(run);
    if reasons.is_empty() { run.state.to_string() } else { format!("{}: {reasons}", run.state) }
}

/// The same with the duration. That stands before an error, or it would read as a part of it.
pub fn summary(run: &RunSummary) -> String {
    let span = took(run).map(|ms| format!(" after {}", times::span(ms))).unwrap_or_default();
    if run.error.is_some() { format!("{}{span}: {}", run.state, reasons(run)) } else { ending(run) + &span }
}

/// Describes the remaining steps of a cancellation.
pub fn pending(run: &RunSummary) -> &'static str {
    match run.state {
        _ if is_final(run) => "",
        Open::Known(RunState::Running) => "; its command is being stopped",
        _ => "; its worker has not responded yet, so the command may still start, or be running",
    }
}

/// The duration of a run in milliseconds. None if its end was not observed.
pub fn took(run: &RunSummary) -> Option<i64> {
    if run.state == RunState::Lost && run.exit_code.is_none() && run.signal.is_none() {
        return None;
    }
    Some(run.finished_at?.since(run.started_at?))
}

/// The processor time of a run.
pub fn cpu(run: &RunSummary) -> Option<String> {
    Some(times::span(run.cpu_ms?.try_into().ok()?))
}

/// The peak memory of a run.
pub fn memory(run: &RunSummary) -> Option<String> {
    run.memory_peak_bytes.map(size)
}

/// For example ``failed after 2.000 s, due 2026-01-31 02:00:00 CET (7 h ago). Its step `load` failed.``
pub fn occurrence_line(screen: &Screen, it: &OccurrenceSummary) -> String {
    let span = or_empty(work_took(it).map(|span| format!(" after {span}")));
    let alone = if it.is_partial { ", without other steps of its flow" } else { "" };
    format!("{}{span}, due {}{alone}. {}", it.result, due(screen, it), it.text)
}

pub fn due(screen: &Screen, it: &OccurrenceSummary) -> String {
    let moved = it.moved_from.map(|at| format!(", moved from {}", times::local(at, &screen.zone)));
    let several = it.first_due_at.map(|first| format!(", {} times since {}", it.count, times::local(first, &screen.zone)));
    // After a wait, the time of the screen is long past.
    format!("{} ({}){}", times::local(it.due_at, &screen.zone), times::distance(it.due_at, wall_now()), or_empty(moved.or(several)))
}

/// The duration of an occurrence. For a root, it is that of its flow.
pub fn work_took(it: &OccurrenceSummary) -> Option<String> {
    Some(times::span(it.finished_at?.since(it.started_at?)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const AT: &str = "2026-01-01T00:00:00Z";

    fn run(state: &str, more: Value) -> RunSummary {
        let mut run = json!({
            "id": uuid::Uuid::nil(), "job_id": 1, "job_name": "a", "trigger": "manual", "scheduled_at": AT, "state": state, "output_bytes": 0,
        });
        run.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(run).unwrap()
    }

    #[test]
    fn the_summary_of_an_ended_run_has_the_reason() {
        for (run, says) in [
            (run("succeeded", json!({"exit_code": 0})), "succeeded"),
            (run("failed", json!({"exit_code": 3})), "failed: exit code 3"),
            (run("failed", json!({"signal": 9, "error": "out of memory"})), "failed: signal 9 (SIGKILL), out of memory"),
            (
                run("skipped", json!({"reason": "missed", "skipped_count": 4})),
                &format!("skipped: missed, {}, runs: 4", because(chrono_flow_model::Reason::Missed)),
            ),
        ] {
            assert_eq!(ending(&run), says);
        }
        let times = json!({"started_at": AT, "finished_at": "2026-01-01T00:00:01.5Z"});
        assert_eq!(took(&run("succeeded", times.clone())), Some(1_500));
        assert_eq!(took(&run("lost", times.clone())), None, "it was found out later");
        assert!(is_final(&run("lost", json!({}))) && !is_final(&run("unreachable", json!({}))));
        assert!(is_final(&run("newer", times)) && !is_final(&run("newer", json!({}))));
    }

    #[test]
    fn a_cancellation_says_whether_the_command_may_still_start() {
        let said = |state: &str| pending(&run(state, json!({})));
        assert_eq!((said("cancelled"), said("running")), ("", "; its command is being stopped"));
        assert!(said("staged").contains("may still start") && said("unreachable").contains("may still start"));
    }
}

//! The state of a run in words. Pure.

use crate::screen::listed;
use crate::times;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::summaries::RunSummary;
use chrono_flow_model::RunState;
use chrono_flow_model::runs::ending::{is_of_request, size};

/// Whether a run has ended.
pub fn is_final(run: &RunSummary) -> bool {
    match run.state {
        Open::Known(state) => state.is_final(),
        Open::Unknown(_) => run.finished_at.is_some(),
    }
}

/// The reasons for the state of a run, such as `exit code 3`. May be empty.
pub fn reasons(run: &RunSummary) -> String {
    let reasons = [
        run.exit_code.filter(|code| *code != 0 && !is_of_request(run.error.as_deref())).map(|code| format!("exit code {code}")),
        run.signal.map(|signal| format!("signal {signal}")),
        run.reason.as_ref().map(ToString::to_string),
        run.error.clone(),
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
            (run("failed", json!({"signal": 9, "error": "out of memory"})), "failed: signal 9, out of memory"),
            (run("skipped", json!({"reason": "missed", "skipped_count": 4})), "skipped: missed, runs: 4"),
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

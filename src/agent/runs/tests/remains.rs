//! Tests with processes that outlive the main process, or can't be killed.

use super::*;
use chrono_flow_model::{Outcome, RunState};

const TEE: &str = "`tee` (process 101)";

/// Run 1 has started as #1 in the only slot, with a timeout of 2 s and a `lost_after_s` of 4.
fn running() -> Runs {
    let mut runs = table(1);
    accept(&mut runs, at(0), vec![with_spec(stage(1, 1, 0), |spec| (spec.timeout_s, spec.lost_after_s) = (Some(2), 4))]);
    runs.tick(at(0));
    runs.spawned(at(0), 1, 100, 1, UnixMs(0));
    runs.captured(1, captured());
    runs.take_actions();
    runs
}

fn outcome(runs: &mut Runs) -> Option<Outcome> {
    runs.take_actions().into_iter().find_map(|action| match action {
        Action::ReportEnded(ended) => Some(ended.outcome.clone()),
        _ => None,
    })
}

#[test]
fn every_stop_reaches_the_processes_that_outlive_the_main_one_and_the_failed_run_names_them() {
    let cancel = |runs: &mut Runs| runs.cancel(at(1), &[Cancel { run: run(1), epoch: 1, reason: Reason::Requested }]);
    let time_out = |runs: &mut Runs| runs.tick(at(2 * SECOND));
    for stop in [cancel as fn(&mut Runs), time_out] {
        let mut runs = running();
        runs.left_processes(1);
        runs.exited(at(1), 1, Exit::Code(3), UnixMs(1));
        stop(&mut runs);
        assert!(transcript(&mut runs).starts_with("stop #1 grace 10000"));
        runs.stopped_processes(1, TEE.into());
        runs.group_gone(at(3 * SECOND), 1);
        let ended = outcome(&mut runs).expect("it has ended");
        assert_eq!((ended.state, ended.exit_code, ended.finished_at), (RunState::Failed, Some(3), at(3 * SECOND).wall()));
        assert!(ended.error.expect("it says why").contains(TEE));
    }
}

#[test]
fn a_process_that_cannot_be_killed_holds_only_its_run_and_only_until_lost_after_s() {
    let mut runs = running();
    runs.tick(at(2 * SECOND));
    accept(&mut runs, at(2 * SECOND), vec![stage(2, 1, 0)]);
    runs.take_actions();
    runs.unkillable(at(3 * SECOND), 1, TEE.into());
    runs.tick(at(3 * SECOND));
    assert_eq!(transcript(&mut runs), format!("1 is stuck: the worker can't kill {TEE}\njournal starting 2\nspawn 2 as #2"));
    runs.tick(at(7 * SECOND - 1));
    assert_eq!(outcome(&mut runs), None);
    runs.tick(at(7 * SECOND));
    let ended = outcome(&mut runs).expect("it has ended");
    assert_eq!((ended.state, ended.exit_code, ended.signal), (RunState::TimedOut, None, None));
    assert_eq!(ended.error.expect("it says why"), format!("the worker can't kill {TEE}, which may still run"));
    runs.exited(at(8 * SECOND), 1, Exit::Signal(9), UnixMs(1));
    runs.group_gone(at(8 * SECOND), 1);
    assert_eq!((outcome(&mut runs), runs.counts().running), (None, 1), "its late end changes nothing");
}

#[test]
fn a_worker_that_stops_does_not_wait_for_a_process_that_cannot_be_killed() {
    for is_drained_first in [false, true] {
        let mut runs = running();
        runs.tick(at(2 * SECOND));
        if is_drained_first {
            runs.drain(at(2 * SECOND), 60 * SECOND, 1_000);
        }
        runs.unkillable(at(3 * SECOND), 1, TEE.into());
        runs.drain(at(3 * SECOND), 60 * SECOND, 1_000);
        assert!(outcome(&mut runs).expect("it has ended").error.expect("it says why").contains(TEE));
        assert_eq!((runs.counts().live, runs.counts().running), (0, 0));
    }
}

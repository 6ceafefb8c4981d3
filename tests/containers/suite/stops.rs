//! Scenarios in which a run is stopped.

use serde_json::json;

use super::scenario::Scenario;

pub fn a_time_out_leaves_nothing(s: &mut Scenario) {
    s.start(&[]);
    let run = s.run_new("slow", json!({"command": format!("echo begun; {}", s.witness.hold_stubbornly()), "timeout_s": 15}));
    s.ends(&run, "timed_out");
    assert!(s.witness.has_seen(&run));
    assert_eq!(s.output(&run), "begun\n");
}

pub fn a_cancelled_run_gets_its_grace_and_keeps_its_output(s: &mut Scenario) {
    s.start(&[]);
    let command = format!("trap 'echo tidied; exit 3' TERM; echo begun; {} & wait", s.witness.hold());
    let run = s.run_new("polite", json!({"command": command, "kill_grace_s": 600}));
    s.wait_running(&run);
    s.wait(&run, "the output is live", |_| s.output(&run) == "begun\n");
    s.cancel(&run);
    assert_eq!(s.ends(&run, "cancelled")["exit_code"], 3);
    assert_eq!(s.output(&run), "begun\ntidied\n");
}

pub fn a_replaced_run_ends_before_the_next_starts(s: &mut Scenario) {
    s.start(&[]);
    let job = s.job("only-one", json!({"command": s.witness.hold_stubbornly(), "overlap": "replace", "kill_grace_s": 4}));
    let old = s.run(&job);
    s.wait_running(&old);
    let new = s.run(&job);
    assert_eq!(s.ends(&old, "cancelled")["reason"], "replaced");
    s.wait_running(&new);
    s.cancel(&new);
    s.ends(&new, "cancelled");
}

pub fn a_drained_worker_leaves_no_command(s: &mut Scenario) {
    s.start(&[("--keep-runs-s", "0"), ("--drain-s", "0")]);
    let run = s.run_new("long", json!({"command": s.witness.hold_stubbornly()}));
    s.wait_running(&run);
    s.worker.stop();
    s.witness.wait_gone(&run);
    s.start(&[]);
    s.wait(&run, "it ends as drained", |shown| shown["reason"] == "drained");
}

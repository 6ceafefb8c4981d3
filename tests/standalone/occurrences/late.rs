//! A worker is given up, and then brings the successes of its runs.

use std::process::Child;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde_json::json;

use super::advice::{advised, paste_twice};
use super::site::{NEVER, Site, assert_has};
use crate::server::eventually;

/// Returns when all its threads have stopped. Until then, one of them could still report the end of a command.
fn freeze(worker: &Child) {
    let pid = Pid::from_child(worker);
    kill_process(pid, Signal::STOP).unwrap();
    let (_, status) = waitpid(Some(pid), WaitOptions::UNTRACED).unwrap().unwrap();
    assert!(status.stopped());
}

fn warnings(site: &Site, line: &str) -> String {
    let output = site.client().command("", line).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_late_success_is_not_repeated_unless_it_was_rolled_back() {
    let mut site = Site::new(
        "{name: a/pay, notify: {to: [ops]}}
         {name: a/mail, after: [a/pay], parameters: {WHO: nobody}}
         {name: b/load, notify: {to: [team]}}
         {name: b/undo, after: [{job: b/load, on: failure}]}
         {name: b/publish, after: [b/load]}
         {name: c/sum, fan_out: {shards: 2}}
         {name: c/undo, after: [{job: c/sum, on: failure}]}
         {name: report, needs: [{job: b/load, within_s: 3600}]}",
    );
    let worker = site.start_worker();
    for job in ["a/mail", "b/undo", "c/undo"] {
        site.patch(job, json!({"worker_selector": {"worker": "standalone"}}));
    }
    site.set_values("a/pay", "WHO=ann");
    let work = [("a/pay", "a/pay"), ("b/load", "b/load"), ("c/sum", "c/sum.1")];
    let [pay, load, sum] = work.map(|(job, command)| {
        site.patch(job, json!({"worker_selector": {"worker": "w1"}, "lost_after_s": 1, "start_deadline_s": 600}));
        site.set(command, "hold");
        let due = site.run(job);
        site.wait_starts(command, 1);
        due
    });
    let first_part = || site.list(&format!("{}/runs?state=succeeded", site.path("c/sum"))).pop();
    eventually("the first part has succeeded", first_part);
    freeze(&worker.0);
    work.into_iter().for_each(|(_, command)| site.clear(command, "hold"));
    site.ends("a/pay", pay, "failed lost");
    site.ends("b/load", load, "failed lost");
    site.ends("c/sum", sum, "failed");
    site.hears("ops", &["a/pay failure"]);

    assert_has(warnings(&site, "run resume a/pay"), "`a/pay` was lost with the worker w1, so its command may still run");
    assert_has(warnings(&site, "run resume c/sum"), "`c/undo` has run, and may have undone work");
    kill_process(Pid::from_child(&worker.0), Signal::CONT).unwrap();
    site.ends("a/pay", pay, "done");
    site.hears("ops", &["a/pay recovery"]);
    assert_eq!((site.started("a/pay"), site.notes("a/mail")), (vec![pay], vec!["ann".to_owned()]));
    site.ends("c/sum", sum, "done");
    assert_eq!([site.started("c/sum.0").len(), site.started("c/sum.1").len()], [1, 2]);

    site.ends("b/load", load, "failed rolled_back");
    site.hears("team", &["b/load failure"]);
    site.has_metric("b/load", "failures", 1);
    assert_eq!(site.started("b/publish"), NEVER);

    // A new ledger reads the last success from the history.
    drop(worker);
    site.lose_ledger();
    site.run("report");
    site.waits_for("report", "none is known");
    site.patch("b/load", json!({"worker_selector": {"worker": "standalone"}}));
    site.repeat("b/load", load);
    site.ends("b/publish", load, "done");
    site.wait_starts("report", 1);
    assert_eq!(site.done("b/load"), [load; 2]);
}

#[test]
fn a_fan_out_is_done_when_its_lost_parts_succeed_late() {
    let site = Site::new("{name: sum, fan_out: {shards: 2}, notify: {to: [ops]}}\n{name: report, needs: [{job: sum, within_s: 3600}]}");
    let worker = site.start_worker();
    site.patch("sum", json!({"worker_selector": {"worker": "w1"}, "lost_after_s": 1}));
    let parts = ["sum.0", "sum.1"];
    parts.into_iter().for_each(|part| site.set(part, "hold"));
    let due = site.run("sum");
    parts.into_iter().for_each(|part| site.wait_starts(part, 1));
    freeze(&worker.0);
    parts.into_iter().for_each(|part| site.clear(part, "hold"));
    site.ends("sum", due, "failed");
    site.hears("ops", &["sum failure"]);
    site.run("report");

    kill_process(Pid::from_child(&worker.0), Signal::CONT).unwrap();
    site.hears("ops", &["sum recovery"]);
    site.ends("sum", due, "done");
    eventually("the last run is a success", || (site.job("sum")["last_run"]["state"] == "succeeded").then_some(()));
    assert!(!site.why("sum", due).to_string().contains("parts failed"));
    site.wait_starts("report", 1);
    assert_eq!(parts.map(|part| site.started(part)), [[due]; 2]);
}

#[test]
fn every_repair_builds_on_a_late_success() {
    let names = ["a", "b", "c", "timer"];
    let site = Site::new(&names.map(|name| format!("{{name: {name}/pay}}\n{{name: {name}/mail, after: [{name}/pay]}}")).join("\n"));
    let worker = site.start_worker();
    let roots = names.map(|name| format!("{name}/pay"));
    for root in &roots {
        site.patch(root, json!({"worker_selector": {"worker": "w1"}, "lost_after_s": 1}));
        site.set(root, "hold");
    }
    site.client().ok("timer set timer/pay order --at now");
    roots[..3].iter().for_each(|root| _ = site.run(root));
    roots.iter().for_each(|root| site.wait_starts(root, 1));
    let wait_for = |result: &str| {
        for root in &roots {
            eventually(result, || site.history(root).pop().filter(|it| it["result"] == result));
        }
    };
    freeze(&worker.0);
    roots.iter().for_each(|root| site.clear(root, "hold"));
    wait_for("failed");
    kill_process(Pid::from_child(&worker.0), Signal::CONT).unwrap();
    wait_for("incomplete");

    for line in ["run repeat a/pay --rest", "run repeat b/pay --from b/mail", "run repeat c/pay --only c/mail", "timer repeat timer/pay"] {
        site.client().ok(line);
    }
    wait_for("done");
    for name in names {
        assert_eq!(["pay", "mail"].map(|step| site.started(&format!("{name}/{step}")).len()), [1, 1], "{name}");
    }
}

#[test]
fn the_recovery_of_a_late_step_says_that_its_flow_is_stuck() {
    let site = Site::new("{name: list}\n{name: pay, after: [list], notify: {to: [ops]}}\n{name: mail, after: [pay]}");
    let worker = site.start_worker();
    site.patch("pay", json!({"worker_selector": {"worker": "w1"}, "lost_after_s": 1}));
    site.set("pay", "hold");
    site.run("list");
    site.wait_starts("pay", 1);
    freeze(&worker.0);
    site.clear("pay", "hold");
    site.hears("ops", &["pay failure"]);
    kill_process(Pid::from_child(&worker.0), Signal::CONT).unwrap();
    let told = site.hears("ops", &["pay recovery"]);
    assert_has(&told["text"], "Steps after pay have not run");
    paste_twice(&site, &advised(&told["text"], ""));
    assert_eq!(["pay", "mail"].map(|step| site.done(step).len()), [1, 1]);
}

#[test]
fn a_resume_says_that_it_repeats_the_parts_that_succeeded_before_and_after_the_final_step() {
    let site = Site::new("{name: sum, fan_out: {shards: 2}}\n{name: tidy, after: [{job: sum, on: flow_end}]}");
    let worker = site.start_worker();
    site.patch("sum", json!({"worker_selector": {"worker": "w1"}, "lost_after_s": 1}));
    site.patch("tidy", json!({"worker_selector": {"worker": "standalone"}}));
    site.set("sum.1", "hold");
    let due = site.run("sum");
    site.wait_starts("sum.1", 1);
    let flow = format!("/runs/{}/flow", site.run_id("sum", due));
    let succeeds = |part: usize| {
        eventually("the part succeeds", || (site.admin.get(&flow)["steps"][0]["parts"][part]["state"] == "succeeded").then_some(()));
    };
    succeeds(0);
    freeze(&worker.0);
    site.clear("sum.1", "hold");
    site.ends("sum", due, "failed");
    kill_process(Pid::from_child(&worker.0), Signal::CONT).unwrap();
    succeeds(1);
    assert_has(warnings(&site, "run resume sum --from sum"), "all parts of sum run again, also those that had succeeded");
}

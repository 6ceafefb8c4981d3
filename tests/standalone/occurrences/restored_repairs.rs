//! Repairs that are open at a backup, and those that follow a restore.

use serde_json::json;

use super::site::{FLAGS, Site, assert_has, past_days};
use crate::caller::Caller;
use crate::server::{eventually, now_ms, wait_until_ms};

const FLOW: &str = "{name: bill, notify: {to: [ops]}}\n{name: pay, after: [bill]}\n{name: mail, after: [pay]}";

/// Restores a backup. The commands that were running go on, and are reported to the restored server.
fn restore_beside_commands(site: &mut Site) {
    site.client().ok("backup file");
    site.server.kill();
    for name in ["raft", "chrono-flow.sqlite", "chrono-flow.sqlite-wal", "chrono-flow.sqlite-shm"] {
        let path = site.place.path(&format!("data/{name}"));
        let _ = std::fs::remove_dir_all(&path).or_else(|_| std::fs::remove_file(&path));
    }
    site.client().ok("restore file --data-dir restored");
    std::fs::rename(site.place.path("restored/chrono-flow.sqlite"), site.place.path("data/chrono-flow.sqlite")).unwrap();
    start_keeping_runs(site);
    site.admin.send("POST /cluster/resume", json!(null), 200);
    eventually("the command is back", || site.list("/runs?state=running").pop());
}

fn start_keeping_runs(site: &mut Site) {
    site.server = site.place.start_with(&[FLAGS, &["--keep-runs-s", "60"]].concat(), &[]);
    site.admin = Caller::admin(&site.server);
}

fn keeping_runs(jobs: &str) -> Site {
    let mut site = Site::new(jobs);
    site.server.stop();
    start_keeping_runs(&mut site);
    site
}

/// The flow is done for the returned time, and its repeat from this step is running.
fn repeating_from(step: &str) -> (Site, i64) {
    let site = keeping_runs(FLOW);
    let due = site.fire_to("bill", "done");
    site.set(step, "hold");
    site.ask("repeat", "bill", due, json!({"from": step}), 202);
    site.wait_starts(step, 2);
    (site, due)
}

#[test]
fn a_flow_whose_repeat_was_open_is_not_done_whatever_its_running_step_reports() {
    for (step, result) in [("pay", "done"), ("mail", "failed")] {
        let (mut site, due) = repeating_from(step);
        restore_beside_commands(&mut site);
        let switch = if result == "failed" { "fail" } else { "unused" };
        site.set(step, switch);
        site.clear(step, "hold");
        site.ends(step, due, result);
        site.ends("bill", due, "unknown");
        site.hears("ops", &["bill missed"]);
        assert_eq!(site.history(step).len(), 1);

        site.clear(step, switch);
        site.repeat("bill", due);
        site.ends("bill", due, "done");
        site.hears("ops", &["bill recovery"]);
    }
}

#[test]
fn a_run_of_the_root_alone_ends_no_alarm_about_a_lost_repeat() {
    let (mut site, due) = repeating_from("bill");
    restore_beside_commands(&mut site);
    site.clear("bill", "hold");
    site.ends("bill", due, "unknown");
    site.hears("ops", &["bill missed"]);
    let alone = site.run_with("bill", json!({}));
    site.ends("bill", alone, "done");
    site.has_metric("bill", "overdue", 1);
    site.hears("ops", &[]);
}

#[test]
fn a_fan_out_whose_repeat_was_open_is_not_done() {
    let mut site = Site::new("{name: sum, fan_out: {shards: 2, parallel_max: 1}, notify: {to: [ops]}}");
    let due = site.fire_to("sum", "done");
    site.set("sum.0", "hold");
    site.repeat("sum", due);
    site.wait_starts("sum.0", 2);
    site.restore();
    site.ends("sum", due, "unknown");
    site.hears("ops", &["sum missed"]);
}

#[test]
fn a_run_that_was_open_is_repeated_with_its_parameters() {
    let mut site = Site::new("{name: purge, parameters: {WHO: everybody}}");
    site.set("purge", "hold");
    let due = site.run_for("purge", "ann");
    site.wait_starts("purge", 1);
    site.restore();
    site.clear("purge", "hold");
    site.ends("purge", due, "unknown");
    // The time of a backup can be ahead by the look-ahead.
    wait_until_ms(now_ms() + 2_000);
    site.repeat("purge", due);
    site.ends("purge", due, "done");
    assert_eq!(site.notes("purge"), ["ann"]);
}

#[test]
fn an_open_flow_or_fan_out_is_repeated_with_its_parameters() {
    let mut site = Site::new(
        "{name: bill}
         {name: pay, after: [bill], parameters: {WHO: everybody}}
         {name: sum, fan_out: {shards: 2}, parameters: {WHO: everybody}}",
    );
    let work = [("bill", "bill", "pay"), ("sum", "sum.0", "sum.0")].map(|(job, held, witness)| {
        site.set(held, "hold");
        let due = site.run_for(job, "ann");
        site.wait_starts(held, 1);
        (site.run_id(job, due), job, held, witness)
    });
    site.restore();
    wait_until_ms(now_ms() + 2_000);
    for (run, job, held, witness) in work {
        site.clear(held, "hold");
        site.client().ok(&format!("run repeat {run} --from {job} --unknown --wait"));
        assert_eq!(site.notes(witness), ["ann"]);
    }
}

#[test]
fn a_run_that_outlives_a_restore_keeps_its_parameters_and_gets_no_retry_without_them() {
    let mut site = keeping_runs("{name: purge, parameters: {WHO: everybody}, retry: {max_attempts: 2, backoff_s: 0}}");
    ["hold", "fail"].into_iter().for_each(|switch| site.set("purge", switch));
    let due = site.run_for("purge", "ann");
    site.wait_starts("purge", 1);
    restore_beside_commands(&mut site);
    site.clear("purge", "hold");
    eventually("the history has the failure", || {
        site.history("purge").pop().filter(|it| it["result"] == "failed" && it["parameters"]["WHO"] == "ann")
    });
    site.clear("purge", "fail");
    site.repeat("purge", due);
    site.ends("purge", due, "done");
    assert_eq!((site.started("purge").len(), site.notes("purge")), (2, vec!["ann".to_owned()]));
}

#[test]
fn a_manual_run_whose_parameters_are_lost_is_not_repeated_with_the_defaults() {
    let mut site = keeping_runs("{name: purge, parameters: {WHO: everybody}}");
    ["hold", "fail"].into_iter().for_each(|switch| site.set("purge", switch));
    let due = site.run_for("purge", "ann");
    site.wait_starts("purge", 1);
    site.client().ok("backup file");
    site.server.kill();
    std::fs::remove_dir_all(site.place.path("data/raft")).unwrap();
    start_keeping_runs(&mut site);
    eventually("the command is back", || site.list("/runs?state=running").pop());
    site.clear("purge", "hold");
    site.ends("purge", due, "failed");
    assert_eq!(site.ask("repeat", "purge", due, json!({}), 409)["code"], "values_gone");
}

#[test]
fn the_day_of_a_backfill_whose_root_outlives_a_restore_is_told() {
    let mut site = keeping_runs(FLOW);
    let days = past_days(&site, "bill", 6);
    site.set("bill", "hold");
    site.start_backfill("bill", &days, "missing");
    site.wait_starts("bill", 1);
    restore_beside_commands(&mut site);
    site.clear("bill", "hold");
    assert_has(site.hears("ops", &["bill missed"]), "may not be done");
    assert_eq!(site.started("pay").len(), 0);
}

#[test]
fn a_failed_flow_with_final_steps_can_be_marked_unless_that_rolls_it_back() {
    let mut site = Site::new(
        "{name: bill}
         {name: pay, after: [bill]}
         {name: mail, after: [bill]}
         {name: undo, after: [{job: bill, on: flow_failure}]}
         {name: tidy, after: [{job: bill, on: flow_end}]}",
    );
    site.set("pay", "fail");
    let one_failed = site.fire_to("bill", "failed");
    site.set("mail", "fail");
    let both_failed = site.fire_to("bill", "failed");
    site.restore();
    let mark = json!({"reason": "the original has repaired it"});
    assert_has(site.ask("mark-done", "pay", both_failed, mark.clone(), 409), "may have run already");
    site.ask("mark-done", "pay", one_failed, mark, 202);
    site.ends("bill", one_failed, "done");
    assert_eq!(["pay", "undo"].map(|job| site.started(job).len()), [2, 2]);
}

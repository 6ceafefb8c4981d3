//! Results and messages follow the whole flow, and not its single runs.

use serde_json::json;

use super::site::{NEVER, Site, assert_has, not_done};
use crate::api::instant_ms;
use crate::server::eventually;

const CHAIN: &str = "{name: extract, notify: {to: [ops]}}
                     {name: load, after: [extract], notify: {to: [team]}}
                     {name: publish, after: [load]}";

#[test]
fn the_deletion_of_a_step_that_waits_for_a_lock_is_told() {
    let site = Site::new(
        "{lock: db}
         {name: holder, locks: [db]}
         {name: root, notify: {to: [ops]}}
         {name: step, after: [root], locks: [db]}",
    );
    site.set("holder", "hold");
    site.run("holder");
    site.wait_starts("holder", 1);
    let due = site.run("root");
    site.waits_for("step", "db");
    site.delete("step");
    site.hears("ops", &["root failure"]);
    site.ends("root", due, "incomplete deleted");
}

#[test]
fn the_deletion_of_the_only_step_sends_no_recovery() {
    let site = Site::new("{name: root, notify: {to: [ops]}}\n{name: step, after: [root]}");
    site.set("root", "hold");
    let due = site.run("root");
    site.wait_starts("root", 1);
    site.delete("step");
    site.clear("root", "hold");
    site.ends("root", due, "incomplete deleted");
    site.hears("ops", &["root failure"]);
}

#[test]
fn a_flow_that_needs_no_roll_back_ends_the_alarm_of_the_roll_back() {
    let site = Site::new("{name: root}\n{name: undo, after: [{job: root, on: failure}], notify: {to: [ops]}}");
    site.set("undo", "fail");
    for _ in 0..2 {
        site.set("root", "fail");
        site.run_to("root", "failed");
        site.hears("ops", &["undo failure"]);
        site.has_metric("undo", "failures", 1);
        site.clear("root", "fail");
        site.ends("undo", site.run_to("root", "done"), "excused not_needed");
        site.hears("ops", &["undo recovery"]);
        site.has_metric("undo", "failures", 0);
    }
}

#[test]
fn a_failed_roll_back_keeps_no_check_red() {
    let site = Site::new("{name: root}\n{name: undo, after: [{job: root, on: failure}]}");
    let check = site.target("check", "healthchecks");
    for job in ["root", "undo"] {
        site.patch(job, json!({"notify": {"to": ["check"]}}));
        site.set(job, "fail");
    }
    site.run_to("root", "failed");
    site.clear("root", "fail");
    site.run_to("root", "done");
    site.wait_delivered("check");
    assert!(check.url().ends_with(&check.taken().pop().unwrap().path), "{:?}", check.taken());
}

#[test]
fn failed_flows_count_although_no_step_reaches_after_failures() {
    for (of_folder, of_root) in [(2, None), (3, Some(1))] {
        let site = Site::new(
            "{name: a/root, notify: {to: [ops]}}
             {name: a/one, after: [a/root], notify: {to: [ops]}}
             {name: a/two, after: [a/root], notify: {to: [ops]}}",
        );
        site.admin.send("PUT /folders/a", json!({"notify": {"after_failures": of_folder}}), 200);
        site.patch("a/root", json!({"notify": {"after_failures": of_root}}));
        for (step, count) in ["a/one", "a/two", "a/one"].into_iter().zip(1..) {
            site.set(step, "fail");
            site.run_to("a/root", "failed");
            site.clear(step, "fail");
            site.hears("ops", if count == of_root.unwrap_or(of_folder) { &["a/root failure"] } else { &[] });
        }
    }
}

#[test]
fn the_resume_of_an_older_flow_ends_no_alarm_and_meets_no_need() {
    let site = Site::new(CHAIN);
    site.add("{name: report, needs: [{job: load}]}");
    site.set("load", "fail");
    let [older, newer] = [(); 2].map(|()| site.fire_to("extract", "failed"));
    site.clear("load", "fail");
    site.resume("extract", older);
    site.ends("extract", older, "done");
    site.hears("ops", &["extract failure"]);
    site.hears("team", &["load failure"]);
    site.has_metric("load", "failures", 1);
    let report = site.fire("report");
    site.waits_for("report", "load");

    site.resume("extract", newer);
    site.ends("report", report, "done");
    site.hears("ops", &["extract recovery"]);
    site.hears("team", &["load recovery"]);
}

#[test]
fn a_resume_that_fails_after_a_newer_success_is_told_once() {
    let site = Site::new(CHAIN);
    site.set("load", "fail");
    let older = site.fire_to("extract", "failed");
    site.hears("ops", &["extract failure"]);
    site.clear("load", "fail");
    site.fire_to("extract", "done");
    assert_eq!(not_done(&site.hears("ops", &["extract recovery"])), [older]);
    site.hears("team", &["load failure", "load recovery"]);

    site.set("load", "fail");
    site.resume("extract", older);
    site.ends("extract", older, "failed");
    site.clear("load", "fail");
    site.run_to("extract", "done");
    site.hears("ops", &["extract failure"]);
    site.hears("team", &["load failure"]);
}

#[test]
fn flows_that_lose_a_step_to_overlap_count_in_the_metrics() {
    let site = Site::new("{name: root, notify: {to: [ops]}}\n{name: step, after: [root], overlap: skip}");
    site.set("step", "hold");
    site.run("root");
    site.wait_starts("step", 1);
    for count in 1..=2 {
        site.run_to("root", "incomplete overlap");
        site.has_metric("root", "failures", count);
    }
    site.hears("ops", &["root failure"]);
}

#[test]
fn a_step_is_overdue_while_an_earlier_step_is_slow() {
    let site = Site::new("{name: load}\n{name: report, after: [load], notify: {to: [ops], overdue_after_s: 1}}");
    site.set("load", "hold");
    let due = site.run("load");
    site.hears("ops", &["report overdue"]);
    site.clear("load", "hold");
    site.ends("load", due, "done");
    site.hears("ops", &[]);
}

#[test]
fn a_deadline_is_told_if_a_paused_step_keeps_the_flow_from_it() {
    let site = Site::new("{name: load, notify: {to: [ops], overdue_after_s: 2}}\n{name: report, after: [load], is_enabled: false}");
    site.run_to("load", "incomplete paused");
    site.hears("ops", &["load overdue"]);
}

const TEAMS: &str = "{name: a/root, notify: {to: [ops]}}
                     {name: b/step, after: [a/root], notify: {to: [ops, team], overdue_after_s: 600}}";

#[test]
fn the_targets_of_a_step_hear_that_it_did_not_run_unless_they_heard_the_cause() {
    let site = Site::new(TEAMS);
    site.set("a/root", "fail");
    site.ends("b/step", site.run_to("a/root", "failed"), "missed upstream");
    site.hears("ops", &["a/root failure"]);
    site.hears("team", &["b/step missed"]);
    site.clear("a/root", "fail");
    site.run_to("a/root", "done");
    site.hears("team", &["b/step recovery"]);
}

#[test]
fn a_team_hears_that_the_root_of_its_step_is_deleted() {
    let site = Site::new(TEAMS);
    site.patch("a/root", json!({"schedule": "@yearly"}));
    site.delete("a/root");
    site.hears("team", &["b/step missed"]);
}

#[test]
fn a_team_hears_that_another_one_has_paused_the_root_of_its_step() {
    let site = Site::new(TEAMS);
    site.patch("a/root", json!({"schedule": "@yearly"}));
    site.patch("a/root", json!({"is_enabled": false}));
    site.hears("team", &["b/step missed"]);
}

#[test]
fn a_team_hears_that_the_pause_of_another_folder_has_skipped_its_step() {
    let site = Site::new(TEAMS);
    site.pause("a");
    site.fire_to("a/root", "excused paused");
    site.hears("team", &["b/step missed"]);
}

#[test]
fn a_step_or_a_root_that_succeeds_alone_ends_no_alarm() {
    for (job, target) in [("load", "team"), ("extract", "ops")] {
        let site = Site::new(CHAIN);
        site.set(job, "fail");
        let due = site.run_to("extract", "failed");
        site.clear(job, "fail");
        site.client().ok(&format!("run again {} --wait", site.run_id(job, due)));
        assert_eq!(site.started("publish"), NEVER);
        site.hears(target, &[&format!("{job} failure")]);
        assert_has(site.client().ok("job list"), "failed");

        site.resume(job, due);
        site.hears(target, &[&format!("{job} recovery")]);
    }
}

#[test]
fn after_a_failed_night_no_job_of_the_flow_shows_an_older_success() {
    let site = Site::new(CHAIN);
    site.run_to("extract", "done");
    let success = eventually("the success is measured", || site.metric("extract", "last_success_timestamp_seconds"));
    site.set("load", "fail");
    let due = site.fire_to("extract", "failed");
    let list = site.client().ok("job list");
    for (job, result) in [("extract", "failed"), ("load", "failed"), ("publish", "missed")] {
        assert_has(list.lines().find(|line| line.split_whitespace().take(2).any(|word| word == job)).unwrap(), result);
        assert_eq!(site.why(job, due)["occurrence"]["result"], result);
    }
    site.has_metric("extract", "failures", 1);
    assert_eq!(site.metric("publish", "overdue"), Some(0.0), "one cause raises no alert for each later step");
    assert_eq!(site.metric("extract", "last_success_timestamp_seconds"), Some(success));
    for page in ["/ui/jobs", "/ui/"] {
        assert_has(site.admin.0.get(page).text, ">Failed<");
    }
    assert_has(site.admin.0.get(&format!("/ui{}", site.path("extract"))).text, "data-result=\"failed\"");
    let root = site.occurrence("extract", due);
    assert_eq!(root["step"]["job_name"], "load");
    assert!(instant_ms(&root["finished_at"]) >= instant_ms(&site.occurrence("load", due)["finished_at"]));
    assert_eq!(site.job("extract")["last_run"]["state"], "succeeded");
}

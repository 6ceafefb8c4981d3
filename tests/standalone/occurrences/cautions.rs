//! A resume or a repeat that keeps work warns of its surprises, and the advice names a repair that the server accepts.

use serde_json::json;

use super::advice::{advised, paste_twice};
use super::site::{Site, assert_has, not_done, past_days};
use crate::inbox::Manner;
use crate::server::eventually;

const EDITED: &str = "goes on with its old steps and edges";

/// Lets these commands fail for one run of the flow of `list`. Returns its due time, and the run of `list`.
pub fn fail(site: &Site, commands: &[&str]) -> (i64, String) {
    commands.iter().for_each(|command| site.set(command, "fail"));
    let due = site.run_to("list", "failed");
    commands.iter().for_each(|command| site.clear(command, "fail"));
    (due, site.run_id("list", due))
}

/// The page with the plan of a repair.
pub fn plan_page(site: &Site, run: &str) -> String {
    site.admin.0.get(&format!("/ui/runs/{run}/repair")).text
}

pub fn repair(site: &Site, how: &str, run: &str) -> String {
    site.client().ok(&format!("run {how} {run} --wait 2>&1"))
}

#[test]
fn a_failed_step_may_bring_other_values_than_parts_have_had() {
    const WARNING: &str = "may write other values";
    let site = Site::new("{name: list}\n{name: sum, after: [{job: list, on: done}], fan_out: {shards: 2}, parameters: {WHO: all}}");
    for (how, warns) in [("resume", true), ("repeat --rest", true), ("resume --from list", false)] {
        let (_, run) = fail(&site, &["list", "sum.1"]);
        assert_eq!(repair(&site, how, &run).contains(WARNING), warns, "{how}");
    }
}

#[test]
fn the_step_after_a_fallback_would_run_without_its_cause() {
    const WARNING: &str = "follows a step for the failure of";
    let site = Site::new(
        "{name: list}
         {name: load, after: [list]}
         {name: spare, after: [{job: load, on: failure}]}
         {name: send, after: [spare], parameters: {WHO: null}}",
    );
    let (_, run) = fail(&site, &["load", "send"]);
    assert!(!repair(&site, "repeat --from load", &run).contains(WARNING));
    assert_eq!(site.started("send").len(), 1);

    let (_, run) = fail(&site, &["load", "send"]);
    assert_has(repair(&site, "resume", &run), WARNING);

    let (_, run) = fail(&site, &["load"]);
    let said = repair(&site, "resume", &run);
    assert!(!said.contains("may have undone") && !said.contains(WARNING), "`spare` concerns only `load`, which runs again: {said}");
    // `job run` would roll back today's work.
    assert!(said.contains("run repeat RUN --only JOB") && !said.contains("job run"), "{said}");
}

#[test]
fn an_edit_has_added_a_step_or_ended_a_fan_out() {
    let site = Site::new("{name: list}\n{name: sum, after: [list], fan_out: {shards: 2}}");
    let [(_, unedited), (_, run)] = [(); 2].map(|()| fail(&site, &["sum.1"]));
    assert!(!repair(&site, "resume", &unedited).contains(EDITED));
    site.add("{name: gate, after: [list]}");
    site.patch("sum", json!({"fan_out": null}));
    let warnings = [EDITED, "no longer fans out"];
    let said = repair(&site, "resume", &run);
    warnings.iter().for_each(|warning| assert_has(&said, warning));
}

#[test]
fn an_edit_has_added_an_edge_between_two_steps() {
    const WARNING: &str = EDITED;
    let site = Site::new("{name: list}\n{name: load, after: [list]}\n{name: send, after: [list]}");
    let [(_, first), (_, second), (_, third)] = [(); 3].map(|()| fail(&site, &["load", "send"]));
    site.patch("send", json!({"after": ["load"]}));
    assert_has(plan_page(&site, &first), "Run</dt><dd><bdi>load</bdi>, <bdi>send</bdi></dd>");
    assert_has(repair(&site, "resume", &first), WARNING);
    assert_has(site.client().ok(&format!("run repeat {second} --from send 2>&1")), WARNING);
    assert!(!repair(&site, "repeat", &third).contains(WARNING));
}

#[test]
fn an_edit_has_moved_a_step_to_another_flow() {
    const WARNING: &str = EDITED;
    let site = Site::new("{name: list}\n{name: check}\n{name: send, after: [list]}");
    for change in [json!({"after": ["check"]}), json!({"after": [], "schedule": "@yearly"})] {
        site.patch("send", json!({"after": ["list"], "schedule": null}));
        let (_, run) = fail(&site, &["send"]);
        site.patch("send", change);
        assert!(!plan_page(&site, &run).contains("<bdi>send<"), "a repair follows the edges of today");
        assert_has(repair(&site, "resume", &run), WARNING);
    }
}

#[test]
fn an_edit_has_put_a_new_root_before_failed_work() {
    const WARNING: &str = "without that step and its values";
    for steps in ["", "\n{name: send, after: [list]}"] {
        let site = Site::new(&format!("{{name: fetch}}\n{{name: list}}{steps}"));
        site.set("list", "fail");
        let due = site.fire_to("list", "failed");
        site.clear("list", "fail");
        site.patch("list", json!({"after": ["fetch"], "schedule": null}));
        let run = site.run_id("list", due);
        assert_has(&site.why("list", due)["advice"], "backfill");
        assert_has(plan_page(&site, &run), "backfill");
        site.client().fails(&format!("run repeat {run}"), WARNING);
        repair(&site, "repeat --from list", &run);
        assert_eq!((site.done("list"), site.started("fetch").len()), (vec![due], 0));
    }
}

#[test]
fn a_parameter_that_was_added_since_gets_its_default() {
    let site = Site::new("{name: list}\n{name: send, after: [list], parameters: {MODE: all}}");
    site.set_values("list", "WHO=ann");
    let run = site.run_id("list", site.run_to("list", "done"));
    site.patch("send", json!({"description": "edited"}));
    assert!(!repair(&site, "repeat --only send", &run).contains("get the defaults"));
    site.patch("send", json!({"parameters": {"WHO": "nobody"}}));
    assert_has(repair(&site, "repeat --only send", &run), "may have written for WHO is gone, so later steps get the defaults");
    assert_eq!(site.notes("send").pop().unwrap(), "nobody");
}

#[test]
fn the_advice_names_the_runs_that_its_commands_need() {
    let site = Site::new("{name: list}\n{name: load, after: [list]}\n{name: tidy, after: [{job: load, on: failure}]}");
    let (due, root) = fail(&site, &["load"]);
    let failed = site.run_id("load", due);
    assert_has(&site.why("list", due)["advice"], &format!("run logs {failed}"));
    let command = format!("repair list --run {root}");
    assert_has(site.client().ok(&format!("flow show {failed} 2>&1")), &command);
    paste_twice(&site, &command);
    assert_eq!(["list", "load"].map(|step| site.done(step)), [[due]; 2]);
}

#[test]
fn a_resume_names_the_steps_that_a_pause_keeps_from_running() {
    let site = Site::new("{name: list}\n{name: a/send, after: [list]}");
    let (_, run) = fail(&site, &["list"]);
    site.pause("a");
    assert_has(site.client().ok(&format!("run resume {run} 2>&1")), "are paused, so they don't run now: a/send");
}

#[test]
fn after_a_restore_the_repair_that_a_message_advises_keeps_the_good_steps() {
    let mut site = Site::new("{name: list}\n{name: send, after: [list]}");
    let away = site.target("away", "webhook");
    away.set(Manner::Answers(503));
    site.patch("list", json!({"notify": {"to": ["away"]}}));
    fail(&site, &["send"]);
    eventually("the message is refused", || away.letters().pop());
    site.restore_now();
    away.set(Manner::Answers(200));
    let message = eventually("the message comes", || away.taken().pop()).json();
    let command = advised(&message["data"]["text"], "");
    site.client().fails(&command, "from a backup");
    paste_twice(&site, &format!("{command} --force"));
    assert_eq!(["list", "send"].map(|step| site.done(step).len()), [1, 1]);
}

#[test]
fn after_a_restore_why_advises_a_repair_that_gets_its_values() {
    let mut site = Site::new(
        "{name: list}
         {name: sum, after: [list], fan_out: {shards: 2}}
         {name: send, after: [sum], parameters: {WHO: null}}",
    );
    site.set_values("list", "WHO=ann");
    site.set("sum.1", "fail");
    let due = site.fire_to("list", "failed");
    site.clear("sum.1", "fail");
    site.restore();
    let advice = site.why("list", due)["advice"].clone();
    assert_has(&advice, "no longer kept");
    paste_twice(&site, &format!("{} --force", advised(&advice, "--from list")));
    assert_eq!(site.notes("send"), ["ann"]);
}

#[test]
fn each_way_to_a_repair_warns_of_a_lost_step() {
    const WARNING: &str = "may still run, or have finished";
    let mut site = Site::new("{name: list}\n{name: pay, after: [list]}");
    let due = past_days(&site, "list", 1)[0];
    site.set("pay", "hold");
    site.start_backfill("list", &[due], "missing");
    site.wait_starts("pay", 1);
    site.server.kill();
    site.server.wait_exit();
    site.start_again();
    site.clear("pay", "hold");
    site.ends("list", due, "failed lost");

    let run = site.run_id("list", due);
    site.client().fails(&format!("repair list --run {run}"), WARNING);
    assert_has(plan_page(&site, &run), "may still run");
    let preview = || site.ask_backfill("list", &[due], json!({"only": "failed", "dry_run": true}), 200)["warnings"].to_string();
    eventually("the backfill has ended", || site.list("/backfills").pop().filter(|it| !it["ended_at"].is_null()));
    assert_has(preview(), "1 of these times were lost");
    assert_has(repair(&site, "resume", &run), WARNING);
    assert!(!preview().contains("were lost"));
}

#[test]
fn a_flow_that_was_open_at_the_backup_may_be_done_and_has_no_newer_steps() {
    let mut site = Site::new("{name: list}\n{name: pay, after: [list]}\n{name: send, after: [pay]}");
    site.set("pay", "hold");
    let due = site.fire("list");
    site.wait_starts("pay", 1);
    site.restore();
    site.ends("list", due, "unknown");
    let page = site.admin.0.get(&format!("/ui/runs/{}/repair", site.run_id("list", due))).text;
    for said in [page, site.why("list", due)["advice"].to_string()] {
        assert!(said.contains("This work may be done") && !said.contains("newer steps"), "{said}");
    }
}

#[test]
fn the_second_reader_of_a_message_does_not_repeat_its_work() {
    let site = Site::new("{name: list}");
    let (due, failed) = fail(&site, &["list"]);
    repair(&site, "repeat", &failed);
    let repeated = site.run_id("list", due);
    site.client().fails(&format!("run repeat {failed}"), &format!("To run it once more, name its run: {repeated}"));
    assert_eq!(site.done("list"), [due]);
    repair(&site, "repeat", &repeated);
    assert_eq!(site.done("list"), [due; 2]);

    site.add("{name: send, after: [list]}");
    let (due, _) = fail(&site, &["send"]);
    let failed = site.run_id("send", due);
    repair(&site, "resume", &failed);
    for how in ["resume", "repeat"] {
        site.client().fails(&format!("run {how} {failed}"), "a repair has done this work since");
    }
    assert_eq!(site.done("send"), [due]);
}

#[test]
fn a_recovery_that_has_waited_names_no_time_that_was_repaired_meanwhile() {
    let site = Site::new("{name: list}");
    let away = site.target("away", "webhook");
    site.patch("list", json!({"notify": {"to": ["away"]}}));
    site.set("list", "fail");
    let [repaired, left] = [(); 2].map(|()| site.fire_to("list", "failed"));
    eventually("the failure is told", || away.taken().pop());
    away.set(Manner::Answers(503));
    site.clear("list", "fail");
    site.fire_to("list", "done");
    site.repeat("list", repaired);
    site.ends("list", repaired, "done");
    let tries = away.letters().len();
    eventually("no older try is on its way", || (away.letters().len() > tries).then_some(()));
    away.set(Manner::Answers(200));
    let recovery = eventually("the recovery comes", || away.taken().iter().map(|it| it.json()).find(|it| it["type"] == "job.recovery"));
    assert_eq!(not_done(&recovery["data"]), [left]);
}

#[test]
fn an_edit_renames_a_parameter_that_an_open_flow_hands_on() {
    let site = Site::new("{name: list}\n{name: pay, after: [list], parameters: {WHO: nobody}}");
    let edit = |parameters| site.patch("pay", json!({"parameters": parameters}))["warnings"].to_string();
    site.set("list", "hold");
    let due = site.run("list");
    site.wait_starts("list", 1);
    assert_has(edit(json!({"WHO": null, "NAME": "nobody"})), "no value from them for `NAME`");
    site.clear("list", "hold");
    site.ends("list", due, "done");
    assert!(!edit(json!({"WHO": "nobody"})).contains("value_dropped"));
}

#[test]
fn each_kind_of_pause_names_the_waiting_run_that_it_drops() {
    const WARNING: &str = "The pause drops the waiting run of";
    let site = Site::new("{lock: db}\n{name: holder, locks: [db]}\n{name: a/pay, locks: [db]}");
    site.set("holder", "hold");
    site.run("holder");
    site.wait_starts("holder", 1);
    let origin = format!("http://{}", site.server.address());
    let headers = [("Content-Type", "application/x-www-form-urlencoded"), ("Origin", &origin)];
    let mut dropped = Vec::new();
    for (pause, resume) in [("job pause a/pay", "job resume a/pay"), ("folder pause a", "folder resume a")] {
        let due = site.fire("a/pay");
        site.waits_for("a/pay", "db");
        let form = format!("do=pause&job={}", site.job("a/pay")["id"]);
        assert_has(site.admin.0.form("/ui/do", &headers, &form).text, WARNING);
        let paused = json!({"jobs": [{"name": "a/pay", "command": "x", "is_enabled": false}]});
        assert_has(site.admin.send("POST /jobs/check", paused, 200), WARNING);
        let said = site.client().ok(&format!("{pause} 2>&1"));
        site.ends("a/pay", due, "excused paused");
        [WARNING, &format!("repair a/pay --run {}", site.run_id("a/pay", due))].into_iter().for_each(|part| assert_has(&said, part));
        site.client().ok(resume);
        dropped.push(due);
    }

    // A manual run outlasts a pause.
    let manual = site.run("a/pay");
    assert!(!site.client().ok("job pause a/pay 2>&1").contains("drops"));
    site.clear("holder", "hold");
    site.ends("a/pay", manual, "done");
    site.client().fails(&format!("run repeat {}", site.run_id("a/pay", dropped[0])), "have done the same work");
    dropped.iter().for_each(|due| drop(repair(&site, "repeat --unknown", &site.run_id("a/pay", *due))));
    assert_eq!(site.done("a/pay")[1..], dropped);
}

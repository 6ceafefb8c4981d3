//! Handlers with `undoes`, and the flows that a pause stops.

use serde_json::{Value, json};

use super::site::{NEVER, Site, assert_has};
use crate::server::{eventually, now_ms, wait_until_ms};

const FLOW: &str = "{name: etl/root, notify: {to: [ops]}}
    {name: etl/load, after: [etl/root]}
    {name: etl/check, after: [etl/load]}
    {name: etl/publish, after: [etl/check]}
    {name: etl/undo, after: [{job: etl/root, on: flow_failure}], undoes: true}
    {name: etl/tidy, after: [{job: etl/root, on: flow_end}], undoes: false, parameters: {WHO: null}}";

const SHARDS: &str = "{name: sum, fan_out: {shards: 2}}
    {name: send, after: [sum]}
    {name: undo, after: [{job: sum, on: failure}], undoes: true}";

/// The check fails, and the load is rolled back. The check would succeed now.
fn rolled_back_night(site: &Site) -> i64 {
    site.set("etl/check", "fail");
    let due = site.fire_to("etl/root", "failed failed");
    site.ends("etl/load", due, "incomplete rolled_back");
    site.clear("etl/check", "fail");
    due
}

fn counts<const N: usize>(site: &Site, commands: [&str; N]) -> [usize; N] {
    commands.map(|command| site.done(command).len())
}

fn flow(site: &Site, job: &str, due: i64) -> Value {
    site.admin.get(&format!("/runs/{}/flow", site.run_id(job, due)))
}

#[test]
fn a_pause_starts_no_roll_back_and_is_told_once() {
    let site = Site::new(FLOW);
    site.patch("etl/publish", json!({"is_enabled": false}));
    let due = site.fire_to("etl/root", "incomplete paused");
    site.ends("etl/undo", due, "excused not_needed");
    site.ends("etl/load", due, "done");
    assert_has(&site.hears("ops", &["etl/root missed"])["text"], "half done");
    let next = site.fire_to("etl/root", "incomplete paused");
    assert_eq!((site.started("etl/undo"), site.done("etl/tidy")), (NEVER.to_vec(), vec![due, next]));

    let said = site.client().ok("job resume etl/publish 2>&1");
    assert_has(&said, "dropped work of `etl/publish` for 2 times");
    assert_has(&said, &format!("chrono-flow repair etl/publish --run {}", site.run_id("etl/publish", due)));
    site.resume("etl/root", next);
    site.ends("etl/root", next, "done");
    site.hears("ops", &["etl/root recovery"]);
    assert_eq!(counts(&site, ["etl/load", "etl/publish"]), [2, 1]);

    // A user can still start the roll-back of the half-done time by hand.
    site.ask("repeat", "etl/root", due, json!({"only": "etl/undo"}), 202);
    site.ends("etl/undo", due, "done");
    site.ends("etl/load", due, "incomplete rolled_back");
}

#[test]
fn a_failure_beside_a_pause_starts_the_roll_back_and_a_deletion_does_not() {
    let site = Site::new(&format!("{FLOW}\n{{name: etl/side, after: [etl/root], is_enabled: false}}"));
    let failed = rolled_back_night(&site);
    site.delete("etl/side");
    site.set("etl/check", "hold");
    let due = site.run("etl/root");
    site.wait_starts("etl/check", 2);
    site.delete("etl/publish");
    site.clear("etl/check", "hold");
    site.ends("etl/root", due, "incomplete deleted");
    assert_eq!(site.started("etl/undo"), [failed]);
}

#[test]
fn the_end_of_a_folders_pause_names_only_the_work_that_was_open() {
    let site = Site::new(&format!("{FLOW}\n{{name: other}}\n{{name: etl/report, needs: [{{job: other}}]}}\n{{name: etl/later}}"));
    site.set("etl/load", "hold");
    let due = site.fire("etl/root");
    let waiting = site.fire("etl/report");
    site.wait_starts("etl/load", 1);
    site.waits_for("etl/report", "other");
    site.pause("etl");
    site.clear("etl/load", "hold");
    site.ends("etl/root", due, "incomplete paused");
    site.ends("etl/report", waiting, "excused paused");
    site.fire_to("etl/later", "excused paused");
    assert_has(&site.hears("ops", &["etl/root missed"])["text"], "half done");
    assert_eq!(site.started("etl/undo"), NEVER);

    let said = site.client().ok("folder resume etl 2>&1");
    for (job, due) in [("etl/root", due), ("etl/report", waiting)] {
        assert_has(&said, &format!("repair {job} --run {}", site.run_id(job, due)));
    }
    assert_eq!(said.matches("dropped").count(), 2, "{said}");
}

#[test]
fn nights_that_are_rolled_back_are_failures_in_a_row_without_a_recovery() {
    let site = Site::new(FLOW);
    site.patch("etl/load", json!({"notify": {"to": ["team"], "after_failures": 2}}));
    for _ in 0..3 {
        rolled_back_night(&site);
    }
    site.hears("team", &["etl/load failure"]);
    site.has_metric("etl/load", "failures", 3);
    site.fire_to("etl/root", "done");
    site.hears("team", &["etl/load recovery"]);
}

#[test]
fn work_that_was_rolled_back_meets_no_need() {
    let site = Site::new(&format!(
        "{FLOW}\n{{name: daily, needs: [{{job: etl/load}}]}}\n{{name: fresh, needs: [{{job: etl/load, within_s: 600}}]}}"
    ));
    site.set("etl/check", "fail");
    site.set("etl/undo", "hold");
    let due = site.fire("etl/root");
    site.wait_starts("etl/undo", 1);
    let times = ["daily", "fresh"].map(|job| (job, site.fire(job)));
    let both_wait = || {
        wait_until_ms(now_ms() + 1_500);
        for (job, _) in times {
            site.waits_for(job, "etl/load");
            assert_eq!(site.started(job), NEVER);
        }
    };
    both_wait();
    site.clear("etl/undo", "hold");
    site.ends("etl/root", due, "failed");
    both_wait();

    site.clear("etl/check", "fail");
    site.resume("etl/root", due);
    for (job, at) in times {
        site.ends(job, at, "done");
    }
    assert_eq!(site.done("etl/load"), [due, due]);
}

#[test]
fn work_that_was_rolled_back_meets_no_deadline() {
    let site = Site::new(FLOW);
    let time_of_day = crate::api::instant(now_ms() / 1_000 * 1_000 + 10_000)[11..19].to_owned();
    site.patch("etl/load", json!({"notify": {"to": ["team"], "on": ["overdue"], "finish_by": time_of_day}}));
    rolled_back_night(&site);
    site.hears("team", &["etl/load overdue"]);
}

#[test]
fn no_partial_repair_makes_the_day_green_and_a_resume_runs_all_again() {
    let site = Site::new(FLOW);
    site.patch("etl/load", json!({"notify": {"to": ["ops", "team"]}}));
    site.set_values("etl/load", "WHO=ann");
    let due = rolled_back_night(&site);
    site.hears("ops", &["etl/root failure"]);
    assert_has(&site.hears("team", &["etl/load failure"])["text"], "was rolled back");
    assert_eq!(site.notes("etl/tidy"), ["ann"], "the clean-up gets the values of the work that was rolled back");
    assert_eq!(flow(&site, "etl/root", due)["steps"][1]["run"]["reason"], "rolled_back");

    for (verb, body) in
        [("mark-done", json!({"reason": "false alarm"})), ("repeat", json!({"only": "etl/check"})), ("repeat", json!({"from": "etl/load"}))]
    {
        assert_eq!(site.ask(verb, "etl/check", due, body, 409)["code"], "parent_not_done");
    }
    site.resume("etl/root", due);
    site.ends("etl/root", due, "done");
    site.ends("etl/load", due, "done");
    assert_eq!(counts(&site, ["etl/root", "etl/load", "etl/publish", "etl/undo"]), [2, 2, 1, 1]);
    site.hears("team", &["etl/load recovery"]);
}

#[test]
fn a_mark_counts_for_its_own_step_and_the_others_run_again() {
    let site = Site::new(FLOW);
    let due = rolled_back_night(&site);
    site.ask("mark-done", "etl/root", due, json!({"reason": "by hand", "values": {"WHO": "ann"}}), 202);
    site.ends("etl/root", due, "done");
    assert_eq!(counts(&site, ["etl/root", "etl/load", "etl/check", "etl/publish"]), [1, 2, 1, 1]);
}

#[test]
fn a_repair_runs_the_work_that_was_rolled_back_and_has_no_doubt() {
    let mut site = Site::new(FLOW);
    for (round, is_from_history) in [(1, false), (2, true)] {
        let due = rolled_back_night(&site);
        if is_from_history {
            site.lose_ledger();
        }
        let asked = json!({"run": [site.run_id("etl/root", due)]});
        site.admin.send(&format!("POST {}/repairs", site.path("etl/check")), asked, 202);
        site.ends("etl/root", due, "done");
        assert_eq!(counts(&site, ["etl/root", "etl/load", "etl/publish"]), [2 * round, 2 * round, round]);
    }
}

#[test]
fn the_record_keeps_a_roll_back_without_its_handler_and_without_the_ledger() {
    let mut site = Site::new(FLOW);
    let due = rolled_back_night(&site);
    site.patch("etl/undo", json!({"undoes": false}));
    site.ends("etl/load", due, "incomplete rolled_back");
    site.patch("etl/tidy", json!({"parameters": null}));
    site.delete("etl/undo");
    site.lose_ledger();
    site.ends("etl/load", due, "incomplete rolled_back");
    assert_eq!(flow(&site, "etl/root", due)["steps"][1]["run"]["reason"], "rolled_back");

    assert_eq!(site.ask("mark-done", "etl/check", due, json!({"reason": "false alarm"}), 409)["code"], "parent_not_done");
    site.ask("repeat", "etl/root", due, json!({"rest": true}), 202);
    site.ends("etl/root", due, "done");
    assert_eq!(counts(&site, ["etl/root", "etl/load", "etl/publish"]), [2, 2, 1]);
}

#[test]
fn a_handler_of_a_fan_out_takes_back_its_good_parts() {
    let mut site = Site::new(SHARDS);
    for (round, is_from_history) in [(1, false), (2, true)] {
        site.set("sum.1", "fail");
        let due = site.fire_to("sum", "failed");
        site.clear("sum.1", "fail");
        if is_from_history {
            site.lose_ledger();
        }
        assert_eq!(site.ask("repeat", "sum", due, json!({"rest": true}), 202)["undone_by"], json!([]));
        site.ends("sum", due, "done");
        assert_eq!(counts(&site, ["sum.0", "sum.1", "send"]), [2 * round, round, round]);
    }
}

#[test]
fn a_cancelled_flow_keeps_its_cause_and_loses_its_work() {
    let site = Site::new(FLOW);
    site.set("etl/check", "hold");
    let due = site.run("etl/root");
    site.wait_starts("etl/check", 1);
    site.ask("cancel", "etl/root", due, json!({"flow": true}), 202);
    site.ends("etl/root", due, "incomplete requested");
    site.ends("etl/load", due, "incomplete rolled_back");
    site.hears("ops", &[]);
}

#[test]
fn a_handler_takes_nothing_back_unless_it_starts_in_a_flow_that_is_not_done() {
    let site = Site::new(FLOW);
    site.patch("etl/undo", json!({"working_dir": "/no/such/folder"}));
    site.set("etl/check", "fail");
    let unstarted = site.run_to("etl/root", "failed");
    site.ends("etl/load", unstarted, "done");

    site.clear("etl/check", "fail");
    site.patch("etl/tidy", json!({"undoes": true}));
    site.set("etl/tidy", "fail");
    let due = site.run_to("etl/root", "failed");
    site.ends("etl/load", due, "done");
    site.clear("etl/tidy", "fail");
    site.resume("etl/root", due);
    site.ends("etl/root", due, "done");
    assert_eq!(site.done("etl/load"), [unstarted, due]);
}

#[test]
fn a_handler_that_undoes_nothing_stops_no_repair() {
    let site = Site::new(FLOW);
    site.patch("etl/undo", json!({"undoes": false}));
    site.set("etl/check", "fail");
    let due = site.run_to("etl/root", "failed");
    assert_eq!(site.ask("repeat", "etl/root", due, json!({"rest": true}), 202)["undone_by"], json!([]));
    eventually("the handlers have run again", || (site.done("etl/tidy").len() == 2).then_some(()));
    site.ends("etl/root", due, "failed");
    site.clear("etl/check", "fail");

    // The field says nothing about a run that began without it.
    site.patch("etl/undo", json!({"undoes": true}));
    assert_eq!(site.ask("resume", "etl/root", due, json!({}), 409)["code"], "final_step_ran");
    site.patch("etl/undo", json!({"undoes": false}));
    site.resume("etl/root", due);
    site.ends("etl/root", due, "done");
    assert_eq!(site.done("etl/load"), [due]);
}

#[test]
fn only_a_handler_has_the_field() {
    let site = Site::new(FLOW);
    for job in ["etl/root", "etl/load"] {
        assert_has(site.admin.send(&format!("PATCH {}", site.path(job)), json!({"undoes": false}), 422), "no handler");
    }
    assert_has(&site.patch("etl/tidy", json!({"undoes": null}))["warnings"], "undoes_unset");
    assert_eq!(site.patch("etl/undo", json!({"after": [{"job": "etl/load", "on": "failure"}]}))["undoes"], true);
    assert_eq!(site.patch("etl/undo", json!({"after": ["etl/load"]}))["undoes"], Value::Null);
}

#[test]
fn work_that_a_clean_up_takes_back_after_a_pause_is_told() {
    let site = Site::new(
        "{name: load, notify: {to: [ops]}}
         {name: mail, after: [load], is_enabled: false}
         {name: tidy, after: [{job: load, on: flow_end}], undoes: true}",
    );
    site.fire_to("load", "incomplete paused");
    assert_has(&site.hears("ops", &["load missed"])["text"], "taken back");
}

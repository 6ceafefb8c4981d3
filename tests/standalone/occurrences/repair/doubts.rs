//! The doubts that stop a repair, and their ways out.

use serde_json::{Value, json};

use super::{keeps_and_runs, states};
use crate::api::instant;
use crate::caller::text;
use crate::occurrences::cautions::plan_page;
use crate::occurrences::site::{Site, assert_has};
use crate::server::now_ms;

fn commands(doubt: &Value) -> Vec<&str> {
    doubt["ways_out"].as_array().unwrap().iter().map(|advice| text(&advice["command"])).collect()
}

fn force(site: &Site, job: &str, due: i64) {
    site.repair(job, json!({"when": [instant(due)], "force": true}), 202);
    site.ends(job, due, "done");
}

#[test]
fn a_manual_run_with_the_same_parameters_is_a_doubt_that_all_leaves_out() {
    let site = Site::new("{name: pay, parameters: {WHO: nobody}}");
    let [old, due] = [site.fail_once("pay", "pay"), site.fail_once("pay", "pay")];
    site.ends("pay", site.run_for("pay", "ann"), "done");
    assert_eq!(states(&site.repair("pay", json!({"dry_run": true}), 200)), ["planned"]);

    site.run_to("pay", "done");
    let doubt = site.doubts("pay", due, "may_be_done");
    assert_has(&doubt["text"], "the manual run");
    assert_has(commands(&doubt)[0], &format!("run mark-done {}", site.run_id("pay", due)));
    // One doubt stops all that are named.
    site.repair("pay", json!({"when": [instant(old), instant(due)]}), 409);
    assert_eq!(site.done("pay").len(), 2);
    assert_eq!(states(&site.repair("pay", json!({"all": true}), 202)), ["started", "in_doubt"]);
    site.ends("pay", old, "done");
    force(&site, "pay", due);
}

#[test]
fn a_failed_night_and_a_failed_try_by_hand_are_repaired_once() {
    let site = Site::new("{name: pay}");
    let due = site.fail_once("pay", "pay");
    site.set("pay", "fail");
    site.run_to("pay", "failed");
    site.clear("pay", "fail");
    assert_eq!(states(&site.repair("pay", json!({"all": true}), 202)), ["started", "in_doubt"]);
    site.ends("pay", due, "done");
    assert_eq!(states(&site.repair("pay", json!({"all": true}), 200)), ["in_doubt"]);
    assert_eq!(site.done("pay"), [due]);
}

#[test]
fn a_later_success_that_covers_the_span_is_a_doubt() {
    let site = Site::new("{name: export, overlap: skip, env: {NOTE: $CHRONO_FLOW_LAST_SUCCESS_AT}}");
    let first = site.fire_to("export", "done");
    let due = site.fail_once("export", "export");
    site.fire_to("export", "done");
    assert_has(site.doubts("export", due, "may_be_done"), "everything since");
    force(&site, "export", due);
    assert_eq!(site.notes("export")[1..], [instant(first), instant(first)]);
}

#[test]
fn a_handler_that_has_run_is_a_doubt_until_it_says_whether_it_undoes() {
    let site = Site::new("{name: extract}\n{name: load, after: [extract]}\n{name: clean, after: [{job: extract, on: flow_end}]}");
    let due = site.fail_once("extract", "load");
    let doubt = site.doubts("extract", due, "may_be_gone");
    assert_has(&doubt["text"], "`clean`");
    assert!(commands(&doubt)[0].ends_with("--from extract"), "{doubt}");
    let plan = |request: Value| keeps_and_runs(&site.repair("extract", request, 200)["occurrences"][0]);
    assert_eq!(plan(json!({"from": "extract", "dry_run": true})), json!([[], ["extract", "load", "clean"]]));
    site.patch("clean", json!({"undoes": false}));
    assert_eq!(plan(json!({"dry_run": true})), json!([["extract"], ["load", "clean"]]));
}

#[test]
fn a_done_step_that_has_left_for_a_new_one_is_a_doubt() {
    let site = Site::new("{name: extract}\n{name: pay, after: [extract]}\n{name: mail, after: [extract]}");
    let due = site.fail_once("extract", "mail");
    site.delete("pay");
    site.add("{name: payment, after: [extract]}");
    assert_has(site.doubts("extract", due, "may_be_done"), "has left the flow");
}

#[test]
fn an_unknown_result_and_one_from_a_backup_are_doubts() {
    let mut site = Site::new("{name: pay}\n{name: load}");
    let failed = site.fail_once("load", "load");
    site.set("pay", "hold");
    let open = site.fire("pay");
    site.wait_starts("pay", 1);
    site.restore();
    site.clear("pay", "hold");
    site.ends("pay", open, "unknown");
    assert_has(site.doubts("pay", open, "may_be_done"), "does not say");
    assert_has(site.doubts("load", failed, "may_be_done"), "backup");
    force(&site, "pay", open);
}

#[test]
fn a_lost_command_is_a_doubt() {
    let mut site = Site::new("{name: load}");
    site.set("load", "hold");
    let lost = site.fire("load");
    site.wait_starts("load", 1);
    site.server.kill();
    site.server.wait_exit();
    site.start_again();
    site.ends("load", lost, "failed lost");
    site.clear("load", "hold");
    assert_has(site.doubts("load", lost, "may_still_run"), "was lost");
    force(&site, "load", lost);
}

#[test]
fn a_value_that_the_record_lacks_is_a_doubt() {
    let mut site = Site::new("{name: extract}\n{name: load, after: [extract]}\n{name: mail, after: [load], parameters: {WHO: nobody}}");
    site.set_values("extract", "WHO=ann");
    let due = site.fail_once("extract", "load");
    site.lose_ledger();
    crate::server::eventually("the new ledger has begun", || site.history("extract").pop());
    let doubt = site.doubts("extract", due, "may_be_gone");
    assert_has(&doubt["text"], "`WHO`");
    site.repair("extract", json!({"when": [instant(due)], "from": "extract"}), 202);
    site.ends("extract", due, "done");
    assert_eq!(site.notes("mail"), ["ann"]);
}

#[test]
fn a_manual_run_of_any_step_that_would_run_is_a_doubt_which_its_mark_ends() {
    let site = Site::new("{name: extract}\n{name: load, after: [extract]}\n{name: mail, after: [extract]}");
    site.set("mail", "fail");
    let due = site.fail_once("extract", "load");
    site.clear("mail", "fail");
    site.run_to("mail", "done");
    let doubt = site.doubts("extract", due, "may_be_done");
    site.client().ok(commands(&doubt)[0].strip_prefix("chrono-flow ").unwrap());
    site.ends("mail", due, "done marked_done");
    site.ends("extract", due, "failed");
    assert_eq!(site.repair_at("extract", due)["run"], json!(["load"]));
}

const ETL: &str = "{name: extract, parameters: {WHO: all}}\n{name: load, after: [extract]}\n{name: mail, after: [load]}";
const ALERT: &str = "{name: alert, after: [{job: mail, on: failure}]}";

#[test]
fn a_manual_flow_is_a_doubt_only_for_the_newest_night_and_with_its_parameters() {
    let site = Site::new(ETL);
    let [_, _] = [(); 2].map(|()| site.fail_once("extract", "load"));
    let plan = || site.repair("extract", json!({"all": true, "dry_run": true}), 200);
    site.ends("extract", site.run_with("extract", json!({"flow": true, "parameters": {"WHO": "ann"}})), "done");
    assert_eq!(states(&plan()), ["planned", "planned"]);
    site.run_to("extract", "done");
    assert_eq!(states(&plan()), ["planned", "in_doubt"]);
}

#[test]
fn no_mark_is_advised_that_would_hide_a_step_which_has_not_run_for_the_night() {
    // The manual flow has failed in `mail`. Or only `mail` has run by hand, before the load of the night.
    for (by_hand, result) in [("extract", "failed"), ("mail", "done")] {
        let site = Site::new(ETL);
        let due = site.fail_once("extract", "load");
        if result == "failed" {
            site.set("mail", "fail");
        }
        site.run_to(by_hand, result);
        let doubt = site.doubts("extract", due, "may_be_done");
        assert!(matches!(commands(&doubt)[..], [force] if force.ends_with("--force")), "{doubt}");
    }
}

#[test]
fn a_mark_of_all_steps_starts_nothing_after_idle_work() {
    let site = Site::new("{name: poll, idle_exit_codes: [3]}\n{name: load, after: [poll]}");
    site.set("poll", "idle");
    let due = site.fire_to("poll", "done idle");
    assert_eq!(site.ask("mark-done", "poll", due, json!({"reason": "by hand", "all_steps": true}), 409)["code"], "done_already");
    assert!(site.started("load").is_empty());
}

#[test]
fn a_mark_of_all_steps_covers_a_step_that_was_added_after_a_night_without_a_flow() {
    let site = Site::new("{name: load}");
    let due = site.fail_once("load", "load");
    site.add("{name: mail, after: [load]}");
    site.ask("mark-done", "load", due, json!({"reason": "by hand", "all_steps": true}), 202);
    site.ends("load", due, "done marked_done");
    assert!(site.started("mail").is_empty());
}

#[test]
fn the_mark_that_is_advised_for_a_timer_which_was_set_again_starts_no_step() {
    let site = Site::new(WITH_ROLL_BACK);
    let timer = format!("PUT {}/timers/order-1", site.path("load"));
    let due = now_ms();
    site.set("publish", "fail");
    site.admin.send(&timer, json!({"at": instant(due)}), 201);
    site.ends("load", due, "failed");
    site.clear("publish", "fail");
    site.admin.send(&timer, json!({"at": instant(due + 3_600_000)}), 201);

    let plan = site.repair("load", json!({"key": ["order-1"], "dry_run": true}), 409);
    let mark = commands(&plan["occurrences"][0]["doubts"][0])[0].strip_prefix("chrono-flow ").unwrap();
    site.client().ok(mark);
    site.ends("load", due, "done marked_done");
    assert_eq!(site.started("publish").len(), 1);
}

#[test]
fn good_parts_of_a_step_that_no_longer_fans_out_are_a_doubt() {
    let site = Site::new("{name: list}\n{name: pay, after: [list], fan_out: {shards: 2}}");
    let due = site.fail_once("list", "pay.1");
    site.patch("pay", json!({"fan_out": null}));
    assert_has(site.doubts("list", due, "may_be_done"), "runs as one command");
}

const WITH_ROLL_BACK: &str =
    "{name: load}\n{name: publish, after: [load]}\n{name: undo, after: [{job: load, on: flow_failure}], undoes: true}";

#[test]
fn a_night_that_a_manual_flow_has_done_is_marked_as_a_whole_and_runs_nothing() {
    let site = Site::new(&format!("{WITH_ROLL_BACK}\n{{name: mail, after: [publish]}}\n{ALERT}"));
    let due = site.fail_once("load", "publish");
    site.run_to("load", "done");
    let commands_done = || ["load", "publish", "mail", "undo"].map(|command| site.done(command).len());
    let before = commands_done();

    let doubt = site.doubts("load", due, "may_be_done");
    let mark = commands(&doubt)[0].strip_prefix("chrono-flow ").unwrap();
    assert!(mark.ends_with("--all-steps"), "{doubt}");
    let page = plan_page(&site, &site.run_id("load", due));
    assert_has(page, "/mark-done?all_steps=true");
    site.client().ok(mark);
    site.ends("load", due, "done marked_done");
    site.client().fails(mark, "this work is done");
    assert_eq!(commands_done(), before);
}

#[test]
fn a_new_run_of_failed_work_warns_of_the_doubts() {
    let site = Site::new("{name: pay}");
    let due = site.fail_once("pay", "pay");
    let again = format!("run again {} --wait 2>&1", site.run_id("pay", due));
    assert!(!site.client().ok(&again).contains("may be done"));
    assert_has(site.client().ok(&again), "warning: This work may be done already: the manual run");
}

#[test]
fn the_roll_back_of_a_manual_run_for_the_same_day_is_a_doubt() {
    let site = Site::new(WITH_ROLL_BACK);
    site.patch("publish", json!({"is_enabled": false}));
    let due = site.fire_to("load", "incomplete paused");
    site.patch("publish", json!({"is_enabled": true}));
    site.set("publish", "fail");
    site.run_to("load", "failed");
    assert_has(site.doubts("load", due, "may_be_gone"), "has rolled back");
}

#[test]
fn the_ways_out_keep_the_options_of_the_request_and_name_no_mark_that_would_be_refused() {
    let site = Site::new(WITH_ROLL_BACK);
    let due = site.fail_once("load", "publish");
    site.run_to("publish", "done");
    let problem = site.repair("load", json!({"when": [instant(due)], "from": "load"}), 409);
    let commands = commands(&problem["occurrences"][0]["doubts"][0]);
    assert!(matches!(commands[..], [force] if force.ends_with("--from load --force")), "{problem}");
}

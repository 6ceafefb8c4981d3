//! Manual runs and timers hide no due time that is not done: not from its alarm, its metrics, its check or the overview.

use serde_json::json;

use super::site::{Site, assert_has, past_days, schedule_for};
use crate::api::{instant, instant_ms};
use crate::server::{eventually, now_ms};

const BILL: &str = "{name: bill, parameters: {WHO: all}, notify: {to: [ops]}}";
const ETL: &str = "{name: extract, overlap: skip, parameters: {WHO: all}, notify: {to: [ops]}}
                   {name: load, after: [extract]}";
const LAST_SUCCESS: &str = "last_success_timestamp_seconds";
const EARLIER: &str = "Earlier work that is still not done";

fn run_to_end(site: &Site, job: &str, who: &str, expected: &str) -> i64 {
    let due = site.run_for(job, who);
    site.ends(job, due, expected);
    due
}

fn overview(site: &Site) -> String {
    site.admin.0.get("/ui/").text
}

#[test]
fn a_run_with_other_parameters_ends_no_alarm_of_a_due_time() {
    let mut site = Site::new(BILL);
    let check = site.target("check", "healthchecks");
    site.patch("bill", json!({"notify": {"to": ["ops", "check"]}}));
    site.set("bill", "fail");
    let due = site.fire_to("bill", "failed");
    site.hears("ops", &["bill failure"]);
    let no_success = site.metric("bill", LAST_SUCCESS);

    run_to_end(&site, "bill", "ann", "failed");
    site.clear("bill", "fail");
    run_to_end(&site, "bill", "ann", "done");
    site.hears("ops", &[]);
    assert_eq!(site.metric("bill", "failures"), Some(1.0));
    assert_eq!(site.metric("bill", LAST_SUCCESS), no_success);
    assert_has(overview(&site), "Needs attention <span>1<");
    site.wait_delivered("check");
    assert!(matches!(&check.taken()[..], [ping] if ping.path.ends_with("/fail")), "{:?}", check.taken());

    // A new process reads the last success from the history.
    site.server.kill();
    site.server.wait_exit();
    site.start_again();
    site.has_metric("bill", "failures", 1);
    run_to_end(&site, "bill", "ann", "done");
    assert_eq!((site.metric("bill", "failures"), site.metric("bill", LAST_SUCCESS)), (Some(1.0), no_success));

    site.ask("repeat", "bill", due, json!({}), 202);
    site.hears("ops", &["bill recovery"]);
    site.has_metric("bill", "failures", 0);
}

#[test]
fn a_due_time_that_fails_after_a_run_with_other_parameters_opens_its_alarm() {
    let site = Site::new(BILL);
    site.set("bill", "hold-all");
    let due = site.fire("bill");
    site.wait_starts("bill", 1);
    let no_success = site.metric("bill", LAST_SUCCESS);
    run_to_end(&site, "bill", "ann", "done");
    assert_eq!(site.metric("bill", LAST_SUCCESS), no_success);

    site.set("bill", "fail");
    site.clear("bill", "hold-all");
    site.ends("bill", due, "failed");
    let message = site.hears("ops", &["bill failure"]);
    assert!(!message["text"].to_string().contains("no recovery"), "{message}");
    site.has_metric("bill", "failures", 1);
    assert_has(overview(&site), "Needs attention <span>1<");
}

#[test]
fn the_failure_of_such_a_run_is_told_and_opens_no_alarm() {
    let site = Site::new(BILL);
    site.set("bill", "hold-all");
    let due = site.fire("bill");
    site.wait_starts("bill", 1);
    site.set("bill", "fail");
    run_to_end(&site, "bill", "ann", "failed");
    assert_has(&site.hears("ops", &["bill failure"])["text"], "no recovery");
    site.clear("bill", "fail");
    site.clear("bill", "hold-all");
    site.ends("bill", due, "done");
    site.hears("ops", &[]);
    assert_eq!(site.metric("bill", "failures"), Some(0.0));
}

#[test]
fn a_flow_with_other_parameters_ends_no_alarm_of_its_steps() {
    let site = Site::new(
        "{name: extract, parameters: {WHO: all}, notify: {to: [ops]}}
         {name: load, after: [extract], notify: {to: [team]}}",
    );
    site.set("load", "fail");
    site.fire_to("extract", "failed");
    site.hears("ops", &["extract failure"]);
    site.hears("team", &["load failure"]);
    site.clear("load", "fail");
    let no_success = site.metric("extract", LAST_SUCCESS);
    run_to_end(&site, "extract", "ann", "done");
    site.hears("ops", &[]);
    site.hears("team", &[]);
    assert_eq!([site.metric("extract", "failures"), site.metric("load", "failures")], [Some(1.0); 2]);
    assert_eq!(site.metric("extract", LAST_SUCCESS), no_success);
}

#[test]
fn the_alarm_of_a_due_time_outlasts_a_run_with_other_parameters_and_the_ledger() {
    let mut site = Site::new(BILL);
    site.set("bill", "fail");
    site.fire_to("bill", "failed");
    site.clear("bill", "fail");
    run_to_end(&site, "bill", "ann", "done");
    site.lose_ledger();
    site.has_metric("bill", "failures", 1);
    eventually("the ledger has the trouble", || overview(&site).contains("Needs attention <span>1<").then_some(()));
    run_to_end(&site, "bill", "ann", "done");
    assert_eq!(site.metric("bill", "failures"), Some(1.0));
}

#[test]
fn other_manual_runs_open_and_end_alarms() {
    let site = Site::new(BILL);
    site.set("bill", "fail");
    site.fire_to("bill", "failed");
    site.clear("bill", "fail");
    run_to_end(&site, "bill", "all", "done");
    site.hears("ops", &["bill failure", "bill recovery"]);

    site.set("bill", "fail");
    run_to_end(&site, "bill", "ann", "failed");
    site.has_metric("bill", "failures", 1);
    site.clear("bill", "fail");
    run_to_end(&site, "bill", "bob", "done");
    site.hears("ops", &["bill failure", "bill recovery"]);
}

/// Lets a fire of `extract` come while its command is held.
fn skipped_fire(site: &Site) -> i64 {
    site.wait_starts("extract", 1);
    site.fire_to("extract", "excused overlap")
}

#[track_caller]
fn assert_gave_way(site: &Site, due: i64) {
    let message = site.hears("ops", &["extract missed"]);
    assert_eq!(instant_ms(&message["occurrences"][0]["due_at"]), due);
    assert_has(&message["title"], "gave way");
    assert_has(&message["text"], "no recovery");
    assert_has(&message["text"], "chrono-flow repair");
    assert_eq!([site.metric("extract", "failures"), site.metric("extract", "overdue")], [Some(0.0); 2]);
}

/// The leader looks for such fires once a second, and finds all jobs at once.
fn wait_for_a_look(site: &Site) {
    site.add("{name: probe, overlap: skip, parameters: {WHO: all}, notify: {to: [team]}}");
    site.set("probe", "hold");
    site.run_for("probe", "ann");
    site.wait_starts("probe", 1);
    site.fire("probe");
    site.hears("team", &["probe missed"]);
    site.clear("probe", "hold");
}

#[test]
fn a_rare_fire_that_is_skipped_for_the_root_alone_is_told_once() {
    let site = Site::new(ETL);
    site.set("extract", "hold");
    let manual = site.run_with("extract", json!({}));
    let due = skipped_fire(&site);
    assert_gave_way(&site, due);
    site.clear("extract", "hold");
    site.ends("extract", manual, "done");
    site.fire_to("extract", "done");
    wait_for_a_look(&site);
    site.hears("ops", &[]);
}

#[test]
fn a_rare_fire_that_is_skipped_for_a_timer_is_told() {
    let site = Site::new(ETL);
    site.set("extract", "hold");
    let timer = json!({"at": instant(now_ms()), "parameters": {"WHO": "ann"}});
    site.admin.send(&format!("PUT {}/timers/ann", site.path("extract")), timer, 201);
    let due = skipped_fire(&site);
    assert_gave_way(&site, due);
    site.clear("extract", "hold");
    site.admin.send(&format!("POST {}/repairs", site.path("extract")), json!({"run": [site.run_id("extract", due)]}), 202);
    eventually("the repair does the work", || site.done("load").contains(&due).then_some(()));
}

#[test]
fn a_rare_flow_that_a_manual_run_replaces_is_told() {
    let site = Site::new(ETL);
    site.patch("extract", json!({"overlap": "replace"}));
    site.set("load", "hold");
    let due = site.fire("extract");
    site.wait_starts("load", 1);
    site.run_with("extract", json!({}));
    site.ends("extract", due, "incomplete replaced");
    assert_gave_way(&site, due);
}

#[test]
fn a_fire_is_not_told_if_a_whole_run_with_its_parameters_does_the_work() {
    let site = Site::new(ETL);
    site.set("extract", "hold");
    let manual = site.run_for("extract", "all");
    skipped_fire(&site);
    site.clear("extract", "hold");
    site.ends("extract", manual, "done");
    wait_for_a_look(&site);
    site.hears("ops", &[]);
}

#[test]
fn a_fire_is_told_if_the_run_that_was_to_do_its_work_is_cancelled() {
    let site = Site::new(ETL);
    site.set("extract", "hold");
    let manual = site.run("extract");
    let due = skipped_fire(&site);
    site.ask("cancel", "extract", manual, json!({}), 202);
    assert_gave_way(&site, due);
}

#[test]
fn a_fire_is_told_if_the_flow_in_its_way_has_failed_already() {
    let site = Site::new(&format!("{ETL}\n{{name: tell, after: [{{job: load, on: failure}}]}}"));
    site.set("load", "fail");
    site.set("tell", "hold");
    site.run("extract");
    site.hears("ops", &["extract failure"]);
    skipped_fire(&site);
    assert_has(&site.hears("ops", &["extract missed"])["title"], "gave way");
}

#[test]
fn a_fire_is_not_told_if_the_next_one_comes_within_an_hour() {
    let site = Site::new(ETL);
    site.patch("extract", json!({"schedule": schedule_for(now_ms() + 3_000_000)}));
    site.set("extract", "hold");
    site.run_with("extract", json!({}));
    skipped_fire(&site);
    wait_for_a_look(&site);
    site.hears("ops", &[]);
    site.clear("extract", "hold");
}

#[test]
fn the_failed_day_of_a_plain_job_stays_on_the_overview_until_it_is_done() {
    let site = Site::new(BILL);
    site.set("bill", "fail");
    let due = site.fire_to("bill", "failed");
    site.clear("bill", "fail");
    site.run_to("bill", "done");
    let page = overview(&site);
    assert_has(&page, "Needs attention <span>0<");
    assert_has(&page, EARLIER);
    assert_has(&page, &site.run_id("bill", due));

    site.ask("mark-done", "bill", due, json!({"reason": "by hand"}), 202);
    eventually("no work is left", || (!overview(&site).contains("that is not done</h1>")).then_some(()));
    assert!(!overview(&site).contains(EARLIER));
}

#[test]
fn the_success_of_the_next_day_leaves_a_failed_one_on_the_overview() {
    let site = Site::new(BILL);
    let [_, monday, tuesday] = past_days(&site, "bill", 3);
    site.set("bill", "fail");
    site.backfill("bill", &[monday], "missing");
    site.clear("bill", "fail");
    site.backfill("bill", &[tuesday], "missing");
    assert_has(overview(&site), &format!("data-key=\"{}\"", site.run_id("bill", monday)));
}

#[test]
fn the_failure_of_a_frequent_job_leaves_the_overview_with_its_next_success() {
    let site = Site::new(BILL);
    site.set("bill", "fail");
    site.fire_to("bill", "failed");
    site.fire_to("bill", "failed");
    assert_has(overview(&site), EARLIER);
    site.clear("bill", "fail");
    site.fire_to("bill", "done");
    eventually("no work is left", || (!overview(&site).contains("that is not done</h1>")).then_some(()));
    assert!(!overview(&site).contains(EARLIER));
}

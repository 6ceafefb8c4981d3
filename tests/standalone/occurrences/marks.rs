//! `mark-done` records work that somebody did by hand.

use serde_json::json;

use super::site::{NEVER, Site, assert_has};
use crate::caller::Caller;

const FLOW: &str = "{name: a/bill, notify: {to: [ops]}}
                    {name: a/pay, after: [a/bill], notify: {to: [team]}}
                    {name: b/mail, after: [a/pay], parameters: {WHO: null}}";

#[test]
fn a_mark_gives_later_steps_their_values_and_ends_the_alarms() {
    let site = Site::new(FLOW);
    site.set("a/pay", "fail");
    let due = site.run_to("a/bill", "failed");
    site.client().ok(&format!("run mark-done {} --reason 'paid by phone' --value WHO=a=b", site.run_id("a/pay", due)));
    site.ends("a/bill", due, "done");
    site.ends("a/pay", due, "done marked_done");
    assert_eq!(["a/bill", "a/pay", "b/mail"].map(|job| site.started(job)), [[due]; 3]);
    assert_eq!(site.notes("b/mail"), ["a=b"]);
    site.hears("ops", &["a/bill failure", "a/bill recovery"]);
    site.hears("team", &["a/pay failure", "a/pay recovery"]);
    assert_has(site.why("a/pay", due), "paid by phone");
}

#[test]
fn a_marked_time_meets_needs_and_is_not_backfilled() {
    for (fan_out, command) in [(json!(null), "import"), (json!({"shards": 2}), "import.1")] {
        let site = Site::new("{name: import, notify: {to: [ops]}}\n{name: report, needs: [{job: import}]}");
        site.patch("import", json!({"fan_out": fan_out}));
        site.set(command, "fail");
        let due = site.fire_to("import", "failed");
        let report = site.fire("report");
        site.waits_for("report", "import");
        site.ask("mark-done", "import", due, json!({"reason": "copied"}), 202);
        site.ends("import", due, "done marked_done");
        site.ends("report", report, "done");
        assert_eq!(site.backfills_for("import", due), ["all"]);
        assert_eq!(site.started(command), [due]);
        site.hears("ops", &["import failure", "import recovery"]);
    }
}

#[test]
fn the_mark_of_a_step_does_not_hide_the_failure_of_its_parent() {
    let site = Site::new(FLOW);
    site.set("a/pay", "fail");
    let due = site.run_to("a/bill", "failed");
    site.ask("mark-done", "b/mail", due, json!({"reason": "sent"}), 202);
    site.ends("b/mail", due, "done marked_done");
    site.ends("a/bill", due, "failed");
    site.hears("ops", &["a/bill failure"]);
}

#[test]
fn a_mark_needs_ended_work_a_reason_the_values_and_the_rights() {
    let site = Site::new(FLOW);
    let valid = || json!({"reason": "paid", "values": {"WHO": "ann"}});
    site.set("a/pay", "fail");
    site.set("a/pay", "hold");
    let due = site.run("a/bill");
    site.wait_starts("a/pay", 1);
    site.ask("mark-done", "a/pay", due, valid(), 409);
    site.clear("a/pay", "hold");
    site.ends("a/bill", due, "failed");

    for (body, named) in [
        (json!({"values": {"WHO": "ann"}}), "reason"),
        (json!({"reason": " ", "values": {"WHO": "ann"}}), "reason"),
        (json!({"reason": "paid"}), "WHO"),
        (json!({"reason": "paid", "values": {"WHO": "ann", "TYPO": "1"}}), "TYPO"),
    ] {
        assert_has(site.ask("mark-done", "a/pay", due, body, 422), named);
    }
    // The root itself has succeeded, so the answer names the step to mark.
    assert_has(site.ask("mark-done", "a/bill", due, valid(), 409), "a/pay");
    let request = format!("POST /runs/{}/mark-done", site.run_id("a/pay", due));
    Caller::with(&site.server, "operator", &["a"]).send(&request, valid(), 403);
    site.ends("a/bill", due, "failed");
    assert_eq!(site.started("b/mail"), NEVER);
    Caller::with(&site.server, "operator", &["a", "b"]).send(&request, valid(), 202);
}

#[test]
fn a_mark_names_the_parameters_that_get_their_defaults() {
    let site = Site::new("{name: fetch}\n{name: load, after: [fetch], parameters: {WHO: nobody, FILE: a.csv}}");
    site.set("fetch", "fail");
    site.run_to("fetch", "failed");
    assert_has(site.client().ok("run mark-done fetch --reason copied --value FILE=b.csv --wait 2>&1"), "no --value for WHO,");
    assert_eq!(site.notes("load"), ["nobody"]);
}

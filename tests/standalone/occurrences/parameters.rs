//! No command starts with a value that the rule of its parameter refuses, wherever the value comes from.

use serde_json::{Value, json};

use super::site::{NEVER, Site, assert_has};
use crate::server::eventually;

const FLOW: &str = "{name: find, notify: {to: [ops]}}
                    {name: purge, after: [find], parameters: {WHO: {required: true, pattern: '[a-z]+'}, DAY: {type: date}}}";

fn only(choice: &str) -> Value {
    json!({"parameters": {"WHO": {"choices": [choice]}, "DAY": null}})
}

#[test]
fn a_step_without_a_valid_value_fails_before_its_command_and_that_is_told() {
    for (values, cause) in [("", "`WHO` needs a value"), ("WHO=", "`WHO` got an empty value"), ("WHO=..", "`WHO` got the text `..`")] {
        let site = Site::new(FLOW);
        site.set_values("find", values);
        let due = site.run_to("find", "failed");
        assert_has(&site.hears("ops", &["find failure"])["text"], "purge");
        assert_has(&site.why("purge", due)["answer"], cause);
        assert_has(&site.why("purge", due)["advice"], "write a valid `WHO`");
        assert_eq!(site.ask("resume", "purge", due, json!({}), 409)["code"], "value_refused");
        assert_eq!(site.started("purge"), NEVER);

        site.set_values("find", "WHO=ann");
        site.client().ok(&format!("run repeat {} --from find", site.run_id("purge", due)));
        site.ends("find", due, "done");
        assert_eq!(site.notes("purge"), ["ann"]);
    }
}

#[test]
fn a_fan_out_names_the_value_that_its_parts_have_refused_and_resumes_with_a_new_rule() {
    let site = Site::new(FLOW);
    site.patch("purge", json!({"fan_out": {"shards": 2}, "notify": {"to": ["team"]}}));
    site.set_values("find", "WHO=Ann");
    let due = site.run_to("find", "failed");
    assert_has(&site.hears("team", &["purge failure"])["text"], "got the text");
    assert_has(&site.why("purge", due)["answer"], "`WHO` got the text `Ann`");
    site.ask("resume", "purge", due, json!({}), 409);
    site.patch("purge", json!({"parameters": {"WHO": {"pattern": null}}}));
    site.resume("purge", due);
    site.ends("find", due, "done");
    assert_eq!(site.notes("purge.1"), ["Ann"]);
}

#[test]
fn a_flow_and_a_mark_check_the_values_for_later_steps_at_once() {
    let site = Site::new(FLOW);
    site.client().fails("job run find --flow -p WHO=Ann", "the rule of a later step: `purge`");
    assert!(site.history("find").is_empty());
    site.set("find", "fail");
    let due = site.run_to("find", "failed");
    for wrong in ["", "Ann"] {
        assert_eq!(site.ask("mark-done", "find", due, json!({"reason": "a", "values": {"WHO": wrong}}), 422)["field"], "values.WHO");
    }
    site.ask("mark-done", "find", due, json!({"reason": "a", "values": {"WHO": "ann"}}), 202);
    site.ends("purge", due, "done");
    assert_eq!(site.notes("purge"), ["ann"]);

    site.patch("find", json!({"http": {"url": "http://127.0.0.1:1/"}}));
    site.client().fails("job run find --flow", "`WHO` needs a value");
}

#[test]
fn a_retry_and_a_waiting_run_obey_a_rule_that_came_after_their_request() {
    let site = Site::new("{name: purge, parameters: {WHO: null}, overlap: queue_all, retry: {max_attempts: 2, backoff_s: 0}}");
    site.set("purge", "hold");
    site.set("purge", "fail");
    let retried = site.run_for("purge", "ann");
    site.wait_starts("purge", 1);
    let waiting = site.run_for("purge", "bob");
    site.patch("purge", only("eve"));
    site.clear("purge", "hold");
    for due in [retried, waiting] {
        site.ends("purge", due, "failed");
        assert_has(&site.why("purge", due)["answer"], "allowed: `eve`");
    }
    assert_eq!(site.started("purge"), [retried]);
}

#[test]
fn work_that_is_done_stays_done_if_its_value_is_no_longer_allowed() {
    let site = Site::new(FLOW);
    let start = "job run purge -q -p WHO=ann --idempotency-key once";
    let alone = site.client().ok(start);
    site.set_values("find", "WHO=ann");
    let due = site.run_to("find", "done");
    eventually("both have ended", || site.history("purge").iter().all(|it| it["result"] == "done").then_some(()));
    site.patch("purge", only("eve"));
    for line in [format!("again {alone}"), format!("repeat {alone}"), format!("repeat {} --only purge", site.run_id("purge", due))] {
        site.client().fails(&format!("run {}", line.trim()), "`WHO` got the text `ann`");
    }
    assert_eq!(site.client().ok(start), alone, "a repeated request gets its first answer");
    site.ends("find", due, "done");
    assert_eq!(site.notes("purge"), ["ann", "ann"]);
}

#[test]
fn a_target_keeps_its_message_while_its_job_needs_a_value() {
    let site = Site::new("{name: page, parameters: {WHO: {required: true}}}");
    site.admin.send("PUT /targets/pager", json!({"kind": "job", "job": "page"}), 201);
    site.add("{name: load, notify: {to: [pager]}}");
    site.set("load", "fail");
    site.run_to("load", "failed");
    let target = eventually("it fails", || Some(site.admin.get("/targets/pager")).filter(|it| it.to_string().contains("`WHO` needs")));
    assert_eq!(target["waiting"], 1);
    assert!(site.history("page").is_empty());
}

#[test]
fn rules_and_their_order_survive_a_backup() {
    let mut site = Site::new(FLOW);
    site.restore();
    let expected = json!({"WHO": {"type": "text", "required": true, "pattern": "[a-z]+"}, "DAY": {"type": "date"}});
    assert_eq!(site.job("purge")["parameters"].to_string(), expected.to_string());
}

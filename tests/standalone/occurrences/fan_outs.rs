//! A fan-out is done only if all its parts are.

use serde_json::{Value, json};

use super::advice::{advised, paste_twice};
use super::cautions::plan_page;
use super::site::{NEVER, Site, assert_has, past_days};
use crate::server::eventually;

#[test]
fn after_the_roll_back_of_a_fan_out_all_advice_runs_all_its_parts() {
    let site = Site::new("{name: sum, fan_out: {shards: 2}, notify: {to: [ops]}}\n{name: undo, after: [{job: sum, on: failure}]}");
    site.set("sum.1", "fail");
    let due = site.run_to("sum", "failed");
    site.clear("sum.1", "fail");
    let run = site.run_id("sum", due);
    site.client().fails(&advised(&site.messages("ops", 1)[0]["data"]["text"], ""), "may have undone");
    let from_start = advised(&site.why("sum", due)["advice"], "--from sum");
    assert_has(site.client().ok(&format!("flow show {run} 2>&1")), &format!("repair sum --run {run}"));
    assert_has(plan_page(&site, &run), "Repair from <bdi>sum<");

    paste_twice(&site, &from_start);
    assert_eq!(["sum.0", "sum.1", "undo"].map(|command| site.started(command).len()), [2, 2, 1]);
}

#[test]
fn a_resumed_shard_waits_for_the_same_shard_of_a_newer_run() {
    let site = Site::new("{name: sum, overlap: skip, fan_out: {shards: 2}, parameters: {WHO: null}, notify: {to: [ops]}}");
    site.set("sum.1", "fail");
    let older = site.run_for("sum", "ann");
    site.ends("sum", older, "failed");
    site.clear("sum.1", "fail");
    site.set("sum.1", "hold-bob");
    site.run_for("sum", "bob");
    site.wait_starts("sum.1", 2);
    site.resume("sum", older);
    site.hears("ops", &["sum failure"]);
    assert_eq!(site.occurrence("sum", older)["result"], "open");

    site.clear("sum.1", "hold-bob");
    site.ends("sum", older, "done");
    assert_eq!([site.notes("sum.0"), site.notes("sum.1")], [["ann", "bob"], ["bob", "ann"]]);
    site.hears("ops", &["sum recovery"]);
}

#[test]
fn a_run_without_its_hung_shard_is_no_success_for_anybody() {
    let site = Site::new(
        "{name: sum, overlap: skip, fan_out: {shards: 2}, notify: {to: [ops]}}
         {name: recent, needs: [{job: sum, within_s: 3600}], wait_max_s: 0}
         {name: same-day, needs: [{job: sum}], wait_max_s: 0}",
    );
    site.set("sum.1", "fail");
    site.run_to("sum", "failed");
    site.set("sum.1", "hold");
    site.run("sum");
    eventually("the other shard ends", || (site.list("/runs?state=succeeded").len() == 2).then_some(()));
    let due = site.fire_to("sum", "incomplete overlap");
    assert_ne!(site.job("sum")["last_run"]["state"], "succeeded");
    site.run_to("recent", "missed needs");
    site.fire_to("same-day", "missed needs");
    site.hears("ops", &["sum failure"]);
    assert_eq!(site.metric("sum", "last_success_timestamp_seconds"), None);
    assert_eq!(site.backfills_for("sum", due), ["failed", "all"]);
}

#[test]
fn a_drain_excuses_a_part_before_its_turn_but_not_after_its_failure() {
    let site = Site::new(
        "{name: dump, fan_out: {each_worker: true}, notify: {to: [ops]}}
         {name: pack, after: [dump]}",
    );
    let _worker = site.start_worker();
    site.set("dump.1", "fail");
    let due = site.run_to("dump", "failed");
    site.admin.send("POST /workers/w1/drain", Value::Null, 204);
    site.resume("dump", due);
    site.ends("dump", due, "failed");
    assert_eq!(site.ask("repeat", "dump", due, json!({}), 409)["code"], "worker_drained");
    site.ask("resume", "dump", due, json!({"from": "dump"}), 202);
    site.ends("dump", due, "failed");
    assert_eq!(site.started("pack"), NEVER);
    site.hears("ops", &["dump failure"]);

    let next = site.run_to("dump", "done");
    assert_eq!([site.started("dump.1"), site.done("pack")], [[due], [next]]);
    site.hears("ops", &["dump recovery"]);

    let plan = site.ask_backfill("dump", &past_days(&site, "dump", 1), json!({"dry_run": true}), 200);
    assert_has(&plan["warnings"], "leaves out the drained workers of `dump`");
}

#[test]
fn a_fan_out_that_a_pause_has_cut_short_is_not_missing() {
    let site = Site::new("{name: a/sum, fan_out: {shards: 4, parallel_max: 1}, notify: {to: [ops]}}");
    site.set("a/sum.1", "hold");
    let due = site.fire("a/sum");
    site.wait_starts("a/sum.1", 1);
    site.pause("a");
    site.clear("a/sum.1", "hold");
    site.ends("a/sum", due, "incomplete paused");
    site.unpause("a");
    assert_eq!(site.backfills_for("a/sum", due), ["failed", "all"]);
    assert_eq!(site.why("a/sum", due)["backfill"], json!(null));

    site.resume("a/sum", due);
    site.ends("a/sum", due, "done");
    assert_eq!([0, 1, 2, 3].map(|part| site.started(&format!("a/sum.{part}"))), [[due]; 4]);
    site.hears("ops", &[]);
}

#[test]
fn a_resume_gives_no_part_another_value_than_the_step_after_it() {
    let site = Site::new(
        "{name: list}
         {name: sum, after: [list], fan_out: {shards: 2}, parameters: {WHO: null}}
         {name: send, after: [sum], parameters: {WHO: null}}",
    );
    site.set_values("list", "WHO=old");
    site.set("sum.1", "fail");
    let due = site.run_to("list", "failed");
    site.clear("sum.1", "fail");
    site.set_values("list", "WHO=new");
    site.ask("repeat", "list", due, json!({"only": "list"}), 202);
    site.ends("list", due, "failed");
    assert_eq!(site.ask("resume", "list", due, json!({}), 409)["code"], "values_changed");
    assert_has(&site.why("list", due)["advice"], "written other values since some parts");
    site.ask("resume", "list", due, json!({"from": "sum"}), 202);
    site.ends("list", due, "done");
    assert_eq!(["sum.0", "sum.1", "send"].map(|command| site.notes(command).join(" ")), ["old new", "new", "new"]);
}

#[test]
fn a_fan_out_fails_if_its_repair_brings_other_values_than_its_parts_have_had() {
    let site = Site::new(
        "{name: list}
         {name: sum, after: [list], fan_out: {shards: 2}, parameters: {WHO: null}}
         {name: send, after: [sum], parameters: {WHO: null}}",
    );
    let mark = json!({"reason": "by hand", "values": {"WHO": "new"}});
    for (verb, body) in [("resume", json!({})), ("repeat", json!({"rest": true})), ("mark-done", mark)] {
        let sent = site.notes("send").len();
        site.set_values("list", "WHO=old");
        site.set("sum.1", "fail");
        let due = site.run_to("list", "failed");
        site.clear("sum.1", "fail");
        site.set("list", "fail");
        site.ask("repeat", "list", due, json!({"only": "list"}), 202);
        site.ends("list", due, "failed");

        site.clear("list", "fail");
        site.set_values("list", "WHO=new");
        site.ask(verb, "list", due, body, 202);
        site.ends("list", due, "failed");
        assert_has(&site.admin.get(&format!("/runs/{}", site.run_id("sum", due)))["error"], "`WHO` has got another value");
        assert_eq!(site.notes("send").len(), sent, "{verb}");

        site.ask("resume", "list", due, json!({"from": "sum"}), 202);
        site.ends("list", due, "done");
        assert_eq!(["sum.0", "sum.1", "send"].map(|command| site.notes(command).pop().unwrap()), ["new"; 3], "{verb}");
    }
}

#[test]
fn a_default_counts_among_the_values_that_parts_have_had() {
    let site = Site::new(
        "{name: list}
         {name: sum, after: [list], fan_out: {shards: 2}, parameters: {WHO: all}}
         {name: send, after: [sum], parameters: {WHO: all}}",
    );
    for (before, after, expected) in [("", "WHO=ann", "ann"), ("WHO=ann", "", "all")] {
        site.set_values("list", before);
        site.set("sum.1", "fail");
        let due = site.run_to("list", "failed");
        site.clear("sum.1", "fail");
        site.set_values("list", after);
        site.ask("repeat", "list", due, json!({"only": "list"}), 202);
        site.ends("list", due, "failed");
        site.resume("list", due);
        site.ends("list", due, "failed");

        site.ask("resume", "list", due, json!({"from": "sum"}), 202);
        site.ends("list", due, "done");
        assert_eq!(["sum.0", "sum.1", "send"].map(|command| site.notes(command).pop().unwrap()), [expected; 3]);
    }

    // A value that equals the default is no change.
    site.set("sum.1", "fail");
    let due = site.run_to("list", "failed");
    site.clear("sum.1", "fail");
    site.set_values("list", "WHO=all");
    site.ask("repeat", "list", due, json!({"only": "list"}), 202);
    site.ends("list", due, "failed");
    site.resume("list", due);
    site.ends("list", due, "done");
}

#[test]
fn a_backfill_does_not_leave_out_the_drained_worker_of_a_failed_part() {
    let site = Site::new("{name: list}\n{name: dump, after: [list], fan_out: {each_worker: true}}");
    let _worker = site.start_worker();
    let days = past_days(&site, "list", 1);
    site.set("dump.1", "fail");
    site.backfill("list", &days[..1], "missing");
    site.ends("list", days[0], "failed");
    site.admin.send("POST /workers/w1/drain", Value::Null, 204);
    for only in ["failed", "all"] {
        assert_eq!(site.ask_backfill("list", &days, json!({"only": only}), 409)["code"], "worker_drained");
    }
    assert_eq!(site.backfill("list", &days, "missing"), "succeeded");
    site.ends("list", days[0], "failed");
}

#[test]
fn each_repair_of_a_fan_out_names_the_parts_that_it_may_do_twice() {
    let mut site = Site::new("{name: pay, fan_out: {shards: 2}}\n{name: book, after: [pay]}");
    site.set("pay.1", "hold");
    let due = site.run("pay");
    site.wait_starts("pay.1", 1);
    let flow = format!("/runs/{}/flow", site.run_id("pay", due));
    eventually("the first part is done", || (site.admin.get(&flow)["steps"][0]["parts"][0]["state"] == "succeeded").then_some(()));
    site.server.kill();
    site.server.wait_exit();
    site.start_again();
    site.ends("pay", due, "failed");

    let run = site.run_id("pay", due);
    let warning = "`pay` was lost with";
    assert_has(&site.why("pay", due)["advice"], "`pay` was lost with");
    site.client().fails(&format!("repair pay --run {run}"), warning);
    assert_has(plan_page(&site, &run), "may still run");
    site.client().fails(&format!("run repeat {run} --rest"), "add --unknown");
    site.clear("pay.1", "hold");
    site.set("pay.1", "fail");
    assert_has(site.client().ok(&format!("run resume {run} 2>&1")), warning);
    site.wait_starts("pay.1", 2);
    site.ends("pay", due, "failed");

    site.restore();
    assert_has(&site.why("pay", due)["advice"], "may be done already");
    assert_has(site.client().ok(&format!("run repeat {run} --unknown 2>&1")), "also runs its parts that have succeeded");
}

#[test]
fn the_rest_of_a_fan_out_runs_when_its_flow_can_no_longer_be_resumed() {
    let mut site = Site::new("{name: pay, fan_out: {shards: 3}}\n{name: tidy, after: [{job: pay, on: flow_end}]}");
    site.set("pay.1", "fail");
    let due = site.run_to("pay", "failed");
    site.clear("pay.1", "fail");

    site.restore();
    paste_twice(&site, &advised(&site.why("pay", due)["advice"], "--force"));
    assert_eq!(["pay.0", "pay.1", "pay.2", "tidy"].map(|command| site.done(command).len()), [1, 1, 1, 2]);
}

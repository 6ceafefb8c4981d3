//! Undone work of a single job is told, and only a success ends its alarm.

use serde_json::json;

use super::site::{Site, assert_has, not_done, past_days, subject};
use crate::inbox::Manner;
use crate::server::eventually;

/// A scheduled run of `a/sync` has failed, and its retry waits.
fn in_backoff() -> (Site, i64) {
    let site = Site::new("{name: a/sync, overlap: replace, retry: {max_attempts: 5, backoff_s: 600}, notify: {to: [ops]}}");
    site.set("a/sync", "fail");
    let due = site.fire("a/sync");
    eventually("the retry waits", || site.list("/runs?trigger=retry").pop());
    assert_eq!(site.occurrence("a/sync", due)["result"], "open");
    site.hears("ops", &[]);
    (site, due)
}

#[track_caller]
fn assert_told(site: &Site, due: i64) {
    assert_eq!(site.hears("ops", &["a/sync failure"])["runs"][0]["exit_code"], 1);
    site.ends("a/sync", due, "failed failed");
    site.has_metric("a/sync", "failures", 1);
}

#[test]
fn a_failure_is_told_if_the_next_fire_replaces_its_retry() {
    let (site, due) = in_backoff();
    site.fire("a/sync");
    assert_told(&site, due);
}

#[test]
fn a_failure_is_told_if_a_pause_drops_its_retry() {
    let (site, due) = in_backoff();
    site.pause("a");
    assert_told(&site, due);
}

#[test]
fn a_failure_is_told_if_its_retry_gets_no_lock() {
    let site = Site::new(
        "{lock: db}
         {name: holder, locks: [db]}
         {name: a/sync, locks: [db], wait_max_s: 1, retry: {max_attempts: 2, backoff_s: 0}, notify: {to: [ops], on: [failure, recovery]}}",
    );
    site.set("holder", "hold");
    site.set("a/sync", "hold");
    site.set("a/sync", "fail");
    let due = site.run("a/sync");
    site.wait_starts("a/sync", 1);
    site.run("holder");
    site.waits_for("holder", "db");
    site.clear("a/sync", "hold");
    assert_told(&site, due);
    assert_eq!(site.started("a/sync"), [due]);
}

#[test]
fn after_failures_counts_neither_attempts_nor_repeats() {
    let site = Site::new("{name: sync, retry: {max_attempts: 2, backoff_s: 0}, notify: {to: [ops], after_failures: 2}}");
    site.set("sync", "fail");
    let due = site.run_to("sync", "failed");
    site.repeat("sync", due);
    site.ends("sync", due, "failed");
    assert_eq!(site.started("sync"), [due; 4]);
    site.hears("ops", &[]);
    site.run_to("sync", "failed");
    site.hears("ops", &["sync failure"]);
    site.has_metric("sync", "failures", 2);
}

#[test]
fn a_recovery_names_the_times_that_are_still_not_done() {
    let site = Site::new("{name: sync, notify: {to: [ops]}}");
    site.set("sync", "fail");
    let [first, second, third] = [(); 3].map(|()| site.fire_to("sync", "failed"));
    site.clear("sync", "fail");
    site.repeat("sync", second);
    site.ends("sync", second, "done");
    site.hears("ops", &["sync failure"]);
    site.fire_to("sync", "done");
    let recovery = site.hears("ops", &["sync recovery"]);
    assert_eq!(not_done(&recovery), [first, third]);
    assert_has(&recovery["text"], "Still not done");
}

#[test]
fn a_failure_after_a_newer_success_is_told_once_and_opens_no_alarm() {
    let site = Site::new("{name: sync, parameters: {WHO: null}, notify: {to: [ops]}}");
    site.set("sync", "hold-ann");
    let older = site.run_for("sync", "ann");
    site.wait_starts("sync", 1);
    site.run_to("sync", "done");
    site.set("sync", "fail");
    site.clear("sync", "hold-ann");
    site.ends("sync", older, "failed");
    site.hears("ops", &["sync failure"]);
    site.has_metric("sync", "failures", 0);
    site.clear("sync", "fail");
    site.run_to("sync", "done");
    site.hears("ops", &[]);
}

#[test]
fn reminders_repeat_an_alarm_until_it_ends() {
    let site = Site::new(
        "{name: sync, notify: {to: [ops], remind_after_s: 1}}
         {name: other, notify: {to: [team], remind_after_s: 1}}",
    );
    site.set("sync", "fail");
    site.run_to("sync", "failed");
    let messages = site.messages("ops", 3);
    assert!(messages.iter().all(|it| subject(it) == "sync failure"), "{messages:?}");
    assert_has(&messages[2]["data"]["text"], "reminder");
    site.clear("sync", "fail");
    site.run_to("sync", "done");
    assert_eq!(subject(site.messages("ops", 1).last().unwrap()), "sync recovery");

    // The reminder of a later alarm shows that another one would have come by now.
    site.set("other", "fail");
    site.run("other");
    site.messages("team", 2);
    site.hears("ops", &[]);
}

#[test]
fn a_backfill_reports_its_failures_once_and_opens_no_alarm() {
    let site = Site::new("{name: sync, notify: {to: [ops]}}");
    let days = past_days(&site, "sync", 1);
    site.set("sync", "fail");
    assert_eq!(site.backfill("sync", &days, "missing"), "failed");
    assert_eq!(not_done(&site.hears("ops", &["sync failure"])), days);
    site.has_metric("sync", "failures", 0);
    site.clear("sync", "fail");
    site.backfill("sync", &days, "failed");
    assert_eq!(site.done("sync"), days);
    site.run_to("sync", "done");
    site.hears("ops", &[]);
}

#[test]
fn a_backfill_also_reports_its_failures_from_before_an_upgrade() {
    let mut site = Site::with_variables("{name: sync, notify: {to: [ops]}}", &[("CHRONO_FLOW_LEVEL_MAX", "6")]);
    let days = past_days(&site, "sync", 1);
    ["fail", "hold"].into_iter().for_each(|switch| site.set("sync", switch));
    let backfill = site.start_backfill("sync", &days, "missing");
    site.wait_starts("sync", 1);
    site.admin.send(&format!("POST {backfill}/pause"), json!({}), 200);
    site.clear("sync", "hold");
    eventually("the first day has failed", || (site.admin.get(&backfill)["failed"] == 1).then_some(()));
    site.clear("sync", "fail");
    site.server.stop();
    site.start_again();
    eventually("the level has risen", || (site.admin.get("/cluster")["level"] != 6).then_some(()));
    site.admin.send(&format!("POST {backfill}/resume"), json!({}), 200);
    assert_has(site.hears("ops", &["sync failure"]), "left 1 time undone");
}

#[test]
fn a_backfill_ends_an_alarm_only_with_the_newest_failed_time() {
    let site = Site::new("{name: sync, notify: {to: [ops]}}");
    site.set("sync", "fail");
    let [older, newer] = [(); 2].map(|()| site.fire_to("sync", "failed"));
    site.clear("sync", "fail");
    site.backfill("sync", &[older], "failed");
    site.hears("ops", &["sync failure"]);
    site.has_metric("sync", "failures", 1);
    site.backfill("sync", &[older, newer], "failed");
    assert!(not_done(&site.hears("ops", &["sync recovery"])).is_empty());
    assert_eq!(site.done("sync"), [older, newer]);
}

#[test]
fn a_check_gets_no_success_for_a_part_of_the_work() {
    let site = Site::new(
        "{name: sum, overlap: skip, fan_out: {shards: 2}}
         {name: root}
         {name: step, after: [root], is_enabled: false}",
    );
    let check = site.target("check", "healthchecks");
    for job in ["sum", "root"] {
        site.patch(job, json!({"notify": {"to": ["check"]}}));
    }
    site.set("sum.1", "hold");
    site.run("sum");
    eventually("the other shard ends", || site.list("/runs?state=succeeded").pop());
    site.run_to("sum", "incomplete overlap");
    site.run_to("root", "incomplete paused");
    site.ends("root", site.run_with("root", json!({})), "done");
    site.wait_delivered("check");
    assert!(check.taken().is_empty(), "{:?}", check.taken());

    site.patch("step", json!({"is_enabled": true}));
    site.run_to("root", "done");
    assert!(check.url().ends_with(&eventually("a ping arrives", || check.taken().pop()).path));
}

#[test]
fn a_message_that_arrives_after_the_repair_advises_no_second_one() {
    let site = Site::new("{name: bill}");
    let inbox = site.target("slow", "webhook");
    inbox.set(Manner::Answers(503));
    site.add("{name: pay, after: [bill], parameters: {WHO: नमस्ते}, notify: {to: [slow]}}");
    site.set("pay", "fail");
    let due = site.run_to("bill", "failed");
    site.clear("pay", "fail");
    site.resume("bill", due);
    site.ends("bill", due, "done");
    inbox.set(Manner::Answers(200));
    let text = eventually("the message arrives", || inbox.taken().first().map(|letter| letter.json()["data"]["text"].take()));
    assert_has(&text, "नमस्ते");
    assert_has(&text, "It has been repaired since.");
    assert!(!text.to_string().contains("chrono-flow run"), "{text}");
}

#[test]
fn a_resume_that_fails_after_the_root_was_deleted_opens_an_alarm() {
    let site = Site::new(
        "{name: bill}
         {name: check, after: [bill]}
         {name: pay, after: [check], notify: {to: [ops], on: [failure, recovery]}}",
    );
    site.set("check", "fail");
    let due = site.fire_to("bill", "failed");
    site.delete("bill");
    site.clear("check", "fail");
    site.set("pay", "fail");
    site.resume("check", due);
    site.hears("ops", &["pay failure"]);
    site.has_metric("pay", "failures", 1);
}

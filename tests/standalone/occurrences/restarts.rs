//! A restart or a restore ends no alarm, and guesses no result.

use serde_json::json;

use super::advice::advised;
use super::site::{FLAGS, NEVER, Site, assert_has, past_days, subject};
use crate::api::instant;
use crate::caller::Caller;
use crate::server::{eventually, now_ms, wait_until_ms};
use chrono_flow_test_support::inbox::Manner;

#[test]
fn a_restart_changes_no_metric_and_repeats_no_message() {
    let mut site = Site::new(
        "{name: sync, notify: {to: [ops]}}
         {name: far, worker_selector: {zone: moon}, start_deadline_s: 1, catch_up: none, notify: {to: [ops]}}",
    );
    site.run_to("sync", "done");
    site.set("sync", "fail");
    for _ in 0..3 {
        site.run_to("sync", "failed");
    }
    site.fire_to("far", "missed");
    site.hears("ops", &["far missed", "sync failure"]);
    let last_success = |site: &Site| {
        site.has_metric("sync", "failures", 3);
        site.has_metric("far", "overdue", 1);
        eventually("the last success is known", || site.metric("sync", "last_success_timestamp_seconds"))
    };
    let before = last_success(&site);
    site.server.stop();
    site.start_again();
    assert_eq!(last_success(&site), before);

    site.run_to("sync", "failed");
    site.has_metric("sync", "failures", 4);
    site.clear("sync", "fail");
    site.run_to("sync", "done");
    site.hears("ops", &["sync recovery"]);
}

#[test]
fn a_failing_job_keeps_its_metric_behind_many_older_jobs() {
    let mut site = Site::new("");
    for batch in 0..3 {
        let jobs = Vec::from_iter((0..400).map(|number| json!({"name": format!("old-{batch}-{number}"), "command": "true"})));
        site.admin.send("POST /jobs/batch", json!({"jobs": jobs}), 200);
    }
    site.add("{name: sync}");
    site.set("sync", "fail");
    site.run_to("sync", "failed");
    site.server.stop();
    site.start_again();
    site.has_metric("sync", "failures", 1);
}

#[test]
fn a_pause_that_has_ended_costs_a_lost_run_no_retry() {
    let mut site = Site::new("{name: sync, retry: {max_attempts: 2, backoff_s: 0}}");
    site.set("sync", "hold");
    let due = site.fire("sync");
    site.wait_starts("sync", 1);
    site.patch("sync", json!({"is_enabled": false}));
    site.patch("sync", json!({"is_enabled": true}));
    site.server.kill();
    site.server.wait_exit();
    site.clear("sync", "hold");
    site.start_again();
    site.ends("sync", due, "done");
    assert_eq!(site.started("sync"), [due; 2]);
}

#[test]
fn a_restored_server_keeps_its_alarms_and_repeats_no_step_without_its_values() {
    let mut site = Site::new(
        "{name: bill, notify: {to: [ops]}}
         {name: pay, after: [bill]}
         {name: mail, after: [pay], parameters: {WHO: null}}",
    );
    site.set_values("bill", "WHO=ann\n");
    site.set("pay", "fail");
    let [_, due] = [(); 2].map(|()| site.run_to("bill", "failed"));
    site.hears("ops", &["bill failure"]);
    site.restore();
    site.has_metric("bill", "failures", 2);
    site.clear("pay", "fail");
    assert_has(site.ask("repeat", "bill", due, json!({"from": "pay"}), 409), "WHO");
    site.repeat("bill", due);
    site.hears("ops", &["bill recovery"]);
    assert_eq!(site.notes("mail"), ["ann"]);
}

#[test]
fn no_backfill_guesses_about_a_flow_that_was_open_in_the_backup() {
    let mut site = Site::new("{name: bill}\n{name: pay, after: [bill]}\n{name: mail, after: [pay]}");
    site.set("pay", "hold");
    let due = site.fire("bill");
    site.wait_starts("pay", 1);
    site.restore();
    assert_eq!(site.ask_backfill("bill", &[due], json!({"only": "failed"}), 409)["code"], "history_unknown");
    assert_eq!(site.ask_backfill("bill", &[due], json!({"only": "missing"}), 201)["total"], 0);
    site.ends("bill", due, "unknown");
    assert_eq!(site.done("pay"), NEVER);
}

#[test]
fn reminders_go_on_after_a_restore() {
    let mut site = Site::new("{name: bill, notify: {to: [ops]}}");
    site.set("bill", "fail");
    site.run_to("bill", "failed");
    site.hears("ops", &["bill failure"]);
    site.restore();
    site.patch("bill", json!({"notify": {"remind_after_s": 1}}));
    let text = &site.messages("ops", 1)[0]["data"]["text"];
    ["This is a reminder", "is from a backup"].into_iter().for_each(|part| assert_has(text, part));
}

#[test]
fn no_repair_doubles_in_silence_what_the_original_may_have_repaired() {
    let mut site = Site::new("{name: bill}\n{name: pay, after: [bill]}\n{name: sync}");
    ["bill", "sync"].into_iter().for_each(|job| site.set(job, "fail"));
    site.admin.send(&format!("PUT {}/timers/a", site.path("sync")), json!({"at": instant(now_ms())}), 201);
    let due = site.fire_to("bill", "failed");
    eventually("the timer has failed", || site.history("sync").pop().filter(|it| it["result"] == "failed"));
    site.restore();

    assert_eq!(site.occurrence("bill", due)["may_be_repaired"], true);
    assert_has(&site.why("bill", due)["answer"], "is from a backup");
    assert_has(site.client().ok("job history bill"), "is from a backup");
    assert_has(&site.ask_backfill("bill", &[due], json!({"only": "failed", "dry_run": true}), 200)["warnings"], "would run twice");
    assert_has(site.ask("mark-done", "bill", due, json!({"reason": "the original has repaired it"}), 409), "may have run already");
    site.has_metric("sync", "failures", 1);
    for command in ["run repeat bill", "timer repeat sync"] {
        let refused = site.client().command("", command).output().unwrap();
        assert!(!refused.status.success());
        assert_has(String::from_utf8_lossy(&[refused.stdout, refused.stderr].concat()), "--unknown");
    }
    assert_eq!(["bill", "pay", "sync"].map(|job| site.started(job).len()), [1, 0, 1]);

    site.client().ok(&advised(&site.why("bill", due)["advice"], "--force"));
    site.wait_starts("bill", 2);
}

#[test]
fn each_branch_stays_in_doubt_until_it_has_run_after_the_restore() {
    let mut site = Site::new("{name: bill}\n{name: pay, after: [bill]}\n{name: mail, after: [bill]}\n{name: log, after: [bill]}");
    ["pay", "mail"].into_iter().for_each(|job| site.set(job, "fail"));
    let due = site.fire_to("bill", "failed");
    site.restore();
    // The time of a backup can be ahead by the look-ahead.
    wait_until_ms(now_ms() + 2_000);
    site.client().fails("run repeat log", "--unknown");
    for (step, expected) in [("pay", [true, false, true]), ("mail", [false; 3])] {
        site.client().ok(&format!("run repeat bill --only {step} --unknown"));
        site.wait_starts(step, 2);
        assert_eq!(["bill", "pay", "mail"].map(|job| site.ends(job, due, "failed")["may_be_repaired"] == true), expected);
    }
}

#[test]
fn a_backfill_that_a_restore_ends_is_a_trouble_until_it_is_replaced() {
    let mut site = Site::new("{name: bill}");
    let days = past_days(&site, "bill", 6);
    site.set("bill", "hold");
    site.start_backfill("bill", &days, "missing");
    site.wait_starts("bill", 1);
    let trouble =
        |site: &Site| site.admin.get("/cluster")["troubles"].as_array()?.iter().find(|it| it["code"] == "backfill_dropped").cloned();
    site.restore();
    site.restore();
    site.clear("bill", "hold");

    let dropped = trouble(&site).expect("a second restore keeps it");
    let (_, advice) = dropped["action"].as_str().unwrap().split_once("chrono-flow ").unwrap();
    site.client().ok(&format!("{advice} --yes --wait"));
    assert_eq!((site.started("bill"), trouble(&site)), (days.to_vec(), None));
}

#[test]
fn a_failure_whose_message_waits_at_the_backup_is_told_by_the_restored_server() {
    let mut site = Site::new("{name: told, notify: {to: [ops]}}");
    let away = site.target("away", "webhook");
    away.set(Manner::Answers(503));
    site.add("{name: untold, notify: {to: [away]}}");
    for job in ["told", "untold"] {
        site.set(job, "fail");
    }
    site.run_to("told", "failed");
    site.hears("ops", &["told failure"]);
    site.run_to("untold", "failed");
    eventually("the message is refused", || away.letters().pop());
    site.restore_now();
    away.set(Manner::Answers(200));
    assert_eq!(subject(&eventually("the message comes", || away.taken().pop()).json()), "untold failure");
    site.clear("told", "fail");
    site.run_to("told", "done");
    site.hears("ops", &["told recovery"]);
}

#[test]
fn a_restore_names_the_pauses_that_it_brings_back() {
    let site = Site::new("{name: shop/bill}\n{name: open/sync}\n{name: mail, is_enabled: false}");
    ["shop", "open"].into_iter().for_each(|folder| site.pause(folder));
    site.unpause("open");
    site.client().ok("worker drain standalone");
    site.client().ok("backup file");
    assert_has(site.client().ok("restore file --dry-run 2>&1"), "since the backup: job `mail`, worker `standalone`, folder `shop`\n");
}

#[test]
fn a_time_that_a_pause_has_skipped_before_the_backup_may_be_repaired_too() {
    let mut site = Site::new("{name: shop/bill}");
    site.pause("shop");
    let due = site.fire_to("shop/bill", "excused");
    site.unpause("shop");
    site.restore();
    site.client().fails(&format!("run repeat {}", site.run_id("shop/bill", due)), "--unknown");

    let click = format!("do=backfill&job={}&from={}&until={}&only=missing", site.job("shop/bill")["id"], instant(due), instant(due + 1));
    let origin = format!("http://{}", site.server.address());
    let headers = [("Content-Type", "application/x-www-form-urlencoded"), ("Origin", &origin)];
    for (form, backfills) in [(click.clone(), 0), (click + "&sure=yes", 1)] {
        assert!(site.admin.0.form("/ui/do", &headers, &form).status < 400);
        assert_eq!(site.list("/backfills").len(), backfills);
    }
}

#[test]
fn no_repeat_starts_beside_a_step_that_has_outlived_its_flow() {
    let mut site = Site::new("{name: bill}\n{name: pay, after: [bill]}");
    let start_keeping_runs = |site: &mut Site| {
        site.server = site.place.start_with(&[FLAGS, &["--keep-runs-s", "60"]].concat(), &[]);
        site.admin = Caller::admin(&site.server);
    };
    site.server.stop();
    start_keeping_runs(&mut site);
    site.set("pay", "hold");
    let due = site.fire("bill");
    site.wait_starts("pay", 1);
    site.client().ok("backup file");
    site.server.kill();
    std::fs::remove_dir_all(site.place.path("data/raft")).unwrap();
    start_keeping_runs(&mut site);

    eventually("the step is back", || site.list("/runs?state=running").pop());
    assert_eq!(site.ask("repeat", "bill", due, json!({}), 409)["code"], "occurrence_open");
    site.clear("pay", "hold");
    site.ends("pay", due, "done");
    site.repeat("bill", due);
}

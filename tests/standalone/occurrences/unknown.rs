//! A restore or a lost ledger leaves work unknown. That is never green, and its targets hear of it.

use serde_json::json;

use super::advice::{advised, paste_twice};
use super::site::{DAY_MS, NEVER, Site, assert_has, schedule_for, subject};
use crate::api::instant;
use crate::backups::database;
use crate::server::{eventually, now_ms, wait_until_ms};

const WEEK: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const FLOW: &str = "{name: bill, notify: {to: [ops]}}
                    {name: pay, after: [bill]}
                    {name: mail, after: [pay], notify: {to: [ops, team]}}
                    {name: other, notify: {to: [ops]}}
                    {name: later, after: [other]}";

#[track_caller]
fn assert_listed_as_unknown(site: &Site, job: &str) {
    let list = site.client().ok("job list");
    assert_has(list.lines().find(|line| line.split_whitespace().take(2).any(|word| word == job)).unwrap(), "unknown");
}

#[test]
fn a_lost_flow_is_told_until_it_is_repeated() {
    for lose in [Site::restore, Site::lose_ledger] {
        let mut site = Site::new(FLOW);
        site.run_to("other", "done");
        let before = site.fire_to("bill", "done");
        site.set("pay", "hold");
        let due = site.fire("bill");
        site.wait_starts("pay", 2);
        lose(&mut site);
        site.clear("pay", "hold");

        let told = site.hears("ops", &["bill missed"]);
        assert_eq!(told["title"], "bill may not be done");
        site.client().fails(&advised(&told["text"], ""), "may be done already");
        assert_eq!(told["runs"][0]["exit_code"], 0);
        site.hears("team", &["mail missed"]);
        for job in ["bill", "mail"] {
            site.ends(job, due, "unknown no_record");
            assert_listed_as_unknown(&site, job);
        }
        assert_has(site.why("bill", due), "unknown");
        assert_eq!(site.history("pay").len(), 2, "the step that was running has one occurrence for that time");
        site.has_metric("bill", "overdue", 1);
        assert_eq!(site.done("mail"), [before]);

        assert_eq!(site.ask("mark-done", "bill", due, json!({"reason": "seen"}), 409)["code"], "history_unknown");
        site.repeat("bill", due);
        site.hears("ops", &["bill recovery"]);
        site.hears("team", &["mail recovery"]);
        assert_eq!(site.done("mail"), [before, due]);
    }
}

#[test]
fn a_lost_flow_is_told_once_if_a_later_one_is_done() {
    let mut site = Site::new(FLOW);
    site.patch("bill", json!({"parameters": {"WHO": "nobody"}}));
    site.patch("pay", json!({"parameters": {"WHO": "nobody"}}));
    site.set("pay", "hold-ann");
    let due = site.run_for("bill", "ann");
    site.wait_starts("pay", 1);
    site.ends("bill", site.run_for("bill", "bob"), "done");
    site.restore();
    assert_has(&site.hears("ops", &["bill missed"])["text"], "no recovery will follow");
    site.ends("bill", due, "unknown");
    site.has_metric("bill", "overdue", 0);

    site.set("other", "hold");
    site.run("other");
    site.wait_starts("other", 1);
    site.restore();
    site.hears("ops", &["other missed"]);
}

#[test]
fn scheduled_fan_outs_that_were_running_at_the_backup_are_unknown() {
    // The order of ids differs from job to job.
    let jobs = Vec::from_iter((0..6).map(|number| format!("a/sum{number}")));
    let mut site = Site::new(&Vec::from_iter(jobs.iter().map(|job| format!("{{name: {job}, fan_out: {{shards: 2}}}}"))).join("\n"));
    let due = (now_ms() / 1_000 + 4) * 1_000;
    for job in &jobs {
        site.set(&format!("{job}.0"), "hold");
        site.patch(job, json!({"schedule": schedule_for(due)}));
    }
    jobs.iter().for_each(|job| site.wait_starts(&format!("{job}.0"), 1));
    site.restore();
    for job in &jobs {
        site.ends(job, due, "unknown");
        site.has_metric(job, "overdue", 1);
    }
}

#[test]
fn a_fan_out_of_which_a_lost_ledger_leaves_only_a_part_is_told() {
    let mut site = Site::new("{name: sum, fan_out: {shards: 2, parallel_max: 1}, notify: {to: [ops]}}");
    site.set("sum.0", "hold");
    let due = site.fire("sum");
    site.wait_starts("sum.0", 1);
    site.lose_ledger();
    site.clear("sum.0", "hold");
    site.hears("ops", &["sum failure"]);
    site.ends("sum", due, "failed lost");
    site.client().ok("run repeat sum --wait");
    site.hears("ops", &["sum recovery"]);
    assert_eq!([site.done("sum.0"), site.done("sum.1")], [[due]; 2]);
}

#[test]
fn why_gives_the_result_of_a_step_whose_run_was_lost_with_the_ledger() {
    let mut site = Site::new("{name: load}\n{name: sum, after: [load], fan_out: {shards: 2}}\n{name: mail, after: [sum]}");
    site.set("sum.1", "hold");
    let due = site.fire("load");
    site.wait_starts("sum.1", 1);
    site.lose_ledger();
    for (step, result) in [("sum", "failed"), ("mail", "unknown")] {
        site.ends(step, due, result);
        assert_has(site.why(step, due), &format!("The history lacks its run. The result for this time is `{result}`"));
    }
}

#[test]
fn each_kind_of_work_that_was_running_at_the_backup_is_told() {
    let mut site = Site::new(
        "{name: a/plain, notify: {to: [ops]}}
         {name: b/root, notify: {to: [ops]}}
         {name: b/step, after: [b/root]}
         {name: c/sum, fan_out: {shards: 2, parallel_max: 1}, notify: {to: [ops]}}",
    );
    let work = [("a/plain", "a/plain"), ("b/root", "b/root"), ("c/sum", "c/sum.0")].map(|(job, command)| {
        site.run_to(job, "done");
        site.set(command, "hold");
        let due = site.run(job);
        site.wait_starts(command, 2);
        (job, due)
    });
    site.restore();
    let mut messages = site.messages("ops", 3);
    messages.sort_by_key(subject);
    assert_eq!(Vec::from_iter(messages.iter().map(subject)), ["a/plain missed", "b/root missed", "c/sum missed"]);
    for (job, due) in work {
        site.ends(job, due, "unknown");
        assert_listed_as_unknown(&site, job);
    }

    // Nobody knows whether the root ran with its flow.
    let (root, due) = work[1];
    site.clear(root, "hold");
    assert_eq!(site.ask("repeat", root, due, json!({}), 409)["code"], "history_unknown");
    let command = advised(&messages[1]["data"]["text"], "");
    site.client().fails(&command, "may be done already");
    paste_twice(&site, &format!("{command} --force"));
    site.ends("b/step", due, "done");
}

#[test]
fn a_failure_is_told_if_its_retry_is_lost_with_the_ledger() {
    let mut site = Site::new(
        "{name: a/sync, retry: {max_attempts: 2, backoff_s: 600}, notify: {to: [ops]}}
         {name: b/bill, notify: {to: [ops]}}
         {name: b/pay, after: [b/bill], retry: {max_attempts: 2, backoff_s: 600}}",
    );
    for (root, failing) in [("a/sync", "a/sync"), ("b/bill", "b/pay")] {
        site.set(failing, "fail");
        site.run(root);
        eventually("it has failed", || site.list(&format!("{}/runs?state=failed", site.path(failing))).pop());
    }
    site.lose_ledger();
    site.hears("ops", &["a/sync failure", "b/bill failure"]);
}

#[test]
fn a_failure_is_told_if_its_message_is_lost_with_the_ledger() {
    let mut site = Site::new(
        "{name: a/sync, notify: {to: [ops]}}
         {name: b/bill, notify: {to: [ops]}}
         {name: b/pay, after: [b/bill]}
         {name: b/mail, after: [b/pay], notify: {to: [ops]}}
         {name: c/mended, notify: {to: [ops]}}
         {name: d/patient, notify: {to: [ops], after_failures: 2}}",
    );
    site.answer("ops", 503);
    for (root, failing) in [("a/sync", "a/sync"), ("b/bill", "b/pay"), ("c/mended", "c/mended"), ("d/patient", "d/patient")] {
        site.set(failing, "fail");
        site.run_to(root, "failed");
    }
    site.clear("c/mended", "fail");
    site.run_to("c/mended", "done");
    site.lose_ledger();
    site.answer("ops", 200);
    site.hears("ops", &["a/sync failure", "b/bill failure"]);
    site.has_metric("a/sync", "failures", 1);

    site.run_to("a/sync", "failed");
    site.clear("a/sync", "fail");
    site.run_to("a/sync", "done");
    site.hears("ops", &["a/sync recovery"]);
}

#[test]
fn each_new_ledger_has_job_ids_of_its_own() {
    let mut site = Site::new("{name: first}");
    // The second ledger could have given its first id to a job that was never recorded.
    for _ in 0..2 {
        site.lose_ledger();
    }
    site.add("{name: third}");
    assert!(site.job("third")["id"].as_i64() >= Some(2_000_000), "{}", site.job("third"));
}

#[test]
fn a_time_between_the_backup_and_the_resume_is_told() {
    let mut site = Site::new("{name: bill, notify: {to: [ops]}}\n{name: pay, after: [bill]}\n{name: off/sync, notify: {to: [ops]}}");
    site.pause("off");
    site.patch("off/sync", json!({"schedule": "* * * * * *"}));
    // Jobs fire again 5 seconds after the resume.
    let due = (now_ms() / 1_000 + 4) * 1_000;
    site.patch("bill", json!({"schedule": schedule_for(due)}));
    site.restore();
    wait_until_ms(due + 1);
    assert_eq!(site.hears("ops", &["bill missed"])["title"], "bill may not be done");
    site.ends("bill", due, "unknown restored");
    assert_listed_as_unknown(&site, "bill");
    assert_eq!(site.started("bill"), NEVER);

    site.ask("mark-done", "bill", due, json!({"reason": "the original has run it"}), 409);
    assert_eq!(site.started("pay"), NEVER, "the original may have run that step, too");
    site.repeat("bill", due);
    site.hears("ops", &["bill recovery"]);
}

#[test]
fn the_fires_between_a_lost_ledger_and_the_new_one_are_told() {
    let mut site = Site::new(
        "{name: a/bill, notify: {to: [ops]}}
         {name: a/pay, after: [a/bill], notify: {to: [team]}}
         {name: b/sync, notify: {to: [ops]}}
         {name: c/quiet, notify: {to: [ops]}}
         {name: never}
         {name: d/report, needs: [{job: never}], notify: {to: [ops]}}
         {name: off/sync, notify: {to: [ops]}}",
    );
    site.pause("off");
    let quiet = site.fire_to("c/quiet", "done");
    let waited = site.fire("d/report");
    let due = time_for_an_outage();
    for (job, times) in [("a/bill", &[due][..]), ("b/sync", &[due, due + 1_000]), ("off/sync", &[due])] {
        site.patch(job, json!({"schedule": Vec::from_iter(times.iter().map(|at| schedule_for(*at))).join("; ")}));
    }
    site.lose_ledger_until(due + 1_001);

    site.hears("ops", &["a/bill missed", "b/sync missed", "d/report missed"]);
    site.hears("team", &["a/pay missed"]);
    for (job, due) in [("a/bill", due), ("a/pay", due), ("b/sync", due + 1_000), ("d/report", waited)] {
        site.ends(job, due, "unknown restored");
        assert_eq!(site.started(job), NEVER);
    }
    ["a/bill", "b/sync", "d/report"].into_iter().for_each(|job| site.has_metric(job, "overdue", 1));
    assert_eq!(site.occurrence("b/sync", due + 1_000)["count"], 2);
    assert_eq!((site.history("c/quiet").len(), site.done("c/quiet")), (1, vec![quiet]));
    assert_has(site.why("a/bill", due), "lost its ledger");

    assert_eq!(site.ask_backfill("b/sync", &[due], json!({"only": "missing"}), 409)["code"], "history_unknown");
    site.backfill("b/sync", &[due, due + 1_000], "all");
    site.hears("ops", &["b/sync recovery"]);
    site.client().fails("run repeat a/bill", "--unknown");
    site.client().ok("run repeat a/bill --unknown --wait");
    site.hears("ops", &["a/bill recovery"]);
    assert_eq!(site.done("a/pay"), [due]);
}

#[test]
fn a_fire_that_has_waited_through_edits_of_job_and_calendar_is_told_after_a_lost_ledger() {
    let mut site =
        Site::new("{name: never}\n{name: report, needs: [{job: never}], notify: {to: [ops]}}\n{name: sync, notify: {to: [ops]}}");
    site.admin.send("PUT /calendars/bank", json!({"weekdays": WEEK}), 201);
    ["report", "sync"].into_iter().for_each(|job| drop(site.patch(job, json!({"calendar": "bank"}))));
    let (done, waited) = (site.fire_to("sync", "done"), site.fire("report"));
    site.admin.send("PUT /calendars/bank", json!({"weekdays": WEEK, "closed": {&instant(waited)[..10]: ""}}), 200);
    for job in ["report", "sync"] {
        site.patch(job, json!({"description": "edited"}));
        site.patch(job, json!({"schedule": schedule_for(waited + 100 * DAY_MS)}));
    }
    site.lose_ledger();
    site.hears("ops", &["report missed"]);
    site.ends("report", waited, "unknown restored");
    assert_eq!((site.history("report").len(), site.history("sync").len(), site.done("sync")), (1, 1, vec![done]));
}

#[test]
fn a_step_that_has_outlived_its_flow_is_repeated_with_the_whole_flow() {
    let mut site = Site::new(
        "{name: bill, time_zone: Pacific/Kiritimati, env: {NOTE: $CHRONO_FLOW_DATE}}
         {name: pay, after: [bill], time_zone: Pacific/Pago_Pago, env: {NOTE: $CHRONO_FLOW_DATE}}
         {name: check, after: [bill]}
         {name: mail, after: [pay, check]}",
    );
    site.set("pay", "hold");
    site.set("check", "fail");
    let due = site.run("bill");
    site.wait_starts("pay", 1);
    site.ends("check", due, "failed");
    site.lose_ledger();
    site.clear("pay", "hold");
    site.ends("pay", due, "failed lost");

    assert_eq!(site.ask("mark-done", "pay", due, json!({"reason": "seen"}), 409)["code"], "history_unknown");
    assert_eq!(site.ask("repeat", "pay", due, json!({}), 202)["occurrence"]["job_name"], "bill");
    site.ends("bill", due, "failed");
    assert_eq!((site.started("bill").len(), site.started("mail")), (2, NEVER.into()));
    site.ends("pay", due, "done");
    assert_eq!(site.history("pay").len(), 1);
    let days = Vec::from_iter(site.notes("pay").into_iter().chain(site.notes("bill")));
    assert_eq!(days, [days[0].as_str(); 3]);
    assert!(days[0].starts_with("20"));
}

#[test]
fn a_flow_is_not_done_if_its_repeat_is_lost_in_a_later_step() {
    let mut site = Site::new(FLOW);
    let due = site.fire_to("bill", "done");
    site.set("pay", "hold");
    site.ask("repeat", "bill", due, json!({"from": "pay"}), 202);
    site.wait_starts("pay", 2);
    site.lose_ledger();
    site.clear("pay", "hold");

    site.hears("ops", &["bill missed"]);
    site.hears("team", &["mail missed"]);
    ["bill", "mail"].into_iter().for_each(|job| drop(site.ends(job, due, "unknown")));
    site.repeat("bill", due);
    site.hears("ops", &["bill recovery"]);
    site.lose_ledger();
    wait_until_ms(now_ms() + 8_000);
    site.ends("bill", due, "done");
    assert_eq!(site.done("mail"), [due; 2]);
}

/// The server must be set up, backed up and killed before this second. On a busy machine, that takes several.
fn time_for_an_outage() -> i64 {
    (now_ms() / 1_000 + 15) * 1_000
}

#[test]
fn fires_of_the_outage_that_a_calendar_moves_or_a_user_skips_keep_that_fate() {
    let mut site = Site::new("{calendar: bank}\n{name: bill, notify: {to: [ops]}}\n{name: sync, notify: {to: [ops]}}");
    let due = time_for_an_outage();
    let opens = due + 20_000;
    site.admin.send(
        "PUT /calendars/bank",
        json!({"weekdays": WEEK, "windows": [{"from": instant(due - 1_000), "until": instant(opens)}]}),
        200,
    );
    site.patch("bill", json!({"schedule": schedule_for(due), "calendar": "bank", "when_closed": "next"}));
    site.patch("sync", json!({"schedule": schedule_for(due)}));
    let tomorrow = &instant(due + DAY_MS)[..10];
    site.admin.send("PUT /calendars/holiday", json!({"weekdays": WEEK, "closed": {tomorrow: ""}}), 201);
    site.add("{name: pay, notify: {to: [team]}, env: {NOTE: $CHRONO_FLOW_DATE}}");
    site.patch("pay", json!({"schedule": schedule_for(due + DAY_MS), "calendar": "holiday", "when_closed": "previous"}));
    site.client().ok("job skip sync");
    site.lose_ledger_until(due + 1);

    site.ends("sync", due, "excused requested");
    site.ends("bill", opens, "done");
    assert_eq!((site.started("bill"), site.started("sync")), (vec![opens], NEVER.into()));
    site.hears("ops", &[]);

    site.hears("team", &["pay missed"]);
    assert_eq!(site.ends("pay", due, "unknown")["moved_from"], instant(due + DAY_MS));
    site.client().ok("run repeat pay --unknown --wait");
    assert_eq!(site.notes("pay"), [tomorrow]);
}

#[test]
fn a_manual_fan_out_that_is_lost_between_two_parts_is_told() {
    let mut site = Site::new(
        "{lock: one}
         {name: sum, fan_out: {shards: 2, parallel_max: 1}, locks: [one], parameters: {WHO: nobody}, notify: {to: [ops]}}
         {name: other, locks: [one], priority: 9}",
    );
    site.set("sum.0", "hold");
    site.set("other", "hold");
    let due = site.run_for("sum", "ann");
    site.wait_starts("sum.0", 1);
    site.run("other");
    site.clear("sum.0", "hold");
    site.wait_starts("other", 1);
    site.lose_ledger();
    site.clear("other", "hold");

    site.hears("ops", &["sum missed"]);
    assert_eq!(site.ends("sum", due, "unknown")["is_manual"], true);
    site.client().ok("run repeat sum --unknown --wait");
    site.hears("ops", &["sum recovery"]);
    assert_eq!(site.notes("sum.1"), ["ann"]);
}

#[test]
fn unknown_work_keeps_its_alarm_through_a_second_loss() {
    let mut site =
        Site::new("{name: a/bill, notify: {to: [ops]}}\n{name: b/sum, fan_out: {shards: 2, parallel_max: 1}, notify: {to: [team]}}");
    site.set("b/sum.0", "hold");
    let began = site.fire("b/sum");
    site.wait_starts("b/sum.0", 1);
    let due = time_for_an_outage();
    site.patch("a/bill", json!({"schedule": schedule_for(due)}));
    site.lose_ledger_until(due + 1);
    site.hears("ops", &["a/bill missed"]);
    site.hears("team", &["b/sum failure", "b/sum missed"]);

    // Nobody knows whether the lost ledger has sent its message.
    site.lose_ledger();
    site.hears("ops", &["a/bill missed"]);
    site.hears("team", &["b/sum failure"]);
    site.has_metric("a/bill", "overdue", 1);
    assert_listed_as_unknown(&site, "a/bill");
    site.has_metric("b/sum", "failures", 1);
    site.ends("b/sum", began, "failed lost");
    assert_eq!(site.history("b/sum").len(), 1);

    site.repeat("a/bill", due);
    site.hears("ops", &["a/bill recovery"]);
    site.ask("mark-done", "b/sum", began, json!({"reason": "summed by hand"}), 202);
    site.hears("team", &["b/sum recovery"]);
    site.ends("b/sum", began, "done marked_done");
}

#[test]
fn no_mark_starts_a_step_that_the_original_may_have_run() {
    let mut site = Site::new(FLOW);
    site.set("other", "hold");
    let due = site.fire("other");
    site.wait_starts("other", 1);
    site.restore();
    site.hears("ops", &["other missed"]);
    let refused = site.ask("mark-done", "other", due, json!({"reason": "the original has run it"}), 409);
    assert_has(refused.to_string(), "may have run already");
    assert_eq!(site.started("later"), NEVER);
}

#[test]
fn a_time_that_the_database_has_lost_may_be_done() {
    let site = Site::new("{name: load}");
    let due = site.fire_to("load", "done");
    let advice = eventually("the record is gone", || {
        database(&site.place.path("data")).execute("DELETE FROM runs", []).unwrap();
        Some(site.why("load", due)).filter(|why| why["run"].is_null())
    });
    assert_has(&advice["advice"], "may be done");
}

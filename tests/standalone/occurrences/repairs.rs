//! Resume, backfill and repeat know of each other. They keep the due time, and double no work unless somebody asks for that.

use serde_json::json;

use super::site::{NEVER, Site, assert_has, past_days};
use crate::api::instant;
use crate::caller::{Caller, each};
use crate::server::eventually;

const STEPS: [&str; 3] = ["a/bill", "a/pay", "b/mail"];
const FLOW: &str = "{name: a/bill, parameters: {WHO: nobody}, notify: {to: [ops]}}
                    {name: a/pay, after: [a/bill], parameters: {WHO: null}}
                    {name: b/mail, after: [a/pay]}";

fn with_failed_payment() -> (Site, i64) {
    let site = Site::new(FLOW);
    site.set("a/pay", "fail");
    let due = site.fire_to("a/bill", "failed");
    site.clear("a/pay", "fail");
    (site, due)
}

#[test]
fn a_resume_pays_neither_beside_a_backfill_nor_after_it() {
    let (site, due) = with_failed_payment();
    let run = site.run_id("a/pay", due);
    site.set("a/pay", "hold");
    let backfill = site.start_backfill("a/bill", &[due], "failed");
    site.wait_starts("a/pay", 2);
    for (verb, body) in [("resume", json!({})), ("repeat", json!({})), ("mark-done", json!({"reason": "paid"}))] {
        site.admin.send(&format!("POST /runs/{run}/{verb}"), body, 409);
    }
    site.clear("a/pay", "hold");
    assert_eq!(site.wait_backfill(&backfill), "succeeded");
    assert_eq!(site.admin.send(&format!("POST /runs/{run}/resume"), json!({}), 409)["code"], "not_resumable");
    assert_eq!(site.admin.get(&format!("/runs/{run}/occurrence"))["result"], "done");
    let why = site.why("a/pay", due).to_string();
    assert!(!why.contains("chrono-flow repair"), "{why}");
    assert_eq!(site.done("a/pay"), [due]);
}

#[test]
fn a_backfill_does_not_pay_beside_a_resume() {
    let (site, due) = with_failed_payment();
    site.set("a/pay", "hold");
    site.resume("a/bill", due);
    site.wait_starts("a/pay", 2);
    let backfill = site.start_backfill("a/bill", &[due], "failed");
    site.clear("a/pay", "hold");
    site.wait_backfill(&backfill);
    site.ends("a/bill", due, "done");
    assert_eq!(STEPS.map(|step| site.done(step)), [[due]; 3]);
}

#[test]
fn a_resume_of_the_first_flow_counts_after_a_failed_backfill() {
    let (site, due) = with_failed_payment();
    let run = site.run_id("a/bill", due);
    site.set("a/pay", "fail");
    assert_eq!(site.backfill("a/bill", &[due], "failed"), "failed");
    site.clear("a/pay", "fail");
    site.client().ok(&format!("run resume {run} --wait"));
    assert_eq!(site.backfills_for("a/bill", due), ["all"]);
    site.ends("a/bill", due, "done");
    assert_eq!(site.done("a/pay"), [due]);
}

#[test]
fn a_repeat_keeps_the_due_time_and_run_again_says_so() {
    let site = Site::new("{name: sync, notify: {to: [ops]}}");
    site.set("sync", "fail");
    let due = site.fire_to("sync", "failed");
    let run = site.run_id("sync", due);
    site.client().fails(&format!("run repeat {run} --wait"), "failed");
    site.clear("sync", "fail");
    site.client().ok(&format!("run repeat {run} --wait"));
    assert_eq!(site.started("sync"), [due; 3]);
    site.hears("ops", &["sync failure", "sync recovery"]);
    assert_eq!(each(&site.history("sync").into(), "is_repaired"), json!([true]));

    assert_has(site.client().ok(&format!("run again {run} --wait 2>&1")), "It does not count for");
    assert!(site.done("sync")[1] > due);
    assert_eq!(each(&site.history("sync").into(), "is_manual"), json!([true, false]));
}

#[test]
fn a_repeat_of_done_work_runs_the_selected_steps_with_the_same_parameters_and_values() {
    let site = Site::new(FLOW);
    site.set_values("a/bill", "WHO=first\n");
    let due = site.run_for("a/bill", "ann");
    site.ends("a/bill", due, "done");
    site.set_values("a/bill", "WHO=second\n");
    for (body, stale, counts) in [
        (json!({"only": "a/pay"}), json!(["b/mail"]), [1, 2, 1]),
        (json!({"from": "a/pay"}), json!([]), [1, 3, 2]),
        (json!({}), json!([]), [2, 4, 3]),
        (json!({"only": "a/pay"}), json!(["b/mail"]), [2, 5, 3]),
        (json!({"only": "a/bill"}), json!(["a/pay", "b/mail"]), [3, 5, 3]),
    ] {
        assert_eq!(site.ask("repeat", "b/mail", due, body, 202)["stale"], stale);
        site.ends("a/bill", due, "done");
        assert_eq!(STEPS.map(|step| site.done(step)), counts.map(|count| vec![due; count]));
    }
    assert_eq!(site.notes("a/bill"), ["ann"; 3]);
    assert_eq!(site.notes("a/pay"), ["first", "first", "first", "second", "second"]);
    assert_eq!(site.list("/occurrences").len(), 3);
    site.hears("ops", &[]);
}

#[test]
fn a_repeat_of_only_the_failed_step_leaves_the_flow_undone() {
    let (site, due) = with_failed_payment();
    site.ask("repeat", "a/bill", due, json!({"only": "a/pay"}), 202);
    site.ends("a/bill", due, "incomplete");
    assert_eq!(site.started("b/mail"), NEVER);
    site.hears("ops", &["a/bill failure"]);
    site.resume("a/bill", due);
    site.hears("ops", &["a/bill recovery"]);
    assert_eq!(STEPS.map(|step| site.done(step)), [[due]; 3]);
}

#[test]
fn once_a_repeat_has_started_each_of_its_steps_must_succeed_anew() {
    let site = Site::new(FLOW);
    let due = site.run_to("a/bill", "done");
    site.set("a/pay", "fail");
    site.repeat("a/bill", due);
    site.ends("a/bill", due, "failed");
    site.ends("b/mail", due, "missed upstream");
    site.hears("ops", &["a/bill failure"]);
    site.has_metric("a/bill", "failures", 1);
}

#[test]
fn a_repeat_that_never_starts_replaces_nothing() {
    let site = Site::new("{lock: db}\n{name: sync, locks: [db], notify: {to: [ops]}}");
    let due = site.run_to("sync", "done");
    site.set("sync", "hold");
    let newer = site.run("sync");
    site.wait_starts("sync", 2);
    site.repeat("sync", due);
    site.ask("cancel", "sync", due, json!({"flow": true}), 202);
    site.ends("sync", due, "done");
    assert_eq!(site.started("sync"), [due, newer]);
    site.hears("ops", &[]);
    let metrics = site.admin.0.get("/metrics").text;
    let counted = Vec::from_iter(metrics.lines().filter(|line| line.starts_with("chrono_flow_flows_total") && !line.ends_with(" 0")));
    assert_eq!(counted, [""; 0]);
}

#[test]
fn a_repeat_costs_no_live_fire() {
    let site = Site::new("{name: sync, overlap: skip}");
    let due = site.run_to("sync", "done");
    site.set("sync", "hold");
    site.repeat("sync", due);
    site.wait_starts("sync", 2);
    let live = site.fire("sync");
    assert_eq!(site.occurrence("sync", live)["result"], "open");
    site.clear("sync", "hold");
    site.ends("sync", live, "done");
    assert_eq!(site.done("sync"), [due, due, live]);
}

#[test]
fn a_repeat_with_the_same_key_runs_once() {
    let site = Site::new("{name: sync, parameters: {WHO: nobody}}");
    let due = site.run_for("sync", "ann");
    site.ends("sync", due, "done");
    let path = format!("/runs/{}/repeat", site.run_id("sync", due));
    let repeat = || site.admin.0.call("POST", &path, &[("idempotency-key", "one")], None).expect(202)["flow_id"].take();
    site.set("sync", "hold");
    let flow = repeat();
    assert_eq!(repeat(), flow);
    site.clear("sync", "hold");
    site.ends("sync", due, "done");
    assert_eq!(repeat(), flow);
    site.ends("sync", due, "done");
    assert_eq!(site.notes("sync"), ["ann"; 2]);

    site.repeat("sync", due);
    site.ends("sync", due, "done");
    assert_eq!(repeat(), flow, "a later repair has another flow");
}

#[test]
fn the_name_of_a_job_repeats_no_done_time_while_a_newer_one_is_not() {
    let site = Site::new("{name: a/pay}");
    let done = site.fire_to("a/pay", "done");
    site.pause("a");
    let skipped = site.fire_to("a/pay", "excused paused");
    site.unpause("a");
    site.client().fails("run repeat a/pay --wait", &site.run_id("a/pay", skipped));
    site.client().ok(&format!("run repeat {} --wait", site.run_id("a/pay", skipped)));
    assert_eq!(site.done("a/pay"), [done, skipped]);

    site.set("a/pay", "fail");
    let failed = site.fire_to("a/pay", "failed");
    site.clear("a/pay", "fail");
    site.run_to("a/pay", "done");
    site.client().fails("run repeat a/pay --wait", &site.run_id("a/pay", failed));
    assert_eq!(site.done("a/pay").len(), 3);
}

#[test]
fn the_backfill_of_one_day_warns_if_that_day_ran_at_another_time() {
    let site = Site::new("{name: pay}");
    let [_, done, _] = past_days(&site, "pay", 4);
    site.backfill("pay", &[done], "missing");
    past_days(&site, "pay", 3);
    let day = [done - 3_600_000, done + 7_200_000];
    for only in ["missing", "failed"] {
        assert_has(&site.ask_backfill("pay", &day, json!({"only": only, "dry_run": true}), 200)["warnings"], &instant(done));
    }
}

#[test]
fn a_refused_repeat_runs_nothing() {
    let (site, due) = with_failed_payment();
    site.add("{name: other}");
    for body in [json!({"from": "other"}), json!({"only": "typo"}), json!({"from": "a/pay", "only": "a/pay"}), json!({"form": "a/pay"})] {
        site.ask("repeat", "a/bill", due, body, 422);
    }
    assert_eq!(site.ask("repeat", "a/bill", due, json!({"only": "b/mail"}), 409)["code"], "parent_not_done");
    let request = format!("POST /runs/{}/repeat", site.run_id("a/bill", due));
    let operator = Caller::with(&site.server, "operator", &["a"]);
    assert!(!operator.send(&request, json!({}), 403).to_string().contains("b/mail"));
    site.ends("a/bill", due, "failed");
    assert_eq!(STEPS.map(|step| site.started(step).len()), [1, 1, 0]);
    assert!(!operator.send(&request, json!({"only": "a/pay"}), 202).to_string().contains("b/mail"));
}

#[test]
fn a_rename_into_a_paused_folder_stops_the_queue_and_the_backfill() {
    let site = Site::new("{name: queue, overlap: queue_all}\n{name: past}\n{name: shut/other}");
    site.pause("shut");
    site.set("queue", "hold");
    site.set("past", "hold");
    let backfill = site.start_backfill("past", &past_days(&site, "past", 1), "missing");
    let [_, waiting] = [(); 2].map(|()| site.fire("queue"));
    for job in ["queue", "past"] {
        site.wait_starts(job, 1);
        site.patch(job, json!({"name": format!("shut/{job}")}));
        site.clear(job, "hold");
    }
    assert_eq!(site.admin.get(&backfill)["state"], "paused");
    site.ends("shut/queue", waiting, "excused paused");
    site.admin.0.wait_settled();
    assert_eq!(["queue", "past", "shut/queue", "shut/past"].map(|job| site.started(job).len()), [1, 1, 0, 0]);
}

#[test]
fn a_backfill_that_a_pause_of_its_folder_has_left_behind_is_a_trouble() {
    let site = Site::new("{name: a/past}");
    let days = past_days(&site, "a/past", 1);
    site.set("a/past", "hold");
    let backfill = site.start_backfill("a/past", &days, "missing");
    site.wait_starts("a/past", 1);
    let trouble = || site.admin.get("/cluster")["troubles"].as_array()?.iter().find(|it| it["code"] == "backfill_stopped").cloned();
    site.admin.send(&format!("POST {backfill}/pause"), json!({}), 200);
    assert_eq!(trouble(), None, "somebody has asked for that");
    site.admin.send(&format!("POST {backfill}/resume"), json!({}), 200);
    site.pause("a");
    site.clear("a/past", "hold");
    assert_eq!(trouble(), None, "the folder is still paused");
    site.unpause("a");

    let stopped = eventually("it is a trouble", trouble);
    site.client().ok(stopped["action"].as_str().unwrap().rsplit_once("chrono-flow ").unwrap().1);
    site.wait_backfill(&backfill);
    assert_eq!((site.started("a/past"), trouble()), (days.to_vec(), None));
}

#[test]
fn an_edit_of_a_paused_folder_pauses_no_backfill() {
    let site = Site::new("{name: a/past}");
    let days = past_days(&site, "a/past", 1);
    site.pause("a");
    site.set("a/past", "hold");
    let backfill = site.start_backfill("a/past", &days, "missing");
    site.wait_starts("a/past", 1);
    site.admin.send("PATCH /folders/a", json!({"notify": {"to": ["ops"]}}), 200);
    assert_eq!(site.admin.get(&backfill)["state"], "running");
    site.clear("a/past", "hold");
    site.wait_backfill(&backfill);
    assert_eq!(site.done("a/past"), days);
}

#[test]
fn a_stale_step_is_not_repeated_with_its_old_values() {
    let site = Site::new(FLOW);
    site.set_values("a/bill", "WHO=ann");
    let due = site.run_to("a/bill", "done");
    site.set_values("a/bill", "WHO=bob");
    site.ask("repeat", "a/bill", due, json!({"only": "a/bill"}), 202);
    site.ends("a/bill", due, "done");
    assert_eq!(site.ask("repeat", "a/bill", due, json!({"from": "a/pay"}), 409)["code"], "values_gone");
    site.repeat("a/bill", due);
    site.ends("a/bill", due, "done");
    assert_eq!(site.notes("a/pay"), ["ann", "bob"]);
}

#[test]
fn the_run_for_a_message_is_not_repeated_without_it() {
    let site = Site::new("{name: page}");
    site.admin.send("PUT /targets/pager", json!({"kind": "job", "job": "page"}), 201);
    site.add("{name: sync, notify: {to: [pager]}}");
    site.set("sync", "fail");
    site.run("sync");
    site.wait_starts("page", 1);
    let due = site.started("page")[0];
    site.ends("page", due, "done");
    assert_has(site.ask("repeat", "page", due, json!({}), 409), "`pager`");
}

#[test]
fn why_gives_the_result_of_a_backfill_from_before_the_job() {
    let site = Site::new(FLOW);
    let [day, ..] = past_days(&site, "a/bill", 1);
    site.set("a/pay", "fail");
    site.backfill("a/bill", &[day], "missing");
    site.pause("a");
    let why = site.why("a/bill", day);
    assert_has(&why["answer"], "The result for this time is `failed`");
    assert_has(&why["advice"], "paused");
    assert_has(&why["advice"], "chrono-flow repair a/bill");
}

#[test]
fn the_numbers_on_the_page_of_a_job_follow_its_repairs() {
    let site = Site::new("{name: sync}");
    let shows = |numbers: &str| eventually(numbers, || site.admin.0.get("/ui/jobs/1").text.contains(numbers).then_some(()));
    let due = site.fire_to("sync", "done");
    site.set("sync", "fail");
    site.repeat("sync", due);
    shows("<b>1</b> failed");
    site.clear("sync", "fail");
    site.backfill("sync", &[due], "failed");
    shows("<b>0</b> failed");
}

#[test]
fn a_failed_repair_opens_no_alarm_of_a_step_that_has_a_later_success() {
    let site = Site::new(FLOW);
    site.set("b/mail", "fail");
    let [older, _] = [(); 2].map(|()| site.run_to("a/bill", "failed"));
    site.set("a/pay", "fail");
    site.repeat("a/bill", older);
    site.ends("a/bill", older, "failed");
    assert_eq!(site.metric("a/pay", "failures"), Some(0.0));
}

#[test]
fn a_partial_repeat_names_the_values_that_may_outlive_their_writer() {
    let site = Site::new("{name: a}\n{name: b, after: [a]}\n{name: c, after: [b], parameters: {SKIP: '0', WHO: ann}}");
    site.set_values("b", "SKIP=1");
    let due = site.run_to("a", "done");
    assert_eq!(site.ask("repeat", "a", due, json!({"from": "b"}), 202)["reused"], json!(["SKIP"]));
}

#[test]
fn the_resume_of_a_success_names_the_repeat_that_has_failed() {
    let site = Site::new(FLOW);
    let due = site.run_to("a/bill", "done");
    let resume = format!("POST /runs/{}/resume", site.run_id("a/bill", due));
    site.set("a/pay", "fail");
    site.repeat("a/bill", due);
    site.ends("a/bill", due, "failed");
    assert_has(site.admin.send(&resume, json!({}), 409), &site.run_id("a/bill", due));
}

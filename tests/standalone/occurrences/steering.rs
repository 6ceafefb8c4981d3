//! Final steps, `idle_exit_codes` and `same_worker`, and the worker of a retry.

use serde_json::json;

use super::advice::{advised, paste_twice};
use super::cautions::plan_page;
use super::site::{NEVER, Site, assert_has};
use crate::server::eventually;

const FLOW: &str = "{name: root, overlap: replace, notify: {to: [ops]}}
    {name: tidy, after: [{job: root, on: flow_end}], parameters: {WHO: null}, env: {NOTE: '$CHRONO_FLOW_RESULT $CHRONO_FLOW_CAUSE $WHO'}}
    {name: undo, after: [{job: root, on: flow_failure}], parameters: {WHO: null}}
    {name: load, after: [root]}
    {name: side, after: [root]}";

const POLL: &str = "{name: poll, idle_exit_codes: [3], overlap: queue_all, notify: {to: [ops]}}
    {name: load, after: [poll], env: {NOTE: $CHRONO_FLOW_LAST_SUCCESS_AT}}
    {name: mail, after: [{job: load, on: done}]}";

#[test]
fn final_steps_wait_for_all_others_and_run_anew_after_each_repair() {
    let site = Site::new(FLOW);
    site.set_values("side", "WHO=ann");
    for (job, switch) in [("load", "fail"), ("side", "hold"), ("undo", "hold")] {
        site.set(job, switch);
    }
    let due = site.run("root");
    site.ends("load", due, "failed");
    assert_has(site.why("undo", due), "it waits for `side`");
    site.clear("side", "hold");
    site.wait_starts("undo", 1);
    assert_eq!(site.started("tidy"), NEVER);
    site.clear("undo", "hold");
    site.ends("root", due, "failed");

    let refusal = site.ask("resume", "root", due, json!({}), 409);
    assert_eq!(refusal["code"], "final_step_ran");
    assert_has(refusal, "undo");
    site.ask("resume", "root", due, json!({"from": "tidy"}), 409);
    site.clear("load", "fail");
    site.ask("resume", "root", due, json!({"from": "load"}), 202);
    site.ends("root", due, "done");
    site.ends("undo", due, "excused not_needed");
    assert_eq!(site.ask("repeat", "root", due, json!({"only": "load"}), 202)["undone_by"], json!(["undo", "tidy"]));
    site.ends("root", due, "done");
    assert_eq!(site.notes("tidy"), ["failed failed ann", "done  ann", "done  ann"]);
    assert_eq!((site.notes("undo"), site.started("side")), (vec!["ann".into()], vec![due]));
    assert_eq!(site.admin.get(&format!("/runs/{}/flow", site.run_id("root", due)))["state"], "succeeded");
    site.hears("ops", &["root failure", "root recovery"]);
}

#[test]
fn a_resume_from_a_later_step_names_the_work_that_a_final_step_may_have_undone() {
    let site = Site::new("{name: sum, fan_out: {shards: 2}}\n{name: send, after: [sum]}\n{name: tidy, after: [{job: sum, on: flow_end}]}");
    for (from, is_warned) in [("send", true), ("sum", false)] {
        site.set("sum.1", "fail");
        let due = site.run_to("sum", "failed");
        site.clear("sum.1", "fail");
        let said = site.client().ok(&format!("run resume {} --from {from} --wait 2>&1", site.run_id("sum", due)));
        assert_eq!(said.contains("`tidy` has run, and may have undone work"), is_warned, "{said}");
    }
}

#[test]
fn after_a_final_step_all_advice_keeps_the_parts_that_have_succeeded() {
    let site = Site::new(
        "{name: pay, fan_out: {shards: 2}, notify: {to: [ops]}}
        {name: report, after: [pay]}
        {name: tidy, after: [{job: pay, on: flow_end}]}",
    );
    site.set("pay.1", "fail");
    let due = site.run_to("pay", "failed");
    site.clear("pay.1", "fail");
    let run = site.run_id("pay", due);
    let command = format!("run repeat {run} --rest");
    site.client().fails(&advised(&site.messages("ops", 1)[0]["data"]["text"], ""), "`tidy` has run");
    assert_has(&site.why("pay", due)["advice"], "`tidy` has run");
    let repair = format!("repair pay --run {run}");
    assert_has(site.client().ok(&format!("flow show {run} 2>&1")), &repair);
    site.client().fails(&format!("run resume {run}"), &repair);
    for part in ["<code>tidy</code> has run", "Repair from <bdi>pay<", "Run anyway…"] {
        assert_has(plan_page(&site, &run), part);
    }

    site.ask("repeat", "pay", due, json!({"rest": true, "only": "pay"}), 422);
    assert_has(site.client().ok(&format!("{command} --wait 2>&1")), "tidy may have undone");
    assert_eq!(["pay.0", "pay.1", "report", "tidy"].map(|command| site.done(command).len()), [1, 1, 1, 2]);
    site.client().fails(&command, "this work is done");

    site.set("pay.1", "fail");
    let due = site.run_to("pay", "failed");
    let said = site.client().ok(&format!("run resume {} --from pay 2>&1", site.run_id("pay", due)));
    assert_has(said, "all parts of pay run again, also those that had succeeded (1)");
}

#[test]
fn only_a_second_cancellation_stops_a_final_step() {
    let site = Site::new(FLOW);
    site.set("load", "hold");
    let replaced = site.run("root");
    site.wait_starts("load", 1);
    site.set("tidy", "hold");
    let cancelled = site.run("root");
    site.wait_starts("tidy", 1);
    site.ask("cancel", "root", replaced, json!({"flow": true}), 202);
    site.clear("tidy", "hold");
    site.wait_starts("load", 2);
    assert_eq!(site.done("tidy"), [replaced], "the clean-up comes before the next flow");

    let path = format!("/runs/{}/cancel", site.run_id("root", cancelled));
    site.set("tidy", "hold");
    for _ in 0..2 {
        assert!(site.admin.0.call("POST", &path, &[("idempotency-key", "same")], Some(r#"{"flow": true}"#)).status < 300);
    }
    site.clear("tidy", "hold");
    site.ends("root", cancelled, "incomplete requested");
    assert_eq!(site.notes("tidy"), ["incomplete replaced ", "incomplete requested "]);

    site.set("tidy", "hold");
    let stopped = site.run("root");
    for job in ["load", "tidy"] {
        site.wait_starts(job, 3);
        site.ask("cancel", "root", stopped, json!({"flow": true}), 202);
    }
    site.ends("tidy", stopped, "incomplete requested");
}

#[test]
fn a_field_in_the_wrong_place_of_a_flow_is_refused() {
    let site = Site::new(&format!("{FLOW}\n{{name: other}}"));
    for (job, change, cause) in [
        ("other", json!({"after": ["tidy"]}), "after_final_step"),
        ("root", json!({"after": [{"job": "other", "on": "flow_end"}]}), "after_final_step"),
        ("other", json!({"after": [{"job": "load", "on": "flow_end"}]}), "not_a_root"),
        ("root", json!({"after": ["other"]}), "not_a_root"),
        ("other", json!({"after": ["load", {"job": "root", "on": "flow_end"}]}), "only the root"),
        ("load", json!({"same_worker": true}), "on the root"),
        ("root", json!({"same_worker": true, "fan_out": {"shards": 2}}), "one worker"),
        ("root", json!({"idle_exit_codes": [0]}), "success_exit_codes"),
    ] {
        assert_has(site.admin.send(&format!("PATCH {}", site.path(job)), change, 422), cause);
    }
    let moved = "[{name: root, after: [other], command: 'true'}, {name: undo, after: [load], command: 'true'},
                  {name: tidy, after: [{job: other, on: flow_end}], command: 'true'}]";
    std::fs::write(site.place.path("moved.yaml"), moved).unwrap();
    site.client().ok("apply -f moved.yaml");
    assert_eq!([&site.job("root")["after"][0], &site.job("tidy")["after"][0]["job"]], ["other"; 2]);
}

#[test]
fn an_idle_run_excuses_later_steps_and_ends_only_its_own_alarm() {
    let mut site = Site::new(POLL);
    site.set("poll", "idle");
    site.set("poll", "fail");
    site.run_to("poll", "failed");
    site.clear("poll", "fail");
    let idle = site.run_to("poll", "done idle");
    site.ends("mail", idle, "excused idle");
    assert_eq!(site.admin.get(&format!("/runs/{}/flow", site.run_id("poll", idle)))["state"], "succeeded");
    site.hears("ops", &["poll failure", "poll recovery"]);

    site.clear("poll", "idle");
    site.set("load", "fail");
    let failed = site.run_to("poll", "failed");
    site.set("poll", "idle");
    site.run_to("poll", "done idle");
    site.has_metric("poll", "failures", 1);
    site.client().ok("run resume poll");
    site.ends("poll", failed, "failed");
    for _ in 0..2 {
        site.repeat("poll", failed);
        site.ends("poll", failed, "failed work_gone");
    }
    site.run_to("poll", "done idle");
    site.hears("ops", &["poll failure"]);
    site.restore();
    site.has_metric("poll", "failures", 1);
    assert_eq!(site.started("load"), [failed; 2]);
}

#[test]
fn an_idle_run_meets_no_need_and_is_no_last_success() {
    let site = Site::new(&format!(
        "{POLL}
        {{name: by-time, needs: [{{job: poll}}], wait_max_s: 0}}
        {{name: by-age, needs: [{{job: poll, within_s: 600}}], wait_max_s: 0}}"
    ));
    site.set("poll", "idle");
    site.fire_to("poll", "done idle");
    site.run_to("by-time", "missed needs");
    site.run_to("by-age", "missed needs");
    site.clear("poll", "idle");
    site.fire_to("poll", "done");
    assert_eq!(site.notes("load"), [""]);
    site.set("poll", "idle");
    site.fire_to("poll", "done idle");
    site.patch("by-time", json!({"wait_max_s": 60}));
    site.run_to("by-time", "done");
}

#[test]
fn a_repair_that_finds_work_after_all_owes_the_later_steps() {
    let site = Site::new(POLL);
    site.add("{name: undo, after: [{job: poll, on: flow_failure}]}");
    site.patch("poll", json!({"fan_out": {"shards": 2}}));
    site.set("poll.0", "idle");
    site.set("poll.1", "idle");
    let due = site.run_to("poll", "done idle");
    site.clear("poll.1", "idle");
    site.ask("repeat", "poll", due, json!({"only": "poll"}), 202);
    site.ends("poll", due, "incomplete upstream");
    site.resume("poll", due);
    site.ends("poll", due, "done");
    assert_eq!(["load", "mail"].map(|job| site.done(job)), [[due]; 2]);
    site.set("poll.1", "idle");
    site.repeat("poll", due);
    site.ends("poll", due, "failed work_gone");
    assert_eq!(site.started("undo"), NEVER, "neither repair has broken anything");
}

#[test]
fn steps_stay_on_the_worker_of_their_root_also_in_repairs() {
    let site = Site::new(
        "{name: root, same_worker: true, worker_selector: {worker: w1}, notify: {to: [ops]}}
         {name: sum, after: [root], fan_out: {shards: 2}, retry: {max_attempts: 2, backoff_s: 0}}
         {name: all, after: [root], fan_out: {each_worker: true}, env: {NOTE: $CHRONO_FLOW_WORKER}}",
    );
    let worker = site.start_worker();
    site.set("sum.1", "fail");
    let due = site.run_to("root", "failed");
    site.clear("sum.1", "fail");
    site.resume("root", due);
    site.ends("root", due, "done");
    site.ask("repeat", "root", due, json!({"from": "sum"}), 202);
    site.ends("root", due, "done");
    assert_eq!(workers(&site, "sum"), ["w1"; 6]);
    assert_ne!(site.notes("all.0"), site.notes("all.1"));
    site.hears("ops", &["root failure", "root recovery"]);

    site.client().ok("worker drain w1");
    site.ask("repeat", "root", due, json!({"from": "sum"}), 202);
    site.waits_for("sum", "which is drained");
    drop(worker);
    site.patch("sum", json!({"start_deadline_s": 1, "catch_up_window_s": 0}));
    site.ends("root", due, "done");
    assert_has(json!(site.list(&format!("{}/runs?state=skipped", site.path("sum")))), "same_worker");
    assert_eq!(site.started("sum.0").len(), 2, "no other worker has got it");
}

#[test]
fn the_failure_of_a_second_repair_is_not_called_repaired() {
    let site = Site::new(FLOW);
    let due = site.run_to("root", "done");
    site.repeat("root", due);
    site.ends("root", due, "done");
    site.set("load", "fail");
    site.set("tidy", "hold");
    site.repeat("root", due);
    assert_has(site.hears("ops", &["root failure"]), "wait for its end. To repair it");
}

#[test]
fn a_retry_goes_to_another_worker() {
    let site = Site::new(
        "{name: plain, retry: {max_attempts: 4, backoff_s: 0}}
         {name: parts, retry: {max_attempts: 4, backoff_s: 0}, fan_out: {shards: 1}}",
    );
    let _worker = site.start_worker();
    for (job, command) in [("plain", "plain"), ("parts", "parts.0")] {
        site.set(command, "fail");
        site.run_to(job, "failed");
        assert_eq!(workers(&site, job).iter().filter(|worker| *worker == "w1").count(), 2);
    }
}

fn workers(site: &Site, job: &str) -> Vec<String> {
    site.list(&format!("{}/runs", site.path(job))).iter().filter_map(|run| Some(run["worker_id"].as_str()?.to_owned())).collect()
}

#[test]
fn a_pause_of_a_folder_names_the_flow_that_it_cuts_short_and_its_repair() {
    let site = Site::new("{name: shop/pay}\n{name: shop/book, after: [shop/pay]}");
    site.set("shop/pay", "hold");
    let due = site.run("shop/pay");
    let run = site.run_id("shop/pay", due);
    eventually("it runs", || (site.admin.get(&format!("/runs/{run}"))["state"] == "running").then_some(()));

    let command = format!("repair shop/pay --run {run}");
    assert_has(site.client().ok("folder pause shop 2>&1"), &command);
    site.clear("shop/pay", "hold");
    site.ends("shop/book", due, "excused");
    site.unpause("shop");
    paste_twice(&site, &command);
    assert_eq!(["shop/pay", "shop/book"].map(|command| site.done(command)), [[due], [due]]);
}

#[test]
fn an_idle_run_does_not_keep_the_failure_of_an_older_repair_from_its_alarm() {
    let site = Site::new("{name: poll, idle_exit_codes: [3]}\n{name: load, after: [poll]}");
    site.set("poll", "fail");
    let due = site.run_to("poll", "failed");
    site.clear("poll", "fail");
    site.set("poll", "idle");
    site.run_to("poll", "done");

    site.set("load", "fail");
    site.ask("mark-done", "poll", due, json!({"reason": "fetched by hand"}), 202);
    site.ends("load", due, "failed");
    site.has_metric("load", "failures", 1);
}

#[test]
fn a_run_is_late_although_the_session_of_its_worker_has_ended() {
    let site = Site::new("{name: a, worker_selector: {worker: w1}, on_worker_lost: wait, notify: {to: [ops], late_after_s: 20}}");
    drop(site.start_worker());
    site.run("a");
    site.hears("ops", &["a late"]);
}

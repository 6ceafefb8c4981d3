//! Each timer is an occurrence of its own. Their failures are counted, and they outlive their ledger.

use std::fs;

use serde_json::{Value, json};

use super::advice::{advised, paste_twice};
use super::site::{DAY_MS, Site, assert_has};
use crate::api::instant;
use crate::backups::{count, database};
use crate::caller::text;
use crate::inbox::Inbox;
use crate::inbox::Manner::{self, Answers};
use crate::server::{eventually, now_ms, wait_until_ms};

const MAIL: &str = "{name: mail, overlap: allow, parameters: {WHO: nobody}, notify: {to: [ops]}}";
const FLOW: &str = "{name: bill, overlap: skip, parameters: {WHO: nobody}, notify: {to: [ops]}}
                    {name: mail, after: [bill], overlap: allow, parameters: {WHO: nobody}, notify: {to: [ops, team]}}";

/// Each key is also the parameter `WHO`.
fn set(site: &Site, job: &str, at: i64, keys: &[impl AsRef<str>]) {
    let timers = keys.iter().map(|key| json!({"key": key.as_ref(), "at": instant(at), "parameters": {"WHO": key.as_ref()}}));
    let answer = site.admin.send(&format!("POST {}/timers", site.path(job)), json!({"set": Vec::from_iter(timers)}), 200);
    assert!(answer["set"].as_array().unwrap().iter().all(|it| it["error"].is_null()), "{answer}");
}

fn set_plain(site: &Site, job: &str, key: &str) -> Value {
    site.admin.send(&format!("PUT {}/timers/{key}", site.path(job)), json!({"at": instant(now_ms())}), 201)
}

#[track_caller]
fn ends(site: &Site, job: &str, key: &str, result: &str) -> Value {
    let path = format!("{}/occurrences?key={key}", site.path(job));
    let all = eventually("the timer ends", || Some(site.list(&path)).filter(|all| all.first().is_some_and(|it| it["result"] != "open")));
    assert_eq!(Vec::from_iter(all.iter().map(|it| (text(&it["key"]), text(&it["result"])))), [(key, result)], "{all:#?}");
    all[0].clone()
}

fn waiting(site: &Site, job: &str) -> Vec<String> {
    site.list(&format!("{}/timers", site.path(job))).iter().map(|it| text(&it["key"]).to_owned()).collect()
}

fn sorted(mut texts: Vec<String>) -> Vec<String> {
    texts.sort();
    texts
}

#[test]
fn failed_timers_of_one_time_are_counted_until_each_is_repaired() {
    let site = Site::new(MAIL);
    site.patch("mail", json!({"notify": {"to": ["ops"], "after_failures": 3}}));
    let due = site.fire_to("mail", "done");
    site.set("mail", "fail");
    set(&site, "mail", due, &["ann", "bob", "cem"]);
    let told = site.hears("ops", &["mail failure"]);
    assert_eq!(told["occurrences"][0]["timers"], json!({"count": 3, "new": 3, "keys": ["cem", "bob", "ann"]}));
    assert_has(&told["text"], "chrono-flow repair mail --all");

    site.clear("mail", "fail");
    set(&site, "mail", now_ms(), &["dan"]);
    ends(&site, "mail", "dan", "done");
    site.run_to("mail", "done");
    site.has_metric("mail", "failures", 3);
    assert_has(site.client().ok("job list"), "failed");
    assert_has(site.admin.0.get("/ui/").text, "3 timers or deliveries");
    assert_eq!(site.backfills_for("mail", due), ["all"], "the fire of that time is done");
    let paged = site.list(&format!("{}/occurrences?limit=1&until={}", site.path("mail"), instant(due + 1)));
    assert_eq!(sorted(paged.iter().map(|it| it["key"].as_str().unwrap_or("").into()).collect()), ["", "ann", "bob", "cem"]);

    let [ann, bob] = ["ann", "bob"].map(|key| text(&ends(&site, "mail", key, "failed")["run_id"]).to_owned());
    site.set("mail", "hold-ann");
    site.client().ok(&format!("run repeat {ann}"));
    site.client().ok(&format!("run mark-done {bob} --reason called"));
    assert_eq!(site.client().json("timer repeat mail")["repeated"], 1);
    site.has_metric("mail", "failures", 1);
    site.hears("ops", &[]);
    site.clear("mail", "hold-ann");
    site.hears("ops", &["mail recovery"]);
    assert_eq!(site.notes("mail"), ["nobody", "dan", "nobody", "cem", "ann"]);
    assert_eq!(Vec::from_iter(site.list("/runs?key=ann").iter().map(|run| text(&run["trigger"]))), ["repeat", "timer"]);
}

#[test]
fn more_timers_than_one_request_takes_are_repeated_once_and_dismissed_ones_only_on_demand() {
    let site = Site::new(MAIL);
    site.set("mail", "fail");
    set(&site, "mail", now_ms(), &["old"]);
    site.hears("ops", &["mail failure"]);
    site.client().ok("timer dismiss mail");
    assert_eq!(site.hears("ops", &["mail recovery"])["title"], "mail: 1 timer or delivery given up");

    let keys = Vec::from_iter((100..310).map(|number| number.to_string()));
    set(&site, "mail", now_ms() - 60_000, &keys);
    site.has_metric("mail", "failures", 210);
    site.clear("mail", "fail");
    assert_eq!(site.client().json("timer repeat mail"), json!({"repeated": 210, "refused": [], "old_defaults": [], "next": null}));
    site.has_metric("mail", "failures", 0);
    assert_eq!(sorted(site.notes("mail")), keys);

    site.patch("mail", json!({"parameters": {"WHO": {"type": "integer", "default": "1"}}}));
    site.client().fails("timer repeat mail --since 1h", "1 of those that are not done can't be repeated");
    site.admin.send(&format!("POST {}/repeat-timers", site.path("mail")), json!({"cursor": "x"}), 422);
    for action in ["repeat_timers", "dismiss_timers"] {
        assert_has(site.admin.get("/audit"), action);
    }
}

#[test]
fn repeated_flows_take_turns_and_keep_the_steps_that_are_done() {
    let site = Site::new(FLOW);
    site.set("mail", "fail");
    set(&site, "bill", now_ms(), &["bob", "cem"]);
    site.hears("ops", &["bill failure"]);
    site.hears("team", &["mail failure"]);
    site.has_metric("bill", "failures", 2);
    site.set("bill", "fail");
    set(&site, "bill", now_ms(), &["ann"]);
    ends(&site, "bill", "ann", "failed");

    ["bill", "mail"].into_iter().for_each(|job| site.clear(job, "fail"));
    site.set("mail", "hold");
    assert_eq!(site.client().json("timer repeat bill")["repeated"], 3);
    site.wait_starts("mail", 3);
    assert_eq!(site.list("/runs?state=queued").len(), 2);
    site.clear("mail", "hold");
    site.hears("ops", &["bill recovery"]);
    site.hears("team", &["mail recovery"]);
    assert_eq!([site.notes("bill"), site.notes("mail")], [["bob", "cem", "ann"]; 2]);
}

#[test]
fn a_repeated_timer_keeps_the_parts_that_are_done() {
    let mut site = Site::new(
        "{name: sum, fan_out: {shards: 2}, overlap: allow, notify: {to: [ops]}}
         {name: send, after: [sum], fan_out: {shards: 2}}",
    );
    ["sum.1", "send.1"].into_iter().for_each(|part| site.set(part, "fail"));
    set_plain(&site, "sum", "ann");
    site.hears("ops", &["sum failure"]);
    ends(&site, "sum", "ann", "failed");
    site.clear("sum.1", "fail");
    site.client().ok("timer repeat sum");
    ends(&site, "send", "ann", "failed");

    site.lose_ledger();
    site.hears("ops", &["sum failure"]);
    site.clear("send.1", "fail");
    site.client().ok("timer repeat sum");
    ends(&site, "sum", "ann", "done");
    assert_eq!(["sum.0", "sum.1", "send.0", "send.1"].map(|part| site.started(part).len()), [1, 2, 1, 2]);
}

#[test]
fn a_timer_is_repeated_whole_after_a_roll_back() {
    let site = Site::new(
        "{name: sum, fan_out: {shards: 2}, overlap: allow, notify: {to: [ops]}}
         {name: undo, after: [{job: sum, on: failure}]}",
    );
    site.set("sum.1", "fail");
    set_plain(&site, "sum", "ann");
    ends(&site, "undo", "ann", "done");
    ends(&site, "sum", "ann", "failed");
    site.client().fails(&advised(&site.messages("ops", 1)[0]["data"]["text"], "--all"), "may have undone");
    site.clear("sum.1", "fail");
    assert_has(site.client().ok("timer repeat sum 2>&1"), "also runs the work that has succeeded");
    ends(&site, "sum", "ann", "done");
    assert_eq!(["sum.0", "sum.1", "undo"].map(|part| site.started(part).len()), [2, 2, 1]);
}

#[test]
fn a_restore_runs_no_timer_that_the_original_may_have_run() {
    let mut site = Site::new(MAIL);
    site.set("mail", "fail");
    set(&site, "mail", now_ms(), &["failed"]);
    site.hears("ops", &["mail failure"]);
    site.clear("mail", "fail");
    site.patch("mail", json!({"is_enabled": false}));
    let on_hold = now_ms() + 8_000;
    set(&site, "mail", now_ms(), &["early"]);
    set(&site, "mail", on_hold, &["held"]);
    set(&site, "mail", now_ms() + DAY_MS, &["far", "gone"]);
    site.client().ok("timer delete mail gone");
    assert_eq!(site.client().json("backup file")["contents"]["timers"], 3);
    site.server.kill();
    site.server.wait_exit();
    fs::remove_dir_all(site.place.path("data")).unwrap();
    let restored = site.client().command("", "restore file --data-dir data").output().unwrap();
    assert_has(String::from_utf8_lossy(&restored.stderr), "may be back");

    site.start_again();
    set(&site, "mail", now_ms(), &["new"]);
    wait_until_ms(on_hold);
    site.admin.send("POST /cluster/resume", Value::Null, 200);
    site.patch("mail", json!({"is_enabled": true}));
    let told = site.hears("ops", &["mail failure"]);
    assert_eq!(told["occurrences"][0]["timers"]["count"], 3);
    assert_has(&told["text"], "Not done, or result unknown: 3 timers or deliveries");
    for key in ["early", "held"] {
        assert_eq!(ends(&site, "mail", key, "unknown")["parameters"]["WHO"], key);
    }
    ends(&site, "mail", "new", "done");
    assert_eq!([site.notes("mail"), waiting(&site, "mail")], [["new"], ["far"]]);
    site.client().fails("timer repeat mail", "3 of those that are not done can't be repeated");
    assert_eq!(site.notes("mail"), ["new"], "the original may have run or repaired the others");
    site.client().ok("timer repeat mail --unknown");
    site.hears("ops", &["mail recovery"]);
    assert_eq!(sorted(site.notes("mail")), ["early", "failed", "held", "new"]);
}

#[test]
fn a_new_ledger_has_the_timers_and_runs_none_twice() {
    let mut site = Site::new(&FLOW.replace("skip", "allow"));
    let due = now_ms();
    site.set("bill", "hold-root");
    site.set("mail", "hold-step");
    set(&site, "bill", due, &["ended", "root", "step"]);
    set(&site, "bill", due + DAY_MS, &["far"]);
    site.wait_starts("bill", 3);
    site.wait_starts("mail", 2);
    ends(&site, "bill", "ended", "done");
    site.lose_ledger();
    set(&site, "bill", due, &["ended", "root", "step"]);
    assert_eq!(waiting(&site, "bill"), ["far"]);
    assert_eq!(site.hears("ops", &["bill failure"])["occurrences"][0]["timers"]["keys"], json!(["step", "root"]));
    assert_eq!(site.started("bill").len(), 3);

    site.clear("bill", "hold-root");
    site.clear("mail", "hold-step");
    site.client().ok("timer repeat bill --unknown");
    site.hears("ops", &["bill recovery"]);
    assert_eq!(sorted(site.notes("mail")), ["ended", "root", "step"]);
    site.has_metric("mail", "failures", 0);
    site.has_metric("bill", "failures", 0);
}

#[test]
fn a_delivery_starts_one_run_across_a_lost_ledger_and_a_restore() {
    for lose in [Site::lose_ledger, Site::restore] {
        let mut site = Site::new(MAIL);
        let hook = site.admin.send("PUT /hooks/push", json!({"job": "mail"}), 201);
        let call = |site: &Site, id: &str| {
            let response = site.admin.0.call("POST", &format!("/hooks/push?key={}", text(&hook["key"])), &[("Idempotency-Key", id)], None);
            (response.status, serde_json::from_str::<Value>(&response.text).unwrap()["run_id"].clone())
        };
        let long = "a b".repeat(60);
        let mut accepted = Vec::from(["ended", &long].map(|id| (id, call(&site, id).1)));
        eventually("both end", || waiting(&site, "mail").is_empty().then_some(()));
        site.patch("mail", json!({"is_enabled": false}));
        accepted.push(("waits", call(&site, "waits").1));

        lose(&mut site);
        for (id, run) in accepted {
            assert_eq!(call(&site, id), (200, run), "{id}");
        }
        assert_eq!(call(&site, &format!("{long}c")).0, 202);
    }
}

#[test]
fn a_timer_with_a_lost_run_or_part_is_repeated_only_on_request() {
    let mut site = Site::new("{name: mail}\n{name: bill}\n{name: sum, after: [bill], fan_out: {shards: 2}}");
    let work = [("mail", "mail"), ("bill", "sum.1")];
    for (job, command) in work {
        site.set(command, "hold");
        set_plain(&site, job, "order");
        site.wait_starts(command, 1);
    }
    site.server.kill();
    site.server.wait_exit();
    site.start_again();
    for (job, command) in work {
        ends(&site, job, "order", "failed");
        site.clear(command, "hold");
        site.client().fails(&format!("timer repeat {job}"), "1 of those that are not done can't be repeated");
        assert_eq!(site.started(command).len(), 1);
        site.client().ok(&format!("timer repeat {job} --unknown"));
        site.wait_starts(command, 2);
    }
}

#[test]
fn why_for_a_step_advises_a_repair_of_the_timers_of_its_root() {
    let site = Site::new(FLOW);
    site.set("mail", "fail");
    let due = now_ms();
    set(&site, "bill", due, &["ann"]);
    ends(&site, "bill", "ann", "failed");
    site.clear("mail", "fail");
    paste_twice(&site, &advised(&site.why("mail", due)["advice"], "--all"));
    assert_eq!(["bill", "mail"].map(|step| site.done(step)), [[due]; 2]);
}

#[test]
fn a_timer_without_a_worker_is_reported_by_the_default_rule() {
    let site = Site::new(MAIL);
    site.patch("mail", json!({"worker_selector": {"site": "mars"}, "start_deadline_s": 1}));
    set(&site, "mail", now_ms(), &["ann", "bob"]);
    assert_has(&site.hears("ops", &["mail late"])["text"], "ann");
    site.patch("mail", json!({"worker_selector": null}));
    site.hears("ops", &["mail recovery"]);
    ends(&site, "mail", "bob", "done");
}

#[test]
fn the_repeat_of_a_timer_keeps_the_key_of_a_request_that_may_have_worked() {
    let site = Site::new(MAIL);
    let inbox = Inbox::new(Manner::InTurn(&[Answers(503), Answers(429), Answers(500), Answers(504), Answers(200)]));
    site.admin.0.create(json!({"name": "charge", "http": {"url": inbox.url()}}));
    set_plain(&site, "charge", "order");
    for _ in 0..4 {
        ends(&site, "charge", "order", "failed");
        assert_eq!(site.client().json("timer repeat charge")["repeated"], 1);
    }
    site.client().ok(&format!("run repeat {}", text(&ends(&site, "charge", "order", "done")["run_id"])));
    ends(&site, "charge", "order", "done");
    let keys = Vec::from_iter(inbox.letters().iter().map(|letter| letter.header("idempotency-key").to_owned()));
    assert_eq!(Vec::from_iter(keys.iter().filter_map(|key| keys.iter().position(|first| first == key))), [0, 0, 0, 3, 3, 5]);
}

#[test]
fn the_repeat_of_an_unknown_timer_has_the_key_that_the_original_would_have_sent() {
    let mut site = Site::new(MAIL);
    let inbox = Inbox::new(Answers(200));
    site.admin.0.create(json!({"name": "charge", "is_enabled": false, "http": {"url": inbox.url()}, "notify": {"to": ["ops"]}}));
    let timer = set_plain(&site, "charge", "order");
    site.restore();
    site.hears("ops", &["charge missed"]);
    site.client().ok("timer repeat charge --unknown");
    ends(&site, "charge", "order", "done");
    assert_eq!(Vec::from_iter(inbox.letters().iter().map(|letter| letter.header("idempotency-key"))), [text(&timer["run_id"])]);
}

#[test]
fn a_database_that_has_lost_commits_gets_all_timers_again() {
    let site = Site::new(MAIL);
    let data = site.place.path("data");
    let has = |rows: &str, expected: i64| eventually(rows, || (count(&data, rows) == expected).then_some(()));
    set(&site, "mail", now_ms() + DAY_MS, &["ann", "bob"]);
    site.client().ok("backup file");
    let older = "BEGIN IMMEDIATE; UPDATE timers SET number = 99, key = 'stale' WHERE key = 'ann'; UPDATE meta SET timers_up_to = 1; COMMIT";
    database(&data).execute_batch(older).unwrap();
    set(&site, "mail", now_ms() + DAY_MS, &["cem"]);
    has("timers WHERE key = 'stale'", 0);
    has("timers", 3);
    site.delete("mail");
    has("timers", 0);
}

#[test]
fn only_force_moves_a_step_so_that_the_parameters_of_timers_are_invalid() {
    let site = Site::new(
        "{name: bill}
         {name: other}
         {name: pack, after: [bill]}
         {name: mail, after: [pack], parameters: {WHO: nobody}}
         {name: strict, after: [other], parameters: {WHO: {choices: [bob], default: bob}}}",
    );
    set(&site, "bill", now_ms() + DAY_MS, &["ann"]);
    let rewire = |step: &str, parent: &str, query: &str, status| {
        site.admin.send(&format!("PATCH {}{query}", site.path(step)), json!({"after": [parent]}), status)
    };
    assert_eq!(rewire("pack", "other", "", 409)["code"], "has_timers");
    assert_eq!(rewire("strict", "pack", "", 409)["code"], "has_timers");
    rewire("mail", "bill", "", 200);
    rewire("pack", "other", "", 200);
    rewire("strict", "bill", "?force=true", 200);
}

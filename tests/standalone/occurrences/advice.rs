//! Each command that a message or "Why?" advises can be pasted, works, and does no work twice.

use serde_json::{Value, json};

use super::site::{Site, assert_has, past_days};
use crate::api::instant;
use crate::server::{eventually, now_ms};

const FLOW: &str = "{name: extract, notify: {to: [ops]}}
                    {name: load, after: [extract], notify: {to: [team]}}
                    {name: publish, after: [load]}";

/// The first advised `repair` with this option, without the name of the program. `said` is a text, or a list of texts.
#[track_caller]
pub fn advised(said: &Value, option: &str) -> String {
    let texts = said.as_array().cloned().unwrap_or_else(|| vec![said.clone()]);
    let pieces = texts.iter().filter_map(Value::as_str).flat_map(|text| text.split(['`', '\n']));
    let mut commands = pieces.filter_map(|piece| piece.split_once("chrono-flow repair ")).map(|(_, rest)| format!("repair {rest}"));
    commands.find(|command| command.contains(option)).unwrap_or_else(|| panic!("no repair with {option:?} in {said}"))
}

/// Pastes a command whose work succeeds. Then a second reader pastes it, and that starts nothing.
#[track_caller]
pub fn paste_twice(site: &Site, command: &str) {
    site.client().ok(&format!("{command} --wait"));
    let runs = site.list("/runs").len();
    site.client().ok(command);
    assert_eq!(site.list("/runs").len(), runs, "the second paste of `{command}` has started something");
}

#[test]
fn all_readers_of_a_failed_night_get_its_day_and_start_one_repair() {
    let site = Site::new(FLOW);
    site.set("load", "fail");
    let due = site.fire_to("extract", "failed");
    site.clear("load", "fail");
    let day = &instant(due)[..10];

    let of_root = advised(&site.hears("ops", &["extract failure"])["text"], "");
    let of_step = advised(&site.hears("team", &["load failure"])["text"], "");
    assert_eq!([&of_root, &of_step], [&format!("repair extract {day}"), &format!("repair load {day}")]);
    assert_eq!(advised(&site.why("extract", due)["advice"], ""), of_root);
    assert_eq!(advised(&site.why("publish", due)["advice"], ""), format!("repair publish {day}"));

    site.set("load", "hold");
    site.client().ok(&of_step);
    site.wait_starts("load", 2);
    site.client().ok(&of_root);
    site.clear("load", "hold");
    site.ends("extract", due, "done");
    paste_twice(&site, &of_root);
    assert_eq!(["extract", "load", "publish"].map(|step| site.done(step)), [[due]; 3]);
    assert!(!site.why("extract", due)["advice"].to_string().contains("chrono-flow repair"));
}

#[test]
fn the_advice_for_a_frequent_job_repairs_only_its_own_time() {
    let site = Site::new("{name: sync}");
    site.set("sync", "fail");
    let [first, second] = [(); 2].map(|()| site.fire_to("sync", "failed"));
    site.clear("sync", "fail");

    paste_twice(&site, &advised(&site.why("sync", first)["advice"], ""));
    assert_eq!(site.done("sync"), [first]);
    site.ends("sync", second, "failed");
}

#[test]
fn the_advice_for_a_manual_run_names_that_run() {
    let site = Site::new("{name: sync, notify: {to: [ops]}}");
    past_days(&site, "sync", 1);
    site.set("sync", "fail");
    let due = site.run_to("sync", "failed");
    site.clear("sync", "fail");

    let command = advised(&site.hears("ops", &["sync failure"])["text"], "");
    assert_eq!(command, format!("repair sync --run {}", site.run_id("sync", due)));
    assert_eq!(advised(&site.why("sync", due)["advice"], ""), command);
    paste_twice(&site, &command);
    assert_eq!(site.done("sync"), [due]);
}

#[test]
fn the_advice_of_a_message_stops_at_a_manual_run_that_came_after_it() {
    let site = Site::new("{name: pay, notify: {to: [ops]}}");
    site.set("pay", "fail");
    let due = site.fire_to("pay", "failed");
    site.clear("pay", "fail");
    let command = advised(&site.hears("ops", &["pay failure"])["text"], "");
    let manual = site.run_to("pay", "done");

    site.client().fails(&command, "--force");
    let advice = site.why("pay", due)["advice"].clone();
    assert_eq!(advised(&advice, ""), advised(&advice, "--force"), "\"Why?\" advises no repair that would only stop");
    assert_has(&advice, &format!("run mark-done {}", site.run_id("pay", due)));
    assert_eq!(site.done("pay"), [manual]);
}

#[test]
fn the_report_of_a_backfill_advises_the_repair_of_all_its_times() {
    let site = Site::new("{name: list, overlap: skip, notify: {to: [ops]}}\n{name: send, after: [list]}");
    let days = past_days(&site, "list", 1);
    site.set("send", "fail");
    site.backfill("list", &days, "missing");
    site.clear("send", "fail");

    paste_twice(&site, &advised(&site.messages("ops", 1)[0]["data"]["text"], "--all"));
    assert_eq!(["list", "send"].map(|step| site.done(step)), [days; 2]);
}

#[test]
fn the_digest_of_many_timers_advises_a_repair_that_takes_them_all() {
    const TIMERS: usize = 101;
    let site = Site::new("{name: mail, overlap: allow, notify: {to: [ops]}}");
    // The digest waits until all have failed. Its advice goes by the state at its delivery.
    site.answer("ops", 503);
    site.set("mail", "fail");
    let (path, due) = (site.path("mail"), now_ms());
    for key in 0..TIMERS {
        site.admin.send(&format!("PUT {path}/timers/{key}"), json!({"at": instant(due)}), 201);
    }
    site.has_metric("mail", "failures", TIMERS as u32);
    site.answer("ops", 200);
    let command = advised(&site.messages("ops", 1)[0]["data"]["text"], "--since");
    site.clear("mail", "fail");
    assert_eq!(advised(&site.why("mail", due)["advice"], "--all"), command);

    paste_twice(&site, &command);
    eventually("all are done", || (site.done("mail").len() >= TIMERS).then_some(()));
    assert_eq!(site.done("mail").len(), TIMERS);
}

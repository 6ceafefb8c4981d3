//! `notify.finish_by`: work that is not done in time is told once, and shown everywhere until it is done.

use rusqlite::Connection;
use serde_json::{Value, json};

use super::advice::{advised, paste_twice};
use super::site::{DAY_MS, Site, assert_has};
use crate::api::instant_ms;
use crate::server::{eventually, now_ms, wait_until_ms};

fn deadline(site: &Site, job: &str) -> Value {
    site.admin.get(&format!("{}/deadline", site.path(job)))
}

#[track_caller]
fn reaches(site: &Site, job: &str, state: &str) -> Value {
    eventually(&format!("{job} is {state}"), || Some(deadline(site, job)).filter(|it| it["state"] == state))
}

/// Gives the job or folder at this path a deadline in a few seconds, and returns that.
fn set_soon(site: &Site, path: &str, job: &str) -> i64 {
    eventually("the rule comes in time", || {
        let at = (now_ms() / 1_000 + 3) * 1_000;
        let time = jiff::Timestamp::from_millisecond(at).unwrap().strftime("%T").to_string();
        site.admin.send(&format!("PATCH {path}"), json!({"notify": {"finish_by": time}}), 200);
        // A folder's rule counts from the leader's next look.
        let is_settled = |it: &Value| !path.contains("folders") || it["state"] != "pending";
        let shown = eventually("it counts", || Some(deadline(site, job)).filter(|it| is_settled(it) || instant_ms(&it["at"]) > at));
        (instant_ms(&shown["at"]) < at + DAY_MS).then_some(at)
    })
}

#[test]
fn a_report_without_its_file_is_overdue_everywhere_until_the_file_comes() {
    let mut site = Site::new(
        "{name: poll, idle_exit_codes: [3]}
         {name: report, after: [poll], notify: {to: [ops]}}",
    );
    site.set("poll", "idle");
    let due = site.fire_to("poll", "done idle");
    let at = set_soon(&site, &site.path("report"), "report");
    let message = site.hears("ops", &["report overdue"]);
    assert_eq!(instant_ms(&message["occurrences"][0]["deadline"]), at);
    assert_has(&message["link"], &site.path("report"));
    let text = reaches(&site, "report", "overdue")["text"].as_str().unwrap().to_owned();
    assert_has(&text, "nothing to do");
    let pages = ["/deadlines".to_owned(), "/ui/".to_owned(), format!("/ui{}", site.path("report"))].map(|it| site.admin.0.get(&it).text);
    let printed = ["job show report", "job list"].map(|command| site.client().ok(command));
    for answer in pages.into_iter().chain(printed).chain([message.to_string(), site.why("report", due).to_string()]) {
        assert_has(answer, &text);
    }

    site.server.stop();
    site.start_again();
    site.fire_to("poll", "done idle");
    site.has_metric("report", "overdue", 1);
    site.hears("ops", &[]);
    site.clear("poll", "idle");
    site.fire_to("poll", "done");
    site.hears("ops", &["report recovery"]);
    reaches(&site, "report", "late");
    site.has_metric("report", "overdue", 0);
}

#[test]
fn the_new_rule_of_a_folder_counts_earlier_work_and_a_repair_ends_its_alarm() {
    let site = Site::new(
        "{name: f/poll, idle_exit_codes: [3], notify: {to: [ops]}}
         {name: f/load, notify: {to: [ops]}}",
    );
    site.fire_to("f/poll", "done");
    site.set("f/poll", "idle");
    site.fire_to("f/poll", "done idle");
    site.set("f/load", "fail");
    let due = site.fire_to("f/load", "failed");
    set_soon(&site, "/folders/f", "f/poll");
    site.hears("ops", &["f/load failure", "f/load overdue"]);
    reaches(&site, "f/poll", "met");
    site.clear("f/load", "fail");
    site.run_to("f/load", "done");
    site.hears("ops", &[]);
    site.repeat("f/load", due);
    site.hears("ops", &["f/load recovery"]);
}

#[test]
fn a_slow_flow_is_overdue_for_its_root_and_its_waiting_step_without_the_database() {
    let site = Site::new(
        "{name: f/load, notify: {to: [ops]}}
         {name: f/report, after: [f/load], notify: {to: [team], remind_after_s: 1}}",
    );
    let other = Connection::open(site.place.path("data/chrono-flow.sqlite")).unwrap();
    other.busy_timeout(std::time::Duration::from_secs(20)).unwrap();
    other.execute_batch("BEGIN EXCLUSIVE").unwrap();
    site.set("f/load", "hold");
    site.fire("f/load");
    set_soon(&site, "/folders/f", "f/load");
    assert_has(&site.hears("ops", &["f/load overdue"])["text"], "has not ended");
    assert_has(&site.messages("team", 2)[1]["data"]["text"], "This is a reminder");
    site.clear("f/load", "hold");
    site.hears("ops", &["f/load recovery"]);
    reaches(&site, "f/report", "late");
}

#[test]
fn a_deadline_in_an_outage_is_told_afterwards_and_outlasts_the_ledger() {
    let mut site = Site::new("{name: poll, idle_exit_codes: [3], notify: {to: [ops]}}");
    site.set("poll", "idle");
    site.fire_to("poll", "done idle");
    let at = set_soon(&site, &site.path("poll"), "poll");
    site.server.kill();
    site.server.wait_exit();
    wait_until_ms(at + 1);
    site.start_again();
    site.hears("ops", &["poll overdue"]);
    site.restore();
    site.hears("ops", &["poll overdue"]);
    assert_eq!(instant_ms(&reaches(&site, "poll", "overdue")["at"]), at);
}

#[test]
fn a_deadline_after_a_restore_says_that_the_original_may_have_repaired_the_work() {
    let mut site = Site::new("{name: bill, notify: {to: [ops]}}");
    site.set("bill", "fail");
    site.fire_to("bill", "failed");
    site.hears("ops", &["bill failure"]);
    site.restore();
    set_soon(&site, &site.path("bill"), "bill");
    let told = site.hears("ops", &["bill overdue"]);
    assert_has(&told["text"], "is from a backup");
    site.client().fails(&advised(&told["text"], ""), "from a backup");
}

#[test]
fn a_deadline_does_not_doubt_a_result_that_came_after_the_restore() {
    let mut site = Site::new("{name: bill, notify: {to: [ops]}}");
    site.set("bill", "fail");
    site.fire_to("bill", "failed");
    site.hears("ops", &["bill failure"]);
    site.restore();
    site.client().fails("run repeat bill --unknown --wait", "occurrence: failed");
    site.hears("ops", &["bill failure"]);
    set_soon(&site, &site.path("bill"), "bill");
    let told = site.hears("ops", &["bill overdue"]).to_string();
    assert!(!told.contains("backup") && told.contains("chrono-flow repair bill"), "{told}");
}

#[test]
fn the_deadline_of_a_step_advises_a_repair_that_keeps_the_steps_before_it() {
    let mut site = Site::new(
        "{name: pay}
         {name: report, after: [pay], notify: {to: [ops]}}",
    );
    site.set("report", "fail");
    site.fire_to("pay", "failed");
    site.hears("ops", &["report failure"]);
    site.restore();
    set_soon(&site, &site.path("report"), "report");
    let told = site.hears("ops", &["report overdue"]);
    site.clear("report", "fail");
    paste_twice(&site, &format!("{} --force", advised(&told["text"], "")));
    assert_eq!(["pay", "report"].map(|step| site.done(step).len()), [1, 1]);
}

#[test]
fn the_repair_of_one_step_leaves_the_doubt_about_another() {
    let mut site = Site::new(
        "{name: pay}
         {name: x, after: [pay]}
         {name: z, after: [pay], notify: {to: [ops]}}",
    );
    ["x", "z"].into_iter().for_each(|step| site.set(step, "fail"));
    site.fire_to("pay", "failed");
    site.hears("ops", &["z failure"]);
    site.restore();
    site.clear("x", "fail");
    site.client().fails("run repeat pay --only x --unknown --wait", "occurrence: failed");
    set_soon(&site, &site.path("z"), "z");
    assert_has(&site.hears("ops", &["z overdue"])["text"], "is from a backup");
    site.client().fails("run resume pay --wait", "its result is from a backup");
}

#[test]
fn a_mark_of_idle_work_ends_the_alarm() {
    let site = Site::new(
        "{name: f/poll, idle_exit_codes: [3], notify: {to: [team]}}
         {name: f/report, after: [f/poll], notify: {to: [ops]}}",
    );
    site.set("f/poll", "idle");
    let due = site.fire_to("f/poll", "done idle");
    set_soon(&site, "/folders/f", "f/report");
    for (job, target) in [("f/report", "ops"), ("f/poll", "team")] {
        site.hears(target, &[&format!("{job} overdue")]);
        site.ask("mark-done", job, due, json!({"reason": "it came by mail"}), 202);
        site.hears(target, &[&format!("{job} recovery")]);
        site.ends(job, due, "done marked_done");
    }
    assert!(site.started("f/report").is_empty());
}

#[test]
fn the_pages_do_not_call_an_overdue_job_done() {
    let site = Site::new("{name: report, notify: {to: [ops]}}");
    site.set("report", "fail");
    site.fire_to("report", "failed");
    set_soon(&site, &site.path("report"), "report");
    reaches(&site, "report", "overdue");
    site.clear("report", "fail");
    site.run_to("report", "done");

    let page = site.admin.0.get(&format!("/ui{}", site.path("report"))).text;
    let headline = page.split_once(r#"data-live="state""#).unwrap().1.split_once("actions").unwrap().0;
    assert!(headline.contains("Overdue") && !headline.contains("Done"), "{headline}");
    let list = site.admin.0.get("/ui/jobs").text;
    let cell = list.rsplit_once("Overdue").unwrap().1.split_once("</td>").unwrap().0;
    assert!(!cell.contains("Done"), "{cell}");
}

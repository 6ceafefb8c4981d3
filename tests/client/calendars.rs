//! Calendars by flags and in files, skips, and backfills. 1 January 2097 is a Tuesday.

use jiff::{Timestamp, ToSpan};
use serde_json::json;

use crate::flows::has;
use crate::server::{Place, eventually};
use crate::shell::Shell;
use crate::simulated::serve;

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[track_caller]
fn apply(shell: &Shell, text: &str, flags: &str, code: i32) -> String {
    let left = shell.run_with_input(&words(&format!("apply -f - {flags}")), text);
    assert_eq!(left.code, code, "{}{}", left.out, left.err);
    left.out + &left.err
}

#[test]
fn set_changes_only_what_its_flags_name() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server).env("TZ", "Asia/Tokyo");
    let ok = |line: &str| shell.ok(&words(line));
    has(&shell.run(&words("calendar set w --window 22:00..04:00 --dry-run")).err, &["Sundays are closed too"]);
    ok("calendar set a/c --weekdays sun-thu --closed 2097-01-01..2097-01-03=Rest --window 2097-02-01T22:00..04:00=Patch");
    let changed = ok("calendar set a/c --open 2097-01-02 --remove 2097-01-03 --valid-until 2097-12-31");
    has(&changed, &["- closed Wed 2097-01-02 Rest\n- closed Thu 2097-01-03 Rest\n+ open Wed 2097-01-02\n+ valid_until"]);
    ok("calendar set a/c --unset closed --dry-run");
    has(&ok("calendar show a/c"), &["closed Tue 2097-01-01 Rest", "2097-02-01 22:00:00 JST..2097-02-02 04:00:00 JST Patch"]);
    ok("calendar set a/c --remove-window Patch --unset valid_until");
    has(&ok("calendar list"), &["a/c Mon, Tue, Wed, Thu, Sun 1 1 0\n"]);
    has(&shell.fails(2, &words("calendar set a/c --closed 03/04/2027")), &["ambiguous"]);
    ok("calendar delete a/c");
    has(&shell.fails(1, &words("calendar show a/c")), &["no_such_calendar"]);
}

#[test]
fn previews_show_moves_and_skips_in_the_zone_of_the_job() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server).env("TZ", "UTC");
    let (ok, next) = (|line: &str| shell.ok(&words(line)), || shell.json(&words("job next j -n 2"))["next"].clone());
    ok("calendar set c --closed 2097-01-01=Rest");
    let days = "--time-zone Asia/Tokyo --calendar c --when-closed next";
    ok(&format!("job create j --command true --schedule @monthly --starts-at 2097-01-01 {days}"));
    for line in ["job next j", "job show j", &format!("schedule next @monthly --from 2096-12-31 {days}")] {
        has(&ok(line), &["Tue 2097-01-01 00:00:00 +09:00 moves to Wed 2097-01-02", "Rest"]);
    }
    has(&ok("why j 2097-01-01"), &["not due at that time. That day's run", "Rest", "will move to the 2nd"]);
    assert!(!ok("why j 2097-01-03").contains("That day's run"));
    ok("job edit j --when-closed skip");
    has(&ok("why j 2097-01-01"), &["will be skipped, because 1 January is Rest"]);
    ok("job edit j --calendar= --schedule @daily --business-days -1,3");
    assert_eq!(next(), json!(["2097-01-02T15:00:00Z", "2097-01-30T15:00:00Z"]));
    let offline = words("schedule next @daily --from 2097-01-01 --time-zone Asia/Tokyo --business-days -1,3 -n 2");
    assert_eq!(shell.json(&offline)["next"], next());
    has(&ok("job skip j 2097-01-03"), &["Thu 2097-01-03 00:00:00 +09:00 (Asia/Tokyo) will not start"]);
    assert_eq!(next()[0], "2097-01-30T15:00:00Z");
    let daily = "{name: j, command: 'true', schedule: '@daily', time_zone: Asia/Tokyo, starts_at: 2097-01-02}";
    has(&apply(&shell, daily, "--dry-run", 0), &["after the change: Wed 2097-01-02 00:00, Fri 2097-01-04 00:00"]);
    ok("job skip j --undo");
    assert_eq!(next()[0], "2097-01-02T15:00:00Z");
}

#[test]
fn a_backfill_needs_consent_and_its_result_is_the_exit_code() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server).env("TZ", "UTC");
    let ok = |line: &str| shell.ok(&words(line));
    ok("job create j --command true --schedule @yearly --time-zone Asia/Tokyo");
    let start = "job backfill j --from 2020-01-01 --until 2022-01-01 --only all";
    has(&ok(&format!("{start} --dry-run")), &["times Wed 2020-01-01 00:00:00 +09:00\n Fri 2021-01-01", "Asia/Tokyo", "2 of 2"]);
    has(&shell.fails(2, &words(start)), &["Add --yes"]);
    assert_eq!(ok("backfill list -o name"), "");
    ok("job create step --command true --after j");
    has(&ok(&format!("{start} --yes --wait")), &["succeeded: 2 of 2"]);
    for run in ok("run list -o name").lines() {
        has(&shell.fails(1, &["run", "again", run]), &["belongs to a backfill", "chrono-flow repair ", &format!("--run {run}")]);
        let page = server.api().get(&format!("/ui/runs/{run}")).text;
        assert!(page.contains("/ui/jobs/1/backfill?") && page.contains("only=all") && !page.contains("value=\"again"), "{page}");
    }
    server.api().delete(&json!({"id": 2}));
    ok("job edit j --command false");
    shell.fails(1, &words(&format!("{start} --yes --wait")));
    assert_eq!(ok("run list --backfill j -o name").lines().count(), 2);
    ok("job edit j --worker-selector nobody=here");
    let id = ok(&format!("{start} --yes -o name"));
    for (verb, state) in [("pause", "paused"), ("resume", "running"), ("cancel", "cancelled")] {
        assert_eq!(shell.json(&["backfill", verb, "j"])["state"], state);
    }
    shell.fails(1, &["backfill", "show", &id[..20], "--wait"]);
}

#[test]
fn a_skipped_run_offers_a_backfill_that_runs_it() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&words("calendar set c --weekdays none"));
    shell.ok(&words("job create j --command true --calendar c --at 7s"));
    eventually("it is skipped", || shell.ok(&words("run list --until now")).contains("skipped").then_some(()));
    let run = &shell.json(&words("run list"))[0];
    let is_offered = || server.api().get(&format!("/ui/runs/{}", run["id"].as_str().unwrap())).text.contains("Backfill this run");
    assert!(!is_offered());
    has(&shell.run(&words("job backfill j --from 1h --until now")).err, &["not a working day"]);
    has(&server.api().get("/ui/jobs/1/backfill?from=1h").text, &["Nothing to run", "not a working day", "until today, "]);
    shell.ok(&words("calendar set c --weekdays mon-sun --window 2020-01-01..2097-01-01"));
    assert!(is_offered());
    let later = run["scheduled_at"].as_str().unwrap().parse::<Timestamp>().unwrap() + 1.millisecond();
    has(&server.api().get(&format!("/jobs/1/explain?at={later}")).text, &["That day's run", "was skipped", "not a working day"]);
    for line in [&format!("run show {}", shell.ok(&words("run list -o name"))), "why j"] {
        let shown = shell.ok(&words(line));
        let offer = shown.lines().find_map(|line| line.split_once("chrono-flow job backfill")).expect(&shown).1;
        assert_eq!(shell.json(&words(&format!("job backfill --dry-run {offer}")))["total"], 1);
    }
}

#[test]
fn files_create_calendars_before_their_jobs_and_prune_them_after() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let job = "name: a/j\ncommand: x\nschedule: '@daily'\ntime_zone: UTC\nstarts_at: 2097-01-01\ncalendar: a/c\n";
    let calendar = "calendar: a/c\nweekdays: sun-thu\nclosed:\n  2097-01-01: Rest\n  2097-01-03: ''\nopen: [2097-01-05]\n\
                    windows: [{from: 2097-02-01 22:00, until: 2097-02-02}]\nvalid_until: 2097-12-31\n";
    let (both, runs) = (format!("{job}---\n{calendar}"), "next runs: Wed 2097-01-02 00:00, Sat 2097-01-05 00:00, Sun");
    has(&apply(&shell, job, "--dry-run", 1), &["there is no calendar `a/c`"]);
    has(&apply(&shell, &both, "", 0), &[runs, "2 created"]);
    has(&apply(&shell, &job.replace("a/j", "b"), "--dry-run", 0), &[runs]);
    has(&apply(&shell, job, "--prune a", 1), &["the calendar `a/c` has no document, but the job `a/j` names it"]);
    let export = shell.ok(&["export", "a"]);
    has(&apply(&shell, "calendar: other", "--prune a", 0), &["- job a/j\n- calendar a/c\n"]);
    apply(&shell, &export, "", 0);
    has(&apply(&shell, &both, "--prune a", 0), &["no changes: 2"]);
}

#[test]
fn a_change_names_the_runs_that_it_loses() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let [today, tomorrow, due] = [0, 24, 48].map(|hours| (Timestamp::now() + hours.hours()).strftime("%F").to_string());
    shell.ok(&words("calendar set c --weekdays mon-sun"));
    shell.ok(&words(&format!("job create j --command true --time-zone UTC --at {due} --calendar c --when-closed previous")));
    let lost = format!("`j` loses its run of {due}T00:00:00Z");
    has(&apply(&shell, &format!("{{calendar: c, weekdays: [], open: [{today}]}}"), "--dry-run", 0), &[&lost]);
    has(&shell.run(&words(&format!("calendar set c --closed {tomorrow}..{due}"))).err, &[&lost]);
}

#[test]
fn a_change_names_the_skip_that_a_business_day_leaves_behind() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&words("calendar set c"));
    shell.ok(&words("job create j --command true --schedule @daily --starts-at 2096-12-20 --calendar c --business-days 1"));
    shell.ok(&words("job skip j"));
    let told = "For `j`, 1 January is no longer in `business_days`";
    has(&apply(&shell, "{calendar: c, weekdays: [mon]}", "--dry-run", 0), &[told]);
    has(&shell.run(&words("calendar set c --closed 2097-01-01")).err, &[told]);
}

#[test]
fn a_server_without_calendars_still_exports() {
    let (shell, requests) = serve(|request, _| match request.split('?').next().unwrap() {
        "GET /whoami" => (200, json!({"name": "a", "grants": []})),
        "GET /jobs" => (200, json!([{"name": "a/j", "command": "x"}])),
        "GET /calendars" => (404, json!({"status": 404, "code": "not_found", "title": "Not Found", "detail": "no such route"})),
        _ => (200, json!([])),
    });
    has(&shell.ok(&["export", "a"]), &["name: a/j"]);
    assert!(requests.lock().unwrap().contains(&"GET /calendars".to_owned()));
}

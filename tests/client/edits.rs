//! An edit or a deletion of a job warns of the other things that it breaks.

use serde_json::{Value, json};

use chrono_flow_api::warnings::Around;
use chrono_flow_api::warnings::times::today_changed;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::{Job, JobId, JobSpec, Marks, UnixMs};

use crate::flows::{create, has, words};
use crate::teams::{Caller, Teams};

struct Alone;

impl Around for Alone {
    fn job(&self, _: &str) -> Option<Job> {
        None
    }

    fn agenda(&self, job: &Job) -> Option<Agenda> {
        Some(Agenda::new(job, JobFires::of(job).unwrap(), None, Marks::default()))
    }
}

/// The warning for an edit on a Wednesday at noon.
fn at_noon(old: &str, name: &str, new: &str, hours_since_edit: i64) -> String {
    at_noon_if(true, old, name, new, hours_since_edit)
}

fn at_noon_if(is_enabled: bool, old: &str, name: &str, new: &str, hours_since_edit: i64) -> String {
    let now: UnixMs = serde_json::from_value(json!("2027-03-17T12:00:00Z")).unwrap();
    let updated_at = now - hours_since_edit * 3_600_000;
    let spec = JobSpec { is_enabled, ..JobSpec::new("a", old, "x") };
    let old = Job { id: JobId(1), revision: 2, created_at: UnixMs(0), updated_at, effective_from: updated_at, spec };
    let (schedule, zone) = new.split_once(" in ").unwrap_or((new, "UTC"));
    let new = JobSpec { time_zone: zone.into(), is_enabled, ..JobSpec::new(name, schedule, "x") };
    today_changed(&old, &new, &Alone, now).map(|warning| warning.to_string()).unwrap_or_default()
}

#[test]
fn a_new_time_names_the_day_the_week_or_the_month_whose_run_it_doubles_or_drops() {
    for (old, new, told) in [
        ("0 6 * * *", "0 18 * * *", "runs twice today: it was due on 2027-03-17 at 06:00"),
        ("0 18 * * 3", "0 6 * * 3", "does not run today"),
        ("0 11,22 * * *", "0 13,22 * * *", "One time of the schedule runs twice today: it was due on 2027-03-17 at 11:00"),
        ("0 6,13,22 * * *", "0 6,11,22 * * *", "no longer due on 2027-03-17 at 13:00"),
        ("0 6 1,15 * *", "0 6 1,25 * *", "twice this month"),
        ("0 6 * * 1", "0 6 * * 5", "twice this week"),
        ("0 6 28 * *", "0 6 1 * *", "does not run this month"),
        ("0 18 * * *", "0 18 * * * in Asia/Tokyo", "--from 2027-03-17T09:00:00Z"),
        ("0 18 * * *", "0 18 * * * in Pacific/Auckland", "no longer due on 2027-03-17"),
    ] {
        has(&at_noon(old, "a", new, 1_000), &[told]);
    }
    for (old, new) in [("0 6 * * 1", "0 6 * * 2"), ("0 6 * * *", "0 6 * * 5"), ("H * * * *", "H * * * *"), ("* * * * * *", "0 18 * * *")] {
        assert_eq!(at_noon(old, "b", new, 1_000), "", "{old} to {new}");
    }
    assert_eq!(at_noon("0 6,18 * * *", "a", "0 7,19 * * *", 1_000), "");
    // An earlier edit of today hides nothing.
    has(&at_noon("0 6 * * *", "a", "0 18 * * *", 1), &["may run twice today"]);
    has(&at_noon("0 18 * * *", "a", "0 6 * * *", 1), &["may not run today"]);
}

#[test]
fn a_pause_around_an_edit_hides_no_warning() {
    has(&at_noon_if(false, "0 6 * * *", "a", "0 18 * * *", 1), &["may run twice today"]);
    has(&at_noon_if(false, "0 18 * * *", "a", "0 6 * * *", 1), &["not run today"]);
    assert_eq!(at_noon_if(false, "0 6 * * *", "a", "0 18 * * *", 7), "", "the pause has skipped the first run");
}

#[test]
fn whoever_moves_a_skipped_run_is_told() {
    let teams = Teams::start();
    let admin = teams.admin();
    let job = |schedule: &str| json!({"name": "pay", "command": "x", "schedule": schedule});
    apply(&admin, "", job("0 22 29 2 *"));
    admin.shell.ok(&words("job skip pay"));
    assert!(!apply(&admin, "", job("0 21,22 29 2 *")).contains("[skip_lost]"));
    for flags in [" --dry-run", ""] {
        has(&apply(&admin, flags, job("30 22 29 2 *")), &["T22:00:00Z", "[skip_lost]"]);
    }
    has(&admin.get("/ui/jobs/1").text, &["no longer due then"]);
    has(&admin.shell.run(&["job", "edit", "pay", "--schedule", "40 22 29 2 *"]).err, &["[skip_lost]"]);
    admin.shell.ok(&words("job skip pay --undo"));
    assert_eq!(rename(&admin, "pay", "wages"), "");
}

#[test]
fn a_new_name_that_moves_h_across_the_present_is_warned_of() {
    let told = Vec::from_iter(('b'..='z').map(|name| at_noon("H H * * *", &name.to_string(), "H H * * *", 1_000)));
    assert!(told.iter().any(String::is_empty));
    has(&told.concat(), &["`H` depends on the name", "2027-03-17"]);
}

fn apply(caller: &Caller, flags: &str, documents: Value) -> String {
    let left = caller.shell.run_with_input(&words(&format!("apply -f -{flags}")), &documents.to_string());
    assert!(!left.err.contains("error"), "{}", left.err);
    left.err
}

fn rename(caller: &Caller, old: &str, new: &str) -> String {
    let left = caller.shell.run(&["job", "edit", old, "--name", new]);
    assert_eq!(left.code, 0, "{}", left.err);
    left.err
}

#[test]
fn whoever_takes_the_job_of_a_target_away_is_told() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "ops/page", "true");
    admin.shell.ok(&words("target set pager kind=job job=ops/page"));
    let told = ["`pager`", "[target_broken]"];
    has(&rename(&admin, "ops/page", "ops/call"), &told);
    assert_eq!(rename(&admin, "ops/call", "ops/page"), "");
    has(&admin.get("/ui/jobs/1/delete").text, &["pager", "[target_broken]"]);
    let other = json!({"name": "ops/other", "command": "x"});
    has(&apply(&admin, " --prune ops --dry-run", json!([other])), &told);
    let follows = json!({"target": "pager", "kind": "job", "job": "ops/other"});
    assert!(!apply(&admin, " --prune ops --dry-run", json!([other, follows])).contains("[target_broken]"));
    has(&admin.shell.run(&words("job delete ops/page")).err, &told);
}

#[test]
fn a_move_tells_that_it_silences_the_job_and_breaks_its_hook() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "page", "true");
    create(&admin.shell, "a/job", "true");
    admin.shell.ok(&words("target set pager kind=job job=page"));
    apply(&admin, "", json!([{"folder": "a", "notify": {"to": ["pager"]}}, {"hook": "a/push", "job": "a/job"}]));
    assert_eq!(rename(&admin, "a/job", "a/sub/job"), "");
    let draft = admin.form("/ui/save?id=2&view=form", "name=b/job&command=true&what=command&show=form").text;
    for text in [draft, rename(&admin, "a/sub/job", "b/job")] {
        has(&text, &["notify_lost", "a/push", "hook_broken"]);
    }
    assert_eq!(rename(&admin, "b/job", "c/job"), "");
}

#[test]
fn a_deletion_names_the_hook_that_it_breaks() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "a/job", "true");
    create(&admin.shell, "a/other", "true");
    apply(&admin, "", json!([{"hook": "a/push", "job": "a/job"}]));
    assert!(!admin.shell.run(&words("job delete a/other")).err.contains("hook_broken"));
    has(&admin.shell.run(&words("job delete a/job")).err, &["`a/push`", "[hook_broken]"]);
}

#[test]
fn an_edit_names_the_open_run_whose_value_it_drops() {
    let teams = Teams::start();
    let admin = teams.admin();
    let job = |parameters| json!({"name": "mail", "command": "false", "parameters": parameters, "retry": {"max_attempts": 9}});
    let step = |parameters| json!({"name": "step", "command": "true", "parameters": parameters, "after": ["mail"]});
    apply(&admin, "", json!([job(json!({"P": "all", "Q": "1"})), step(json!({"P": "all"}))]));
    admin.shell.ok(&words("job run mail --flow -p P=c42"));
    assert_eq!(apply(&admin, "", job(json!({"P": "all"}))), "");
    let told = ["`P`", "run cancel", "[value_dropped]"];
    has(&apply(&admin, " --dry-run", step(json!({}))), &told);
    has(&apply(&admin, "", step(json!({}))), &told);
    has(&admin.shell.run(&words("job edit mail --unset parameters.P")).err, &told);
}

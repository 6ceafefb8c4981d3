//! Changes that could lose work or a setting: they keep it, or they warn.

use serde_json::{Value, json};

use crate::flows::{create, has, words};
use crate::shell::Shell;
use crate::teams::Teams;
use crate::wait::eventually;

/// Returns all that it prints.
#[track_caller]
fn apply(shell: &Shell, documents: &str) -> String {
    let left = shell.run_with_input(&words("apply --prune / -f -"), documents);
    assert_eq!(left.code, 0, "{}", left.err);
    left.out + &left.err
}

#[test]
fn needs_by_due_time_and_reminders_survive_an_export() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    create(&shell, "import", "true");
    create(&shell, "report --needs import=due --notify-remind-after-s 2h", "true");
    has(&shell.ok(&words("job show report")), &["needs import by due time", "remind_after_s=7200"]);
    let export = shell.ok(&["export"]);
    assert!(!export.contains("within_s"), "{export}");
    has(&apply(&shell, &export), &["no changes"]);
    for _ in 0..2 {
        assert_eq!(shell.json(&words("job edit report --unset notify.remind_after_s"))["notify"].get("remind_after_s"), None);
    }
    has(&apply(&shell, &export), &["notify.remind_after_s: none -> 7200"]);
    shell.ok(&words("job delete report"));
    has(&apply(&shell, &export), &["needs: import by due time"]);

    let older = Teams::with(&[("CHRONO_FLOW_LEVEL_MAX", "6")]);
    for documents in [
        &export,
        "{folder: a, notify: {remind_after_s: 60}}",
        "{folder: a, notify: {finish_by: 06:00}}",
        "{name: a, command: x, notify: {finish_by: 06:00}}",
    ] {
        has(&older.admin().shell.run_with_input(&words("apply --dry-run -f -"), documents).err, &["level 7"]);
    }
}

#[test]
fn only_a_client_that_knows_the_deadline_removes_it() {
    let teams = Teams::start();
    let admin = teams.admin();
    let deadline = |path| admin.get(path).expect(200)["notify"].get("finish_by").cloned();
    for (path, name) in [("/folders/a", "folder: a"), ("/notifications", "notifications: all")] {
        let unquoted = format!("{name}\nnotify:\n  finish_by: 16:30:00");
        apply(&admin.shell, &unquoted);
        admin.send("PUT", path, json!({"notify": {"remind_after_s": null}})).expect(200);
        for wrong in [json!("24:00"), json!("6:00"), json!("06:00:60"), json!("06:00Z"), json!("+6:00"), json!(""), json!(600)] {
            has(&admin.send("PUT", path, json!({"notify": {"finish_by": wrong}})).text, &["notify.finish_by", "HH:MM or HH:MM:SS"]);
        }
        assert_eq!(deadline(path), Some(json!("16:30")));
        for same in [unquoted, admin.shell.ok(&["export"])] {
            has(&apply(&admin.shell, &same), &["no changes"]);
        }
        has(&apply(&admin.shell, name), &["notify.finish_by: \"16:30\" -> none"]);
        assert_eq!(deadline(path), None);
    }
}

#[test]
fn only_a_client_that_knows_the_reminder_removes_it() {
    let teams = Teams::start();
    let admin = teams.admin();
    let reminder = |path| admin.get(path).expect(200)["notify"]["remind_after_s"].clone();
    for (path, name) in [("/folders/a", "folder: a"), ("/notifications", "notifications: all")] {
        apply(&admin.shell, &format!("{name}\nnotify: {{remind_after_s: 1h}}"));
        for body in [json!({"notify": {"after_failures": 2}}), json!({})] {
            admin.send("PUT", path, body).expect(200);
            assert_eq!(reminder(path), 3_600);
        }
        has(&apply(&admin.shell, &admin.shell.ok(&["export"])), &["no changes"]);
        has(&apply(&admin.shell, name), &["notify.remind_after_s: 3600 -> none"]);
        assert_eq!(reminder(path), Value::Null);
    }
    admin.shell.ok(&words("folder notify a remind_after_s=1m"));
    assert_eq!(reminder("/folders/a"), 60);
    admin.shell.ok(&words("folder notify a"));
    assert_eq!(reminder("/folders/a"), Value::Null);
}

#[test]
fn a_command_that_replaces_a_rule_or_a_target_names_what_it_drops() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    let said = |command: &str| shell.fails(0, &words(command));
    assert!(!said("target set ops kind=slack url=https://a.example folders=a").contains("all jobs may"));
    assert!(!said("folder notify a to=ops").contains("dropped"));
    assert!(!said("folder notify a to=ops after_failures=2").contains("dropped"));
    has(&said("folder notify a finish_by=06:00"), &[r#"`to` (["ops"])"#, "`after_failures` (2)"]);
    has(&said("target set ops kind=slack url=https://b.example"), &["all jobs may now use this target", "folders=a"]);
}

#[test]
fn a_forced_deletion_warns_and_each_team_sees_its_own_troubles() {
    let teams = Teams::start();
    let admin = teams.admin();
    for job in ["a/root", "a/middle --after a/root", "b/end --after a/middle", "c/end --after a/middle"] {
        create(&admin.shell, job, "true");
    }
    has(&admin.shell.fails(0, &words("job delete a/middle --force")), &["warning:", "b/end, c/end", "CHRONO_FLOW_LAST_SUCCESS_AT"]);
    let soon = jiff::Zoned::now().date() + jiff::Span::new().days(3);
    for calendar in ["b/days", "c/days"] {
        admin.shell.ok(&["calendar", "set", calendar, "--valid-until", &soon.to_string()]);
    }
    let team = teams.caller(&[("viewer", "b")]);
    let troubles = eventually("the team sees both troubles", || {
        Some(team.get("/cluster").text).filter(|text| text.contains("parent_deleted") && text.contains("calendar_ends"))
    });
    has(&troubles, &["`b/end`", "`b/days`"]);
    assert!(!troubles.contains("`a/") && !troubles.contains("`c/"), "{troubles}");
    let others = teams.caller(&[("viewer", "a")]).get("/cluster").text;
    assert!(!others.contains("parent_deleted") && !others.contains("calendar_ends"), "{others}");
}

#[test]
fn a_one_time_job_whose_run_waits_is_exported_and_a_pause_warns() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    create(&shell, "a/once --at 12s --jitter-s 3600 --worker-selector site=none --start-deadline-s 1d", "true");
    create(&shell, "b/next --needs a/once=1d", "true");
    let job = eventually("its run waits", || Some(shell.json(&words("job show a/once"))).filter(|job| job["last_run"].is_object()));
    assert_eq!(job["is_done"], false);

    let export = shell.ok(&["export"]);
    has(&apply(&shell, &export), &["no changes: 2 up to date"]);
    let other = Teams::start();
    has(&apply(&other.admin().shell, &export), &["2 created", "saved without `at`"]);
    has(&apply(&other.admin().shell, &export), &["no changes"]);

    let repeat = format!("repair a/once --run {}", job["last_run"]["id"].as_str().unwrap());
    has(&shell.fails(0, &words("folder pause a")), &["drops the only run of `a/once`", &repeat]);
    shell.ok(&words("folder resume a"));
    assert_eq!(shell.json(&words("job show a/once"))["is_done"], false, "{}", shell.ok(&words("run list")));
    shell.ok(&words("job edit a/once --unset worker_selector"));
    shell.ok(&words(&format!("{repeat} --wait")));
    assert_eq!(shell.json(&words("job show a/once"))["is_done"], true);
}

#[test]
fn a_rename_by_pruning_warns_that_the_last_success_is_reset() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    apply(&shell, "{name: old, command: sync}");
    has(&apply(&shell, "{name: new, command: sync}"), &["`new`: It seems to replace `old`", "its last success is reset"]);
    assert!(!apply(&shell, "{name: other, command: report}").contains("warning"));
}

#[test]
fn a_rename_in_a_file_without_pruning_is_warned_of() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    let job = |name: &str, command: &str| format!("- {{name: {name}, schedule: '@daily', command: {command}}}\n");
    apply(&shell, &job("a/pay", "pay"));
    let warns = |documents: String| shell.run_with_input(&words("apply --dry-run -f -"), &documents).err.contains("Both do the work");
    assert!(warns(job("a/wages", "pay")));
    assert!(!warns(job("a/wages", "pay, working_dir: /srv")) && !warns(job("a/wages", "pay, business_days: [1]")));
    assert!(!warns(job("a/wages", "other")) && !warns(job("b/wages", "pay")) && !warns(job("a/pay", "pay") + &job("a/wages", "pay")));
}

//! The client names the likely mistake and the command that helps, and accepts what users type by habit.

use serde_json::{Value, json};

use crate::flows::{create, has, words};
use crate::teams::Teams;

/// The advice of `flow show` and of "Why?" for the last run of the job `root`.
fn advice(teams: &Teams) -> [String; 2] {
    let shell = teams.admin().shell;
    let run = shell.json(&words("run show root"));
    [shell.run(&words("flow show root")).err, shell.ok(&["why", "root", run["scheduled_at"].as_str().unwrap()])]
}

#[test]
fn a_repair_that_would_wait_for_a_drained_worker_names_the_way_to_another_one() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    teams.server.api().create(json!({"name": "root", "command": "true", "same_worker": true}));
    create(&shell, "step --after root", "false");
    shell.fails(1, &words("job run root --flow --wait"));
    shell.ok(&words("repair root --dry-run"));
    shell.ok(&words("worker drain standalone"));
    let [_, why] = advice(&teams);
    for text in [why, shell.fails(1, &words("repair root"))] {
        has(&text, &["`same_worker`", "--from root"]);
    }
}

#[test]
fn the_advised_repair_succeeds_once_the_rule_accepts_the_value() {
    let teams = Teams::start();
    let admin = teams.admin();
    create(&admin.shell, "root", r#"echo N=many > "$CHRONO_FLOW_VALUES""#);
    teams.server.api().create(json!({"name": "step", "after": ["root"], "command": "true", "parameters": {"N": {"type": "integer"}}}));
    has(&admin.shell.fails(1, &words("job run root --flow --wait")), &["`N`"]);
    let repair = format!("repair root --run {}", admin.shell.json(&words("run show root"))["id"].as_str().unwrap());
    advice(&teams).iter().for_each(|text| has(text, &[&repair]));
    has(&admin.shell.fails(1, &words(&format!("{repair} --wait"))), &["`N`"]);
    admin.send("PATCH", "/jobs/2", json!({"parameters": {"N": {"type": "text"}}})).expect(200);
    admin.shell.ok(&words(&format!("{repair} --wait")));
}

#[test]
fn a_runner_is_not_sent_to_a_repair() {
    let teams = Teams::start();
    create(&teams.admin().shell, "a/job", "false");
    for (role, may_repair) in [("runner", false), ("operator", true)] {
        let shell = teams.caller(&[(role, "a")]).shell;
        shell.fails(1, &words("job run a/job --wait"));
        let run = shell.json(&words("run show a/job"));
        assert_eq!(shell.fails(1, &words("run again a/job --wait")).contains("chrono-flow repair"), may_repair);
        let why = shell.ok(&["why", "a/job", run["scheduled_at"].as_str().unwrap()]);
        assert_eq!(why.contains("role `operator`"), !may_repair, "{why}");
    }
}

#[test]
fn why_of_a_root_has_the_warnings_of_its_steps() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    create(&shell, "root", "true");
    create(&shell, "dump --after root", "pg_dump | gzip");
    has(&shell.ok(&words("why root now")), &["the step `dump`", "[pipe_hides_failure]"]);
}

#[test]
fn why_knows_a_job_from_the_instant_of_its_creation() {
    let teams = Teams::start();
    let job = teams.server.api().create(json!({"name": "new", "command": "true", "schedule": "@yearly"}));
    has(&teams.admin().shell.ok(&["why", "new", job["updated_at"].as_str().unwrap()]), &["had just been created"]);
}

#[test]
fn a_list_of_failed_runs_says_that_it_leaves_out_time_outs() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    teams.server.api().create(json!({"name": "slow", "command": "sleep 60", "timeout_s": 1}));
    create(&shell, "other", "true");
    shell.run(&words("job run slow --wait"));
    has(&shell.run(&words("run list --state failed")).err, &["--state failed,timed_out,lost"]);
    for quiet in ["failed --job other", "failed,timed_out", "failed -o json", "failed --label a", "running"] {
        assert_eq!(shell.run(&words(&format!("run list --state {quiet}"))).err, "", "{quiet}");
    }
}

#[test]
fn a_mistyped_filter_gets_the_nearest_name() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    create(&shell, "billing/eu/a", "true");
    let said = |command: &str, name: &str| shell.run(&words(&format!("{command} {name}"))).err;
    for command in ["run list --folder", "run grep x --folder", "job history --folder", "job list"] {
        has(&said(command, "biling"), &["Did you mean `billing`?"]);
        assert!(!said(command, "billing/").contains("folder"), "{command}");
    }
    has(&said("run list --worker", "standalon"), &["Did you mean `standalone`?"]);
    assert_eq!(said("run list --worker", "standalone"), "");
}

#[test]
fn every_deletion_accepts_yes() {
    let teams = Teams::start();
    let deletions = ["target", "lock", "calendar", "secret", "hook", "access", "timer"].map(|noun| format!("{noun} delete a"));
    for command in deletions.iter().map(String::as_str).chain(["token revoke", "worker revoke"]) {
        teams.admin().shell.fails(1, &words(&format!("{command} b --yes")));
    }
}

#[test]
fn a_drain_and_its_end_take_a_pattern() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    for (command, state) in [("worker drain stand*", "draining"), ("worker drain * --undo", "ready")] {
        has(&shell.ok(&words(command)), &["worker standalone"]);
        assert_eq!(shell.json(&words("worker list"))[0]["state"], state);
    }
    has(&shell.fails(1, &words("worker drain web-*")), &["starts with `web-`"]);
}

#[test]
fn apply_names_the_failed_jobs_beyond_a_screenful_of_errors() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    shell.run_with_input(&words("apply -f -"), "{folder: a, policy: {jobs_max: 1}}");
    let file: String = (0..23).map(|number| format!("- {{name: a/{number}, command: x}}\n")).collect();
    let left = shell.run_with_input(&words("apply -f - -o json"), &file);
    has(&left.err, &["have failed too: job `a/21`, job `a/22`"]);
    let told: Value = serde_json::from_str(&left.out).unwrap();
    assert_eq!(told["more_failures"][1]["name"], "a/22");
}

#[test]
fn the_audit_does_not_show_new_notifications_as_the_end_of_a_pause() {
    let teams = Teams::start();
    let admin = teams.admin();
    admin.shell.ok(&words("folder notify a after_failures=2"));
    for text in [admin.shell.ok(&words("audit list")), admin.get("/ui/audit").text] {
        has(&text, &["(no pause after this change)"]);
    }
}

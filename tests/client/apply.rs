//! `apply`, `export`.

use std::fs;
use std::os::unix::fs::symlink;

use chrono_flow_model::TargetKind;
use serde_json::json;

use crate::server::Place;
use crate::shell::Shell;

const JOBS: &str = "\
# What the shop needs.
name: shop/report
schedule: 0 6 * * *
time_zone: Europe/Berlin
command: |
  set -e
  report --day \"$(date +%F)\"
env: {TOKEN: s3cret, DB: {secret: db}}
retry: {max_attempts: 3}
---
name: shop/sync
schedule: '@every 1h'
exec: [rsync, -a, /srv/, 'backup:/srv/']
---
folder: shop/old
pause:
  reason: the bank is closed
";

#[test]
fn apply_creates_objects_once_and_follows_changes_of_the_files() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let folder = place.path("jobs");
    fs::create_dir_all(folder.join("more")).unwrap();
    fs::write(folder.join("shop.yaml"), JOBS).unwrap();
    fs::write(folder.join("more/one.json"), r#"{"name": "one", "command": "true"}"#).unwrap();
    fs::write(folder.join("README.md"), "not a job").unwrap();
    symlink(folder.join("shop.yaml"), folder.join(".hidden.yaml")).unwrap();
    let folder = folder.display().to_string();
    let apply = ["apply", "-f", &folder];

    let plan = shell.run(&[&apply[..], &["--dry-run", "--detailed-exit-code"]].concat());
    assert_eq!(plan.code, 2, "{}", plan.err);
    assert!(plan.out.contains("+ job shop/report\n    next runs: ") && plan.out.contains("~ folder shop/old\n"), "{}", plan.out);
    assert!(plan.out.ends_with("3 created, 1 changed (--dry-run: nothing was changed)\n"), "{}", plan.out);
    assert!(!plan.out.contains("s3cret"));
    assert_eq!(shell.json(&["job", "list"]), json!([]));

    assert!(shell.ok(&apply).ends_with("\n3 created, 1 changed\n"));
    assert_eq!(shell.ok(&apply), "no changes: 4 up to date\n");
    assert_eq!(shell.run(&[&apply[..], &["--detailed-exit-code"]].concat()).code, 0);
    let job = shell.json(&["job", "show", "shop/report"]);
    assert_eq!((&job["revision"], &job["retry"]["max_attempts"], &job["env"]["DB"]), (&json!(1), &json!(3), &json!({"secret": "db"})));

    let changed = JOBS.replace("0 6 * * *", "30 7 * * *").replace("s3cret", "other");
    let left = shell.run_with_input(&["apply", "-f", "-"], &changed);
    assert_eq!(left.code, 0, "{}", left.err);
    for line in ["~ job shop/report", "    schedule: \"0 6 * * *\" -> \"30 7 * * *\"", "    env.TOKEN: another value (not shown)"] {
        assert!(left.out.lines().any(|shown| shown == line), "{line}\n{}", left.out);
    }
    assert!(left.out.contains("    next runs before the change: ") && left.out.contains(" 07:30, "), "{}", left.out);
    assert_eq!(shell.ok(&[&apply[..], &["--dry-run", "-o", "name"]].concat()), "shop/report\n");
    let told = shell.json(&[&apply[..], &["--dry-run"]].concat());
    let step = json!({"action": "change", "kind": "job", "name": "shop/report", "fields": ["schedule", "env.TOKEN"]});
    assert_eq!((&told["steps"], &told["unchanged"]), (&json!([step]), &json!(3)));
}

#[test]
fn an_invalid_document_does_not_block_others_but_prevents_pruning() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["job", "create", "a/old", "--command", "true"]);
    shell.ok(&["job", "create", "b", "--command", "true"]);
    let good = "name: a/new\ncommand: 'true'\n";
    let bad = "---\nname: a/bad\ncommand: x\ntimeout_s: soon\n---\nname: [\n---\nname: a/zone\ncommand: x\nschedule: 0 25 * * *\n";
    let file = place.path("jobs.yaml").display().to_string();
    fs::write(&file, format!("{good}{bad}")).unwrap();
    let left = shell.run(&["apply", "-f", &file, "--prune", "a"]);
    assert_eq!((left.code, left.out.lines().last()), (1, Some("1 created, 3 failed")), "{}", left.err);
    for said in [
        ":6 (document 2): job `a/bad`: `timeout_s`: found the text `soon`; allowed: a whole number from 1 to 31622400, or a duration",
        " (document 3): it is not valid YAML: ",
        ":12 (document 4): job `a/zone`: `schedule`: hour, column 3: found `25`; allowed: 0-23\n",
        "nothing is deleted",
    ] {
        assert!(left.err.contains(said), "{said}\n{}", left.err);
    }
    assert_eq!(shell.json(&["job", "list"]).as_array().unwrap().len(), 3);

    fs::write(&file, good).unwrap();
    for folder in ["", "/a", "//"] {
        assert!(shell.fails(2, &["apply", "-f", &file, "--prune", folder]).contains("or `/` for all jobs"), "{folder}");
    }
    let out = shell.ok(&["apply", "-f", &file, "--prune", "a/"]);
    assert_eq!(out, "- job a/old\n1 deleted, 1 unchanged\n");
    assert_eq!(shell.json(&["job", "list"]).as_array().unwrap().len(), 2, "b lies elsewhere");
    fs::write(&file, "# nothing\n").unwrap();
    assert!(shell.fails(1, &["apply", "-f", &file, "--prune", "/"]).contains("contains no documents"));
    assert!(shell.fails(1, &["apply", "-f", "/nowhere"]).contains("can't read /nowhere"));
    shell.fails(2, &["apply"]);
}

#[test]
fn an_export_recreates_the_same_objects_on_an_empty_server() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let mut jobs = JOBS.to_owned();
    for n in 0..300 {
        jobs += &format!("---\nname: many/{n}\nschedule: H {} * * *\ncommand: echo {n}\n", n % 24);
    }
    jobs += "---\nname: 'yes'\ncommand: \"a\\r\\nb\\t\\x7f\"\nis_enabled: false\nstarts_at: 2027-01-01T00:00:00+01:00\ncpu_max: 0.5\n";
    jobs += "---\nname: later\nat: 2099-01-01T00:00:00Z\nhttp: {url: 'https://a.example', headers: {A: '1'}}\n";
    jobs += "---\nnotifications: all\nnotify: {to: [ops]}\n---\ntarget: ops\nkind: job\njob: many/1\n";
    jobs += "---\naccess: team\ngroup: billing\ngrants: [{role: viewer, folder: shop}]\n";
    let left = shell.run_with_input(&["apply", "-f", "-", "--yes"], &jobs);
    assert_eq!((left.code, left.out.lines().last()), (0, Some("306 created, 2 changed")), "{}", left.err);
    let export = shell.ok(&["export"]);
    assert!(
        export.contains(
            ": start\ntarget: ops\nkind: job\njob: many/1\n---\nnotifications: all\nnotify:\n  to:\n  - ops\n---\naccess: team\n"
        ),
        "{export}"
    );
    assert!(export.contains("---\nfolder: shop/old\npause:\n  reason: the bank is closed\n---\nname: later\n"), "{export}");

    let other_place = Place::new();
    let other = other_place.start_with(&["--default-time-zone", "Asia/Tokyo"], &[]);
    let other = Shell::new(&other);
    let left = other.run_with_input(&["apply", "-f", "-"], &export);
    assert_eq!(left.code, 0, "{}", left.err);
    assert_eq!(other.ok(&["export"]), export);
    assert_eq!(other.ok(&["export", "/"]), export);
    assert!(other.fails(1, &["export", "shpo"]).contains("there is no folder `shpo`"));
    let part = other.ok(&["export", "shop"]);
    assert_eq!(part.matches("name: ").count(), 2, "{part}");

    // A list of the API is also a valid document, and so is the JSON of an export.
    for args in [&["-o", "json", "job", "list"][..], &["-o", "json", "export"]] {
        let left = other.run_with_input(&["apply", "-f", "-", "--dry-run"], &other.ok(args));
        assert!(left.out.starts_with("no changes"), "{args:?}\n{}\n{}", left.out, left.err);
    }
}

#[test]
fn a_target_of_each_kind_can_be_applied_and_exported() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["job", "create", "alarm", "--command", "true"]);
    for kind in TargetKind::ALL {
        let fields = match kind {
            TargetKind::Job => "job: alarm\n",
            TargetKind::Pagerduty => "key:\n  secret: key\n",
            TargetKind::Email => "url:\n  secret: url\nfrom: a@a.example\nto:\n- b@a.example\n",
            _ => "url:\n  secret: url\n",
        };
        let document = format!("target: {0}\nkind: {0}\n{fields}", kind.name());
        let left = shell.run_with_input(&["apply", "-f", "-"], &document);
        assert_eq!(left.code, 0, "{document}{}", left.err);
        let export = shell.ok(&["export"]);
        assert!(export.contains(&document), "{document}is missing in\n{export}");
        let left = shell.run_with_input(&["apply", "-f", "-"], &export);
        assert!(left.out.starts_with("no changes"), "{}{}", left.out, left.err);
    }
}

#[test]
fn apply_notices_a_parameter_without_a_default_and_a_value_that_looks_hidden() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let apply = |more: &str| shell.run_with_input(&["apply", "-f", "-"], &format!("name: a\ncommand: date\n{more}\n")).out;
    apply("");
    for more in ["parameters: {DAY: null}", "", "env: {A: '***'}", "env: {A: real}"] {
        assert!(apply(more).ends_with("1 changed\n"), "{more}");
        assert!(apply(more).starts_with("no changes"), "{more}");
    }
}

#[test]
fn export_and_apply_say_which_secrets_are_missing() {
    let (place, other_place) = (Place::new(), Place::new());
    let (server, other) = (place.start(), other_place.start());
    let shell = Shell::new(&server);
    let hook = "target: hook\nkind: webhook\nurl: {secret: hook}\n";
    let created = shell.run_with_input(&["apply", "-f", "-"], hook);
    assert!(created.err.contains("has a new signing key: not shown here"), "{}", created.err);
    assert!(shell.run_with_input(&["apply", "-f", "-"], hook).out.starts_with("no changes"));
    let export = shell.run(&["export"]);
    assert!(export.err.contains("the secrets of target `hook`"), "{}", export.err);
    let left = Shell::new(&other).run_with_input(&["apply", "-f", "-", "--dry-run"], &export.out);
    assert!(left.code == 1 && left.err.contains("`key` is `***`, because an export can't contain it"), "{}", left.err);
}

#[test]
fn jobs_are_not_created_in_a_folder_that_could_not_be_paused() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    // The server refuses the first mistake, the client the second.
    for mistake in ["notify: {to: [missing]}", "colour: red"] {
        let documents = format!("{{folder: old, pause: {{reason: retired}}, {mistake}}}\n---\nname: old/bill\ncommand: date\n");
        let left = shell.run_with_input(&["apply", "-f", "-"], &format!("{documents}---\nname: other\ncommand: date\n"));
        assert!(left.code == 1 && left.err.contains("because the folder `old` could not be paused"), "{}", left.err);
        assert_eq!(shell.ok(&["job", "list", "-o", "name"]), "other\n");
    }
}

#[test]
fn without_a_server_apply_ends_soon() {
    let left = Shell::at("http://127.0.0.1:1").run_with_input(&["apply", "-f", "-"], JOBS);
    assert_eq!(left.code, 3, "{}", left.err);
}

#[test]
fn a_misspelt_field_in_a_file_or_a_flag_is_refused_with_the_right_name() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for (line, said) in [
        ("shedule: 0 6 * * *", "the field `shedule` is unknown: did you mean `schedule`?"),
        ("retry: {max_atempts: 3}", "the field `retry.max_atempts` is unknown: did you mean `retry.max_attempts`?"),
    ] {
        let left = shell.run_with_input(&["apply", "-f", "-"], &format!("name: a\ncommand: date\n{line}\n"));
        assert_eq!(left.code, 1, "{}", left.err);
        assert!(left.err.contains(&format!("standard input:3: job `a`: {said}")), "{}", left.err);
    }
    let said = shell.fails(2, &["job", "create", "a", "--command", "date", "--shedule", "0 6 * * *"]);
    assert!(said.contains("'--shedule'") && said.contains("'--schedule'"), "{said}");
    assert_eq!(shell.json(&["job", "list"]), json!([]));
}

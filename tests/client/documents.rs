//! Files for `apply` as people bring them, and the safety of `--prune`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::{Value, json};

use crate::server::Place;
use crate::shell::Shell;
use crate::teams::Teams;

const JOB: &str = "name: x/b\ncommand: date\n";

#[test]
fn prune_deletes_nothing_if_a_part_of_a_folder_is_not_read() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["job", "create", "x/b", "--command", "date"]);
    let apply = |name: &str, fill: &dyn Fn(&Path)| {
        let folder = place.path(&format!("with-{name}"));
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("a.yaml"), "name: x/a\ncommand: date\n").unwrap();
        fill(&folder.join(name));
        shell.run(&["apply", "-f", &folder.display().to_string(), "--prune", "x"])
    };
    let refused = |name: &str, fill: &dyn Fn(&Path), said: &str| {
        let left = apply(name, fill);
        assert!(left.code == 1 && left.err.contains(&format!("/{name}")) && left.err.contains(said), "{name}\n{}", left.err);
        assert_eq!(shell.ok(&["job", "list", "-o", "name"]), "x/b\nx/a\n", "{name}");
    };
    for (name, text, said) in [
        ("empty.yaml", "", "contains no documents"),
        ("comment.yml", "# name: x/b\n", "contains no documents"),
        ("twice.json", r#"[{"name": "x/b", "command": "date", "name": "x/c"}]"#, ":1: the key `name` occurs twice"),
        ("b.yaml.txt", "", "looks like a file with jobs"),
        ("b.yaml.bak", JOB, "looks like a file with jobs"),
        ("jobs", JOB, "looks like a file with jobs"),
    ] {
        refused(name, &|path| fs::write(path, text).unwrap(), said);
    }
    refused("link", &|path| symlink("gone", path).unwrap(), "what it links to");
    refused("deep", &|path| fs::create_dir_all(path.join("d/".repeat(40))).unwrap(), "more than 32 folders deep");

    let left = apply("cr.yaml", &|path| fs::write(path, format!("\u{feff}# c\r{}", JOB.replace('\n', "\r"))).unwrap());
    assert_eq!(left.out, "no changes: 2 up to date\n", "{}", left.err);
    let left = apply("others", &|path| {
        symlink(".", path).unwrap();
        for (name, text) in [("README.md", JOB), ("a.yaml~", JOB), (".b.yaml", JOB), ("run.sh", "date\n"), ("logo.png", "\0")] {
            fs::write(path.with_file_name(name), text).unwrap();
        }
    });
    assert_eq!(left.out, "- job x/b\n1 deleted, 1 unchanged\n", "{}", left.err);
}

#[test]
fn prune_deletes_nothing_after_a_failed_import_or_a_cut() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["job", "create", "old", "--command", "date"]);
    let prune = |text: &str| shell.run_with_input(&["apply", "-f", "-", "--prune", "/"], text);
    for format in ["yaml", "json"] {
        let import = |crontab: &str| shell.run_with_input(&["import", "crontab", "-o", format], crontab);
        let left = prune(&import(&format!("0 25 * * * old\n@daily {format}\n")).out);
        assert!(left.code == 1 && left.err.contains("the import that wrote this has failed"), "{}", left.err);
        assert!(left.out.ends_with("1 created, 1 failed\n"), "{}", left.out);
        let empty = import("# nothing\n");
        assert_eq!((empty.code, prune(&empty.out).code), (0, 1), "{}", empty.err);
    }
    let export = shell.ok(&["export"]);
    let left = prune(&export[..export.find("name: yaml").unwrap()]);
    assert!(left.code == 1 && left.err.contains("the file is cut off"), "{}", left.err);
    let earlier: String = export.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
    assert_eq!([prune(&export).out, prune(&earlier).out], ["no changes: 3 up to date\n"; 2]);
}

#[test]
fn a_dry_run_refuses_what_the_real_run_refuses() {
    let teams = Teams::with(&[("CHRONO_FLOW_LEVEL_MAX", "3")]);
    let (admin, team) = (teams.admin(), teams.caller(&[("editor", "a"), ("operator", "b")]));
    admin.shell.ok(&["job", "create", "b/old", "--command", "date"]);
    let job = |name: &str, to: &str| json!({"name": name, "command": "date", "notify": {"to": [to]}});
    let target = |name: &str| json!({"target": name, "kind": "job", "job": "b/old"});
    let large = json!({"name": "a/large", "command": "\u{1}".repeat(200_000)});
    let compare = |shell: &Shell, documents: Value, refused: &[&str]| {
        let run = |more: &[&str]| {
            let left = shell.run_with_input(&[&["apply", "-f", "-", "-o", "json"], more].concat(), &documents.to_string());
            let told: Value = serde_json::from_str(&left.out).unwrap_or_else(|_| panic!("{}", left.err));
            let mut names: Vec<&str> = told["failures"].as_array().unwrap().iter().map(|row| row["name"].as_str().unwrap_or("")).collect();
            names.sort_unstable();
            assert_eq!((left.code, names.as_slice()), (i32::from(!refused.is_empty()), refused), "{more:?}\n{}", left.err);
        };
        run(&["--dry-run"]);
        run(&[]);
    };
    compare(&admin.shell, json!([job("a/x", "ops"), target("ops"), {"target": "far", "kind": "job", "job": "c"}]), &[]);
    let rules = json!([job("a/y", "none"), large, {"notifications": "all", "cluster_to": ["none"]}, target("a b"), {"target": "t"}]);
    compare(&admin.shell, rules, &["", "", "a/large", "a/y", "all"]);
    let others = json!([job("a/z", "ops"), job("a/far", "far"), job("b/z", "ops"), target("t"), {"folder": "b", "pause": {}},
        {"folder": "b/c", "notify": {"after_failures": 2}}]);
    compare(&team.shell, others, &["a/far", "b/c", "b/z", "t"]);
    let dry_run = |shell: &Shell, text: &str| shell.run_with_input(&["apply", "-f", "-", "--dry-run", "--prune", "b"], text);
    for (shell, text, said) in [
        (&team.shell, "{name: a/n, command: date}".to_owned(), "job `b/old`: this needs the role `editor` on the folder `b`"),
        (&admin.shell, "{target: t, kind: job, job: a, folders: [a]}".to_owned(), "level 4, the cluster has 3"),
        (&admin.shell, (0..99).map(|n| target(&format!("t{n}")).to_string()).collect(), "there are already 100 targets"),
        (&admin.shell, "{access: r, grants: [{role: viewer}]}".to_owned(), "the field `group` (or `person`, or `claims`) is missing"),
        (&admin.shell, "{folder: a//b, pause: {}}".to_owned(), "allowed: the path of a folder"),
    ] {
        let left = dry_run(shell, &text);
        assert!(left.code == 1 && left.err.contains(said), "{said}\n{}", left.err);
    }
    let left = dry_run(&teams.caller(&[("viewer", "")]).shell, JOB);
    assert!(left.code == 0 && left.err.contains("may only read"), "{}", left.err);
}

#[test]
fn a_second_apply_changes_nothing() {
    let place = Place::new();
    let server = place.start_with(&["--default-time-zone", "Asia/Tokyo"], &[]);
    let shell = Shell::new(&server);
    let text = "- {name: \"cafe\\u0301\", command: date, schedule: '@daily', time_zone: }\n\
                - {name: b, command: date, time_zone: europe/berlin, retry: {max_backoff_s: 2}, cpu_max: 1, ends_at: 2099-01-01T01:00:00+01:00}\n\
                - {folder: a/, pause: {}}\n\
                - {target: t, kind: job, job: b, folders: [a/]}\n\
                - {access: r, group: g, grants: [{role: viewer, folder: a/}]}\n";
    let apply = |text: &str| shell.run_with_input(&["apply", "-f", "-"], text);
    assert!(apply(text).out.ends_with("4 created, 1 changed\n"), "{}", apply(text).err);
    for text in [text, &text.replace("e\\u0301", "\u{e9}")] {
        assert_eq!(apply(text).out, "no changes: 5 up to date\n");
    }
    assert!(shell.ok(&["export"]).contains("time_zone: Asia/Tokyo"));
}

#[test]
fn errors_stop_after_a_screenful() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let left = shell.run_with_input(&["apply", "-f", "-", "-o", "json"], &"- 1\n- {}\n".repeat(50));
    let told: Value = serde_json::from_str(&left.out).unwrap();
    assert_eq!((told["failures"].as_array().unwrap().len(), &told["failed"]), (20, &json!(100)));
    for left in [left, shell.run_with_input(&["import", "crontab"], &"0 25 * * * a\n".repeat(100))] {
        assert!(left.err.matches("error: ").count() == 20 && left.err.contains("more errors that are not shown: 80"), "{}", left.err);
    }
}

#[test]
fn doubtful_commands_get_warnings_and_outputs_have_escapes() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for (text, said) in
        [("name: a\ncommand: echo \"issue #5\"\n", "` #`"), ("{\"name\": \"b\",\n\"command\": \"a\\r\\n\\u202e\"}", "`\\r`")]
    {
        for command in [&["apply", "--dry-run"][..], &["job", "create"]] {
            let left = shell.run_with_input(&[command, &["-f", "-"]].concat(), text);
            assert!(left.code == 0 && left.err.contains(said), "{}", left.err);
            // The server finds the carriage return, and knows no lines.
            assert!(left.err.contains("warning: standard input:2: ") || (command[0], said) == ("job", "`\\r`"), "{}", left.err);
        }
    }
    for format in ["yaml", "json"] {
        let import = shell.run_with_input(&["import", "crontab", "-o", format], "@daily a \u{202e}\u{9b}\n").out;
        let export = shell.ok(&["export", "-o", format]);
        assert!(
            [&import, &export].iter().all(|text| text.contains("\\u202") && !text.contains(['\u{202e}', '\u{9b}', '\r'])),
            "{import}{export}"
        );
        assert_eq!(shell.run_with_input(&["apply", "-f", "-"], &export).out, "no changes: 2 up to date\n");
    }
    let timer = "# /a.timer\n[Timer]\nOnCalendar=daily\n# /a.service\n[Service]\nExecStart=/bin/a\nUser=a$\n";
    let left = shell.run_with_input(&["import", "systemd"], timer);
    assert!(left.err.contains("--run-as '/=a$'"), "{}", left.err);
}

#[test]
fn a_comment_never_changes_a_value_in_silence() {
    let place = Place::new();
    let server = place.start();
    let apply = |text: &str| Shell::new(&server).run_with_input(&["apply", "--dry-run", "-f", "-"], text);
    let left = apply("{\"name\": \"a\", \"command\": \"b\", \"env\": {\n  // the database\n  \"DB\": \"x\"}}");
    assert!(left.code == 1 && left.err.contains("has no comments"), "{}", left.err);
    assert!(apply("name: a\ncommand: notify --channel #ops\n").err.contains("start of a comment"));
    assert!(!apply("name: a\ncommand: notify # the team\n").err.contains("start of a comment"));
}

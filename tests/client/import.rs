//! Tests that the output of `import` can be applied.

use std::fs;

use serde_json::{Value, json};

use crate::cron::PACKAGES;
use crate::server::Place;
use crate::shell::Shell;

#[test]
fn the_crontabs_of_debians_packages_import_without_surprise() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let left = shell.run(&["import", "crontab", PACKAGES, "--folder", "cron", "--time-zone", "Europe/Berlin"]);
    assert_eq!(left.code, 0, "{}", left.err);
    let lines: String = fs::read_dir(PACKAGES).unwrap().map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
    let entries = lines.lines().filter(|line| line.starts_with(|c: char| c.is_ascii_digit() || c == '*' || c == '@')).count();
    let reboots = lines.matches("@reboot").count();
    let mails = lines.matches("MAILTO=").count();
    assert_eq!(
        left.err.lines().last(),
        Some(&*format!("{} jobs converted. Not converted: 0. Warnings: {}.", entries - reboots, reboots + mails)),
        "{}",
        left.err
    );
    assert!(left.err.contains("--run-as /=root") && left.err.contains("--run-as /=www-data"), "{}", left.err);

    let applied = shell.run_with_input(&["apply", "-f", "-"], &left.out);
    assert_eq!(applied.code, 0, "{}", applied.err);
    let job = shell.json(&["job", "show", "cron/php/sessionclean"]);
    let command = "cd; [ -x /usr/lib/php/sessionclean ] && if [ ! -d /run/systemd/system ]; then /usr/lib/php/sessionclean; fi";
    assert_eq!((&job["schedule"], &job["user"], &job["command"]), (&json!("09,39 * * * *"), &json!("root"), &json!(command)));
    assert_eq!((&job["time_zone"], &job["catch_up"]), (&json!("Europe/Berlin"), &json!("none")));
    let mdadm = shell.json(&["job", "show", "cron/mdadm/checkarray"]);
    assert!(mdadm["command"].as_str().unwrap().contains("$(date +%d)"), "a crontab has `\\%`");
}

#[test]
fn documents_say_what_works_differently() {
    let shell = Shell::at("http://127.0.0.1:1").env("TZ", "Europe/Berlin");
    let crontab = "MAILTO=me\n30 2 * * * flock -n /tmp/lock backup.sh\n@reboot x\n30 2 * * * backup.sh\n";
    let left = shell.run_with_input(&["import", "crontab"], crontab);
    assert!(
        left.out.starts_with("# Chrono-Flow documents: start\n# standard input:2\n# `overlap: skip` can replace `flock -n`"),
        "{}",
        left.out
    );
    assert!(left.out.contains("the clock jumps to 03:00") && left.out.contains("time_zone: Europe/Berlin\n"), "{}", left.out);
    assert!(left.out.contains("\nname: backup\n") && left.out.contains("\nname: backup-2\n"), "{}", left.out);
    assert!(left.err.contains("standard input:1: MAILTO=me") && left.err.contains("standard input:3: @reboot"), "{}", left.err);
    assert!(left.err.ends_with("2 jobs converted. Not converted: 0. Warnings: 2.\n"), "{}", left.err);
    assert!(shell.run_with_input(&["import", "crontab"], "@daily x\n").err.ends_with("1 job converted. Not converted: 0. Warnings: 0.\n"));
}

#[test]
fn timers_bring_their_services() {
    let place = Place::new();
    fs::create_dir(place.path("a.timer.d")).unwrap();
    fs::write(place.path("a.timer"), "[Timer]\nOnCalendar=daily\nPersistent=true\n").unwrap();
    fs::write(place.path("a.timer.d/later.conf"), "[Timer]\nOnCalendar=\nOnCalendar=06:00\n").unwrap();
    fs::write(place.path("a.service"), "[Service]\nExecStart=/bin/true\nUser=shop\n").unwrap();
    fs::write(place.path("other.txt"), "x").unwrap();
    let shell = Shell::at("http://127.0.0.1:1");
    for path in [place.path("a.timer"), place.path("")] {
        let out = shell.ok(&["import", "systemd", "--time-zone", "UTC", &path.display().to_string()]);
        let job: Value = serde_saphyr::from_str(&out).unwrap();
        assert_eq!((&job["name"], &job["schedule"], &job["user"]), (&json!("a"), &json!("0 6 * * *"), &json!("shop")));
    }
}

#[test]
fn errors_are_reported() {
    let shell = Shell::at("http://127.0.0.1:1");
    let left = shell.run(&["import", "dkron", "/nowhere"]);
    assert!(left.code == 1 && left.err.contains("/nowhere: can't read it") && left.out.contains("the import failed"), "{}", left.err);
    shell.fails(2, &["import", "at"]);
    assert!(shell.fails(2, &["import", "crontab", PACKAGES, "--time-zone", "Foo/Bar"]).contains("Foo/Bar"));
    let left = shell.run_with_input(&["import", "kubernetes"], "kind: CronJob\nspec: {schedule: '61 * * * *'}\n");
    assert!(left.code == 1 && left.out.lines().all(|line| line.starts_with('#')), "{}", left.out);
    assert!(left.err.contains("found `61`") && left.err.contains("0 jobs converted. Not converted: 1."), "{}", left.err);
}

#[test]
fn a_missing_job_fails_the_import_and_the_other_jobs_are_printed() {
    let shell = Shell::at("http://127.0.0.1:1");
    let left = shell.run_with_input(&["import", "crontab"], "MAILTO=me\n0 25 * * * bad\n@daily good\n");
    assert_eq!(left.code, 1, "{}", left.err);
    assert!(left.out.contains("name: good\n") && left.err.contains("error: standard input:2: `25`"), "{}{}", left.out, left.err);
    assert!(left.err.ends_with("1 job converted. Not converted: 1. Warnings: 1.\n"), "{}", left.err);
    for source in ["crontab", "systemd", "kubernetes", "dkron", "cronicle"] {
        assert_eq!(shell.run_with_input(&["import", source], "garbage\n").code, 1, "{source}");
    }
    assert_eq!(shell.run_with_input(&["import", "crontab"], "@reboot x\n").code, 0);
    assert_eq!(shell.run_with_input(&["import", "kubernetes"], "kind: Pod\n").code, 0);
}

#[test]
fn json_output_is_an_array_that_apply_reads() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let left = shell.run_with_input(&["import", "crontab", "-o", "json"], "@daily a &\n@daily b\n");
    let jobs: Value = serde_json::from_str(&left.out).unwrap();
    assert_eq!((&jobs[0]["name"], &jobs[1]["name"]), (&json!("a"), &json!("b")));
    assert!(left.err.contains("standard input:1: The `&` at the end is removed"), "{}", left.err);
    let applied = shell.run_with_input(&["apply", "-f", "-"], &left.out);
    assert!(applied.out.ends_with("2 created\n"), "{}{}", applied.out, applied.err);
}

#[test]
fn a_relative_path_to_a_system_crontab_keeps_the_column_with_the_user() {
    let place = Place::new();
    fs::create_dir(place.path("cron.d")).unwrap();
    fs::write(place.path("mine"), "@daily shop report\n").unwrap();
    std::os::unix::fs::symlink(place.path("mine"), place.path("cron.d/foo")).unwrap();
    for (folder, path, has_user) in [("", "cron.d", true), ("cron.d", "foo", true), ("cron.d", ".", true), ("cron.d", "../mine", false)] {
        let output = Shell::at("http://127.0.0.1:1").command(&["import", "crontab", path]).current_dir(place.path(folder)).output();
        let out = String::from_utf8(output.unwrap().stdout).unwrap();
        assert!(out.contains(if has_user { "user: shop\n" } else { "command: cd; shop report\n" }), "{path}\n{out}");
    }
}

#[test]
fn huge_numbers_are_reduced_or_refused() {
    let shell = Shell::at("http://127.0.0.1:1");
    let timer = |settings: &str| format!("# /a.service\n[Service]\nExecStart=a\n# /a.timer\n[Timer]\n{settings}\n");
    for (source, input, code) in [
        ("crontab", "RANDOM_DELAY=99999999\n@daily x\n", 0),
        ("crontab", "RANDOM_DELAY=HUGE\n@daily x\n", 0),
        ("dkron", r#"{"retries": HUGE, "executor_config": {"command": "x"}}"#, 0),
        ("dkron", r#"{"schedule": "@every HUGEh", "executor_config": {"command": "x", "timeout": "HUGEh"}}"#, 1),
        ("cronicle", r#"{"retries": HUGE, "plugin": "shellplug", "params": {"script": "x"}}"#, 0),
        ("cronicle", r#"{"timing": {"hours": [HUGE]}, "cpu_limit": HUGE, "plugin": "shellplug", "params": {"script": "x"}}"#, 1),
        ("systemd", &timer("OnCalendar=daily\nRandomizedDelaySec=HUGEy"), 0),
        ("systemd", &timer("OnUnitActiveSec=HUGEy"), 1),
    ] {
        let left = shell.run_with_input(&["import", source], &input.replace("HUGE", &u64::MAX.to_string()));
        assert_eq!((left.code, left.out.contains("is reduced from")), (code, code == 0), "{input}\n{}", left.err);
    }
}

#[test]
fn instances_use_their_template_and_templates_are_skipped() {
    let place = Place::new();
    fs::create_dir(place.path("b@y.service.d")).unwrap();
    for timer in ["b@.timer", "b@x.timer", "b@y.timer"] {
        fs::write(place.path(timer), "[Timer]\nOnCalendar=daily\n").unwrap();
    }
    fs::write(place.path("b@.service"), "[Service]\nExecStart=/bin/dump %i\n").unwrap();
    fs::write(place.path("b@y.service.d/user.conf"), "[Service]\nUser=%i\n").unwrap();
    let left = Shell::at("http://127.0.0.1:1").run(&["import", "systemd", "-o", "json", &place.path("").display().to_string()]);
    assert!(left.code == 0 && left.err.contains("b@.timer: skipped, because it is a template"), "{}", left.err);
    let jobs: Vec<Value> = serde_json::from_str(&left.out).unwrap();
    let jobs: Value = jobs.iter().map(|job| json!([job["name"], job["exec"], job["user"]])).collect();
    assert_eq!(jobs, json!([["b@x", ["/bin/dump", "x"], "root"], ["b@y", ["/bin/dump", "y"], "y"]]));
}

#[test]
fn an_imported_line_starts_in_the_home_folder_of_the_user_who_runs_it() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let left = Shell::new(&server).env("HOME", "/tmp").run_with_input(&["import", "crontab"], "0 0 1 1 * pwd; echo \"$HOME\"\n");
    assert_eq!(shell.run_with_input(&["apply", "-f", "-"], &left.out).code, 0);
    shell.ok(&["job", "run", "pwd", "--wait"]);
    let output = shell.ok(&["run", "logs", "pwd"]);
    assert!(matches!(output.lines().collect::<Vec<_>>()[..], [folder, home] if folder == home && home != "/tmp"), "{output}");
}

#[test]
fn empty_input_is_an_error_except_for_a_crontab() {
    let (shell, place) = (Shell::at("http://127.0.0.1:1"), Place::new());
    fs::create_dir(place.path("empty")).unwrap();
    for source in ["crontab", "systemd", "kubernetes", "dkron", "cronicle"] {
        let left = shell.run(&["import", source]);
        assert!(left.code == i32::from(source != "crontab") && left.err.contains("standard input: it is empty"), "{source}");
        assert_eq!(shell.run_with_input(&["import", source], "# nothing\n").code, i32::from(source != "crontab"), "{source}");
        assert!(shell.fails(1, &["import", source, &place.path("empty").display().to_string()]).contains("no file to import"), "{source}");
    }
}

#[test]
fn no_file_of_a_folder_is_skipped_in_silence() {
    let (shell, place) = (Shell::at("http://127.0.0.1:1"), Place::new());
    fs::create_dir_all(place.path("all/inner")).unwrap();
    for (name, text) in
        [("good", "@daily a\n"), ("idle", "# a\n"), ("empty", ""), ("binary", "a\0"), ("b.json", "{}"), ("c.old", "a"), (".keep", "")]
    {
        fs::write(place.path("all").join(name), text).unwrap();
    }
    std::os::unix::fs::symlink("nowhere", place.path("all/broken")).unwrap();
    let folder = place.path("all").display().to_string();
    let left = shell.run(&["import", "crontab", &folder]);
    assert!(left.code == 1 && left.out.contains("name: a\n") && !left.err.contains(".keep"), "{}", left.err);
    for part in ["idle: it has no jobs", "empty: it is empty", "binary: can't read it: line 1", "broken: can't read it", "c.old: skipped"] {
        assert!(left.err.contains(part), "{part}\n{}", left.err);
    }
    for source in ["crontab", "systemd", "kubernetes", "dkron", "cronicle"] {
        let err = shell.run(&["import", source, &folder]).err;
        assert!(err.contains("inner: skipped, because it is a folder") && err.contains("c.old"), "{source}\n{err}");
    }
}

#[test]
fn the_limit_of_bytes_counts_for_all_files_together() {
    let place = Place::new();
    fs::write(place.path("small"), "@daily a\n").unwrap();
    fs::File::create(place.path("large")).unwrap().set_len(chrono_flow_model::limits::FILES_BYTES_MAX as u64).unwrap();
    let [small, large] = ["small", "large"].map(|name| place.path(name).display().to_string());
    let err = Shell::at("http://127.0.0.1:1").fails(1, &["import", "crontab", &small, &large]);
    assert!(err.contains("large: with it, the files of this import have more than 268435456 bytes"), "{err}");
}

//! `run grep`, and the filters of `run list`.

use serde_json::json;

use crate::server::{Place, eventually};
use crate::shell::Shell;
use crate::simulated::serve;

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[test]
fn grep_prints_matching_lines_goes_on_by_its_cursor_and_exits_like_grep() {
    let place = Place::new();
    let secrets = tempfile::tempdir().unwrap();
    std::fs::write(secrets.path().join("key"), "hunter2hunter2").unwrap();
    let server = place.start_with(&["--secrets-dir", secrets.path().to_str().unwrap()], &[]);
    let (api, shell) = (server.api(), Shell::new(&server));
    let command = r#"printf 'ok\n\033[31mDisk\033[0m full\033]0;x\007\n'; echo "disk key $KEY""#;
    api.create(json!({"name": "a/one", "command": command, "env": {"KEY": {"secret": "key"}}, "labels": {"team": "ops"}}));
    api.create(json!({"name": "b/two", "command": "echo disk; printf %09999d 0", "max_output_bytes": 4096}));
    let ids = ["a/one", "b/two"].map(|job| shell.json(&["job", "run", job, "--wait"])["id"].as_str().unwrap().to_owned());

    let all = shell.run(&words("run grep DISK"));
    let texts: Vec<&str> = all.out.lines().map(|line| line.rsplit("  ").next().unwrap()).collect();
    assert_eq!((all.code, texts), (0, vec!["1: disk", "2: Disk full", "3: disk key ***"]), "{}", all.err);
    assert!(all.out.starts_with(&format!("{}  b/two  ", ids[1])), "{}", all.out);
    assert!(all.err.contains("dropped from the output of 1 run") && all.err.contains("searched 2 runs, back to the oldest"), "{}", all.err);
    for filter in ["--folder a", "--job a/one", "--label team=ops"] {
        assert_eq!(shell.ok(&words(&format!("run grep disk -o name {filter}"))), format!("{}\n", ids[0]));
    }
    let first = shell.json(&words("run grep disk -n 2"));
    let rest = shell.json(&["run", "grep", "disk", "--cursor", first["cursor"].as_str().unwrap()]);
    assert_eq!(json!([first["matches"][1]["line"], rest["matches"][0]["line"], rest["cursor"]]), json!([2, 3, null]));
    for nothing in ["hunter2", "disk --worker other", "disk --trigger schedule", "disk --until 1h"] {
        shell.fails(1, &words(&format!("run grep {nothing}")));
    }
    assert!(shell.fails(2, &words("run grep disk --job none")).contains("--job-name none"));
    assert!(shell.fails(2, &["run", "grep", ""]).contains("1 to 256 characters"));
}

#[test]
fn the_client_filters_runs_itself_for_a_server_that_refuses_the_filters() {
    let place = Place::new();
    let server = place.start();
    let (api, shell) = (server.api(), Shell::new(&server));
    for name in ["a/one", "b/two"] {
        api.create(json!({"name": name, "command": "true"}));
        shell.ok(&["job", "run", name, "--wait"]);
    }
    let (older, _) = serve(move |request, _| {
        let path = request.split_once(' ').unwrap().1;
        match path.starts_with("/runs") && ["folder=", "job_name=", "worker=", "trigger=", "text="].iter().any(|name| path.contains(name)) {
            true => (400, json!({"code": "unknown_parameter", "detail": "the parameter is unknown"})),
            false => (200, api.get(path).json()),
        }
    });
    for shell in [&shell, &older] {
        for (filter, count) in
            [("--folder a", 1), ("--job-name b/two", 1), ("--worker standalone", 2), ("--worker other", 0), ("--trigger retry", 0)]
        {
            assert_eq!(shell.json(&words(&format!("run list {filter}"))).as_array().unwrap().len(), count, "{filter}");
            assert_eq!(shell.ok(&words(&format!("run list -o name {filter}"))).lines().count(), count, "{filter}");
        }
    }
    assert!(older.fails(2, &words("run grep x")).contains("too old"));
}

#[test]
fn the_logs_of_a_job_show_the_failure_while_its_retry_waits() {
    let place = Place::new();
    let server = place.start();
    let (api, shell) = (server.api(), Shell::new(&server));
    api.create(json!({"name": "flaky", "command": "echo broken; exit 3", "retry": {"max_attempts": 2, "backoff_s": 600}}));
    shell.ok(&words("job run flaky"));
    eventually("the retry waits", || (api.runs().len() == 2).then_some(()));
    let logs = shell.run(&words("run logs flaky"));
    assert!(logs.out == "broken\n" && logs.err.contains("exit code 3. Its retry"), "{}{}", logs.out, logs.err);
    assert_eq!(shell.json(&words("run show flaky"))["attempt"], 2);
}

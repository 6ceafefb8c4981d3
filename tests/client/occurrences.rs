//! Occurrences in the client and the API: lists, waits, repairs, and the rights on them.

use serde_json::{Value, json};

use crate::flows::{create, has, words};
use crate::simulated::serve;
use crate::teams::{Caller, Teams};

/// Runs `a/root` → `b/load` → `c/pay` twice. The second time, `b/load` fails until the file `broken` is removed.
fn failed_night(teams: &Teams) -> Caller {
    let admin = teams.admin();
    let broken = teams.place.path("broken");
    create(&admin.shell, "a/root --parameter DAY=none", "echo root $DAY");
    create(&admin.shell, "b/load --after a/root", &format!("[ ! -e {} ] && echo load", broken.display()));
    create(&admin.shell, "c/pay --after b/load --parameter ROWS=0", "echo pay $ROWS");
    has(&admin.shell.fails(0, &words("job run a/root --flow --wait")), &["occurrence: done after "]);
    std::fs::write(broken, "").unwrap();
    has(&admin.shell.fails(1, &words("job run a/root --flow --wait -p DAY=tue")), &["occurrence: failed after ", "`b/load` failed"]);
    admin
}

fn last(caller: &Caller, job: u32) -> Value {
    caller.get(&format!("/jobs/{job}?last_occurrence=true")).expect(200)["last_occurrence"].clone()
}

fn last_run(caller: &Caller, job: u32) -> String {
    format!("/runs/{}", last(caller, job)["run_id"].as_str().unwrap())
}

#[test]
fn no_row_is_green_after_a_failed_night() {
    let teams = Teams::start();
    let admin = failed_night(&teams);
    let root = last(&admin, 1);
    let due = root["due_at"].as_str().unwrap();
    let shell = teams.admin().shell.env("TZ", "UTC");
    let table = shell.ok(&words("job list"));
    assert!(!table.contains("succeeded"), "{table}");
    has(&table, &[&format!("failed {due}"), &format!("missed {due}"), "Its step `b/load` failed.", "It did not run"]);
    for command in ["job show a/root", "run show a/root", "job history a/root", "job history --folder a --result failed --since 1d"] {
        has(&shell.ok(&words(command)), &[due, "Its step `b/load` failed."]);
    }
    has(&shell.ok(&words("job history a/root")), &["FLOW ✓ X", "a/root ✓ ✓", "b/load ✓ X", "c/pay ✓ !"]);
    has(&shell.ok(&words("job history a/root --list")), &[root["run_id"].as_str().unwrap(), "DAY=tue"]);
    assert_eq!(shell.json(&words("job history a/root -n 1")), json!([root]));
    assert_eq!(shell.json(&words("job history --result missed,failed")).as_array().unwrap().len(), 3);
    assert_eq!(shell.json(&words("job history --until 1d")), json!([]));
    assert_eq!(admin.get("/jobs").expect(200)[0].get("last_occurrence"), None);
    admin.send("PUT", "/jobs/1", admin.get("/jobs/1?last_occurrence=true").expect(200)).expect(200);

    let mut paged = Vec::new();
    let mut next = Some("/occurrences?limit=2".to_owned());
    while let Some(path) = next {
        let page = admin.get(&path);
        next = page.header("link").map(|link| link.split(['<', '>']).nth(1).unwrap().to_owned());
        paged.extend(page.expect(200).as_array().unwrap().iter().map(|it| it["result"].clone()));
    }
    assert_eq!(paged, ["failed", "failed", "missed", "done", "done", "done"]);
    for query in ["result=succeeded", "cursor=o1.x", "since=soon"] {
        assert_eq!(admin.get(&format!("/occurrences?{query}")).expect(400)["code"], "invalid_parameter");
    }
    admin.get("/jobs/9/occurrences").expect(404);
}

#[test]
fn a_repeat_keeps_the_due_time_and_the_parameters() {
    let teams = Teams::start();
    let admin = failed_night(&teams);
    let shell = &admin.shell;
    let due = last(&admin, 1)["due_at"].clone();
    has(&shell.fails(1, &words("run repeat a/root --from b/load --wait")), &["occurrence: failed"]);
    std::fs::remove_file(teams.place.path("broken")).unwrap();
    assert_eq!(shell.ok(&words("run repeat c/pay --from b/load --wait")), "load\npay 0\n");
    assert_eq!(shell.ok(&words("run repeat a/root --wait")), "root tue\nload\npay 0\n");
    let only = shell.run(&words("run repeat a/root --only b/load --wait"));
    assert_eq!((only.code, &*only.out), (0, "load\n"), "{}", only.err);
    has(&only.err, &["stale", "c/pay"]);
    assert_eq!(last(&admin, 1)["due_at"], due);
    has(&shell.fails(0, &words("run again a/root")), &["the new run is due now", "It does not count for"]);

    create(shell, "plain", "echo $CHRONO_FLOW_SCHEDULED_AT");
    assert_eq!(shell.ok(&words("job run plain --wait")), shell.ok(&words("run repeat plain --wait")));
    has(&shell.ok(&words("job history plain")), &["done", "manual, repaired"]);
}

#[test]
fn a_mark_hands_its_values_to_the_later_steps() {
    let teams = Teams::start();
    let admin = failed_night(&teams);
    for (verb, body, field) in [
        ("mark-done", json!({}), "reason"),
        ("mark-done", json!({"reason": " "}), "reason"),
        ("mark-done", json!({"reason": "a\nb"}), "reason"),
        ("mark-done", json!({"reason": "r", "values": {"ROWS": "1\n2"}}), "values"),
        ("mark-done", json!({"reason": "r", "values": {"ROW": "1"}}), "values"),
        ("repeat", json!({"only": "nothing"}), "only"),
        ("repeat", json!({"from": "b/load", "only": "b/load"}), "only"),
    ] {
        assert_eq!(admin.send("POST", &format!("{}/{verb}", last_run(&admin, 2)), body).expect(422)["field"], field);
    }
    assert_eq!(admin.shell.ok(&words("run mark-done b/load --reason psql --value ROWS=7 --wait")), "pay 7\n");
    has(&admin.shell.ok(&words("job list")), &["Its step `b/load` was marked as done by hand."]);
    has(&admin.shell.ok(&words("audit list")), &["mark done job 2 b/load"]);
}

#[test]
fn a_mark_does_not_make_another_mark_stale() {
    let teams = Teams::start();
    let admin = failed_night(&teams);
    admin.shell.fails(1, &words("run mark-done c/pay --reason bank --wait"));
    let marked = admin.shell.fails(0, &words("run mark-done b/load --reason psql --wait"));
    assert!(!marked.contains("stale"), "{marked}");
}

#[test]
fn a_team_neither_sees_nor_repairs_the_steps_of_others() {
    let teams = Teams::start();
    let admin = failed_night(&teams);
    let of_root = teams.caller(&[("operator", "a")]);
    for path in ["/occurrences", "/jobs?last_occurrence=true", &format!("{}/occurrence", last_run(&admin, 1))] {
        let text = of_root.get(path).text;
        assert!(text.contains("A later step failed.") && !text.contains("b/load"), "{text}");
    }
    of_root.get("/jobs/2/occurrences").expect(404);

    let team = teams.caller(&[("operator", "b")]);
    let run = last_run(&team, 2);
    let repair = |verb: &str, body: Value, status| {
        let answer = team.send("POST", &format!("{run}/{verb}"), body).expect(status).to_string();
        assert!(["a/root", "c/pay", "DAY", "ROWS"].iter().all(|hidden| !answer.contains(hidden)), "{answer}");
    };
    repair("repeat", json!({}), 403);
    repair("repeat", json!({"from": "b/load"}), 403);
    for values in [json!({}), json!({"ROWS": "1"}), json!({"GUESS": "1"})] {
        repair("mark-done", json!({"reason": "r", "values": values}), 403);
    }
    repair("repeat", json!({"only": "b/load"}), 202);
}

#[test]
fn a_wait_follows_retries_on_request() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    let retry = "--retry-max-attempts 2 --retry-backoff-s 1";
    create(&shell, &format!("flaky {retry}"), "echo $CHRONO_FLOW_ATTEMPT; [ $CHRONO_FLOW_ATTEMPT = 2 ]");
    create(&shell, &format!("bad {retry}"), "false");
    for flag in ["--retries", "--flow"] {
        assert_eq!(shell.ok(&["job", "run", "flaky", "--wait", flag]), "1\n2\n");
    }
    assert_eq!(shell.json(&words("job run flaky --wait --retries"))["attempt"], 2);
    has(&shell.fails(1, &words("job run bad --wait --retries")), &["==> retry", "occurrence: failed"]);
    has(&shell.fails(1, &words("job run flaky --wait")), &["a retry follows"]);
}

#[test]
fn a_parameter_of_a_later_step_reaches_only_that_step() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    create(&shell, "build", "echo build $SHA");
    create(&shell, "deploy --after build --parameter SHA=main", "echo deploy $SHA");
    has(&shell.fails(1, &words("job run build -p SHA=abc")), &["unknown"]);
    has(&shell.fails(1, &words("job run build --flow -p SHAA=abc")), &["did you mean `parameters.SHA`"]);
    for command in ["job run build --flow --wait -p SHA=abc", "run repeat build --wait"] {
        assert_eq!(shell.ok(&words(command)), "build\ndeploy abc\n");
    }
}

#[test]
fn a_flow_that_waits_for_an_earlier_one_can_be_cancelled() {
    let teams = Teams::start();
    let shell = teams.admin().shell;
    create(&shell, "root --overlap queue_all --worker-selector site=none", "true");
    create(&shell, "step --after root", "true");
    shell.ok(&words("job run root --flow"));
    let second = shell.ok(&words("job run root --flow -q"));
    has(&shell.ok(&["run", "cancel", second.trim(), "--flow"]), &["cancelled"]);
}

#[test]
fn a_server_without_occurrences_still_shows_its_runs() {
    let teams = Teams::start();
    failed_night(&teams);
    let api = teams.server.api();
    let (shell, ..) = serve(move |request: &str, _| {
        let response = api.get(&request.split_once(' ').unwrap().1.replace("occurrence", "unknown"));
        (response.status, response.json())
    });
    for command in ["job list", "job show b/load", "run show b/load"] {
        has(&shell.ok(&words(command)), &["failed"]);
    }
    for command in ["job history", "run repeat b/load"] {
        has(&shell.fails(1, &words(command)), &["too old"]);
    }
}

//! Tests of runs: start, cancel and read them, and list those of ledger and database together.

use chrono_flow_interface::EngineError;
use chrono_flow_model::{Reason, Run, RunId, RunState};
use serde_json::{Value, json};

use crate::engine::{NOW, run};
use crate::server::{JSON, TestServer};

fn states(list: &Value) -> String {
    let states: Vec<&str> = list.as_array().unwrap().iter().map(|run| run["state"].as_str().unwrap()).collect();
    states.join(",")
}

fn with_history(live: &[Run], recorded: &[Run]) -> TestServer {
    let server = TestServer::start();
    server.create("n", json!({}));
    server.record(recorded);
    server.engine.state().live.extend(live.iter().map(|run| (run.id, run.clone())));
    server
}

#[test]
fn run_now_answers_202_with_the_run_and_where_it_is() {
    let server = with_history(&[], &[]);
    for (headers, body) in [(&[][..], ""), (&[JSON], "{}")] {
        let answer = server.send("POST", "/jobs/1/run", headers, body);
        assert_eq!(answer.status, 202);
        let location = answer.header("location").unwrap().to_owned();
        let run = answer.json();
        assert_eq!((run["trigger"].as_str(), run["state"].as_str(), run["job_id"].as_i64()), (Some("manual"), Some("queued"), Some(1)));
        assert_eq!(location, format!("/runs/{}", run["id"].as_str().unwrap()));
        assert_eq!(server.get(&location).json(), run, "readable as soon as the 202 was sent");
    }
    assert_eq!(server.send("POST", "/jobs/2/run", &[], "").problem().1, "no_such_job");
    assert_eq!(server.send("POST", "/jobs/1/run", &[JSON], "{\"env\": {}}").problem().1, "unknown_field");
    assert_eq!(server.send("POST", "/jobs/1/run", &["content-type: text/plain"], "now").problem().0, 415);
}

#[test]
fn an_idempotency_key_names_one_run() {
    let server = with_history(&[], &[]);
    let ask = |key: &str| server.send("POST", "/jobs/1/run", &[&format!("Idempotency-Key: {key}")], "");
    let first = ask("deploy-42");
    assert_eq!(first.header("idempotency-replayed"), None);
    let again = ask("deploy-42");
    assert_eq!((again.status, again.header("idempotency-replayed")), (202, Some("true")));
    assert_eq!(first.json()["id"], again.json()["id"]);
    assert_eq!(ask("deploy-43").header("idempotency-replayed"), None);
    assert_eq!(ask(&"k".repeat(256)).problem().0, 400);
}

#[test]
fn cancelling_answers_202_with_the_run_as_it_is_then() {
    let (open, done, recorded) = (run(1, 1, RunState::Running), run(2, 1, RunState::Succeeded), run(3, 1, RunState::Failed));
    let server = with_history(&[open.clone(), done.clone()], std::slice::from_ref(&recorded));
    for (run, state) in [(open, "cancelled"), (done, "succeeded"), (recorded, "failed")] {
        let answer = server.send("POST", &format!("/runs/{}/cancel", run.id), &[], "");
        assert_eq!((answer.status, answer.json()["state"].as_str()), (202, Some(state)));
    }
    assert_eq!(server.send("POST", "/runs/00000000-0000-0000-0000-000000000000/cancel", &[], "").problem().1, "no_such_run");
    server.engine.state().trouble = Some(EngineError::NoLeader("electing".into()));
    let answer = server.send("POST", "/runs/00000000-0000-0000-0000-000000000000/cancel", &[], "");
    assert_eq!((answer.status, answer.header("retry-after")), (503, Some("1")));
    assert_eq!(answer.problem().1, "no_leader");
}

#[test]
fn a_run_is_read_from_ledger_or_store() {
    let (live, recorded) = (run(1, 1, RunState::Running), run(2, 1, RunState::Failed));
    let server = with_history(std::slice::from_ref(&live), std::slice::from_ref(&recorded));
    for run in [&live, &recorded] {
        assert_eq!(server.get(&format!("/runs/{}", run.id)).json(), serde_json::to_value(run).unwrap());
    }
    let fields = [
        "id",
        "job_id",
        "job_name",
        "job_revision",
        "trigger",
        "retry_of",
        "scheduled_at",
        "attempt",
        "state",
        "reason",
        "worker_id",
        "started_at",
        "finished_at",
        "exit_code",
        "signal",
        "error",
        "output_bytes",
        "output_truncated",
    ];
    let shown = server.get(&format!("/runs/{}", live.id)).json();
    assert!(fields.iter().all(|field| shown.get(field).is_some()), "{shown}");
    for id in ["x", "00000000-0000-0000-0000-000000000000", "1"] {
        assert_eq!(server.get(&format!("/runs/{id}")).problem().1, "no_such_run");
    }
}

#[test]
fn the_history_is_one_list_newest_first_and_its_pages_add_up() {
    let recorded: Vec<Run> = (1..=6).map(|number| run(number, 1, RunState::Lost)).collect();
    let live = [run(8, 1, RunState::Running), run(5, 1, RunState::Succeeded), run(2, 1, RunState::Failed)];
    let server = with_history(&live, &recorded);
    let whole = "running,lost,succeeded,lost,lost,failed,lost";
    assert_eq!(states(&server.get("/runs").json()), whole);
    assert_eq!(states(&server.get("/jobs/1/runs").json()), whole);
    for limit in 1..=8 {
        let mut target = format!("/jobs/1/runs?limit={limit}");
        let mut pages = Vec::new();
        loop {
            let answer = server.get(&target);
            let next =
                answer.header("link").map(|link| link.strip_prefix('<').unwrap().strip_suffix(">; rel=\"next\"").unwrap().to_owned());
            let page = states(&answer.json());
            if !page.is_empty() {
                pages.push(page);
            }
            let Some(next) = next else { break };
            target = next;
        }
        assert_eq!(pages.join(","), whole, "limit {limit}");
    }
}

#[test]
fn the_history_is_filtered_by_state_and_time() {
    let recorded: Vec<Run> = (1..=4).map(|number| run(number, 1, RunState::Lost)).collect();
    let server = with_history(&[run(5, 1, RunState::Running), run(4, 1, RunState::Succeeded)], &recorded);
    let list = |query: &str| states(&server.get(&format!("/runs?{query}")).json());
    assert_eq!(list("state=running,succeeded"), "running,succeeded");
    assert_eq!(list("state=lost"), "lost,lost,lost", "the fourth turned out to have succeeded");
    assert_eq!(list("state=lost&state=running&since=2026-09-21T14:13:22Z&until=2026-09-21T16:13:24%2B02:00"), "lost,lost");
    assert_eq!(list("since=2027-01-01T00:00:00Z"), "");
    for query in ["state=done", "since=soon", "until=1", "cursor=j1", "limit=0"] {
        assert_eq!(server.get(&format!("/runs?{query}")).problem().1, "invalid_parameter", "{query}");
    }
    assert_eq!(server.get("/runs?job=1").problem().1, "unknown_parameter");
}

#[test]
fn a_job_without_runs_has_an_empty_history_and_an_unknown_job_is_not_found() {
    let server = with_history(&[], &[]);
    assert_eq!(server.get("/jobs/1/runs").json(), json!([]));
    assert_eq!(server.get("/jobs/2/runs").problem().1, "no_such_job");
}

#[test]
fn while_the_store_is_away_recent_runs_are_still_read() {
    let live = run(2, 1, RunState::Running);
    let server = with_history(std::slice::from_ref(&live), &[run(1, 1, RunState::Lost)]);
    server.store.set_away(true);
    let answer = server.get("/runs");
    assert_eq!((answer.status, answer.header("x-chrono-flow-source")), (200, Some("ledger")));
    assert_eq!(states(&answer.json()), "running");
    assert_eq!(server.get(&format!("/runs/{}", live.id)).status, 200);
    let answer = server.get(&format!("/runs/{}", run(1, 1, RunState::Lost).id));
    assert_eq!((answer.status, answer.header("retry-after")), (503, Some("5")));
}

#[test]
fn an_outage_is_explained_even_if_thousands_of_runs_were_skipped_since() {
    let server = TestServer::start();
    server.create("job", json!({"schedule": "* * * * * *"}));
    let skipped = |second, reason| Run { reason: Some(reason), ..run(second, 1, RunState::Skipped) };
    let outage = Run { skipped_from: Some(NOW.plus_secs(101)), skipped_count: Some(9_900), ..skipped(10_000, Reason::Missed) };
    let later = (10_001..12_500).map(|second| skipped(second, Reason::Overlap));
    server.record(&later.chain([outage.clone()]).collect::<Vec<_>>());
    for (second, expected) in [(99, Value::Null), (101, json!(outage.id)), (9_999, json!(outage.id))] {
        let told = server.get(&format!("/jobs/1/explain?at={}", NOW.plus_secs(second))).json();
        assert_eq!(told["run"]["id"], expected, "{told}");
    }
}

#[test]
fn the_explanation_of_a_failure_names_its_cause() {
    let server = TestServer::start();
    server.create("job", json!({"schedule": "* * * * * *"}));
    let cause = "it exceeded `memory_max_bytes`";
    let failed = |second, exit_code, signal| Run { exit_code, signal, error: Some(cause.to_owned()), ..run(second, 1, RunState::Failed) };
    server.record(&[failed(101, None, Some(9)), failed(102, Some(137), None)]);
    for (second, end) in [(101, "signal 9"), (102, "exit code 137")] {
        let told = server.get(&format!("/jobs/1/explain?at={}", NOW.plus_secs(second))).json();
        let answer = told["answer"].as_str().unwrap();
        assert!(answer.contains(end) && answer.ends_with(&format!(": {cause}.")), "{answer}");
    }
}

#[test]
fn a_row_for_several_runs_explains_only_instants_at_which_the_job_was_due() {
    let server = TestServer::start();
    server.create("job", json!({"schedule": "*/10 * * * * *"}));
    let last = run(150, 1, RunState::Skipped);
    server.record(&[Run { reason: Some(Reason::Missed), skipped_from: Some(NOW.plus_secs(110)), skipped_count: Some(5), ..last }]);
    for (second, expected) in [(110, "It was missed"), (130, "It was missed"), (131, "It was not due"), (150, "It was missed")] {
        let told = server.get(&format!("/jobs/1/explain?at={}", NOW.plus_secs(second))).json();
        assert!(told["answer"].as_str().unwrap().starts_with(expected), "{told}");
    }
}

/// The ids of the runs on all pages from `target` on.
fn all_ids(server: &TestServer, mut target: String) -> Vec<String> {
    let mut ids = Vec::new();
    loop {
        let answer = server.get(&target);
        let next = answer.header("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
        ids.extend(answer.json().as_array().unwrap().iter().map(|run| run["id"].as_str().unwrap().to_owned()));
        let Some(next) = next else { return ids };
        target = next;
    }
}

/// Three attempts each of three fires. The ids of a fire's attempts have every order but the right one.
fn attempts() -> Vec<Run> {
    let fire = |second: i64, ids: [u128; 3]| {
        ids.into_iter().zip(1..).map(move |(id, attempt)| {
            let (at, state) = (NOW.plus_secs(-second), if attempt == 3 { RunState::Succeeded } else { RunState::Failed });
            Run { id: RunId::at(at, id), scheduled_at: at, attempt, ..run(1, 1, state) }
        })
    };
    fire(3, [2, 1, 3]).chain(fire(2, [1, 3, 2])).chain(fire(1, [3, 2, 1])).collect()
}

#[test]
fn the_last_attempt_is_the_newest_run_wherever_the_attempts_are() {
    let runs = attempts();
    let newest_first: Vec<String> = runs.iter().rev().map(|run| run.id.to_string()).collect();
    for recorded in [0, 7, 8, 9] {
        let server = with_history(&runs[recorded..], &runs[..recorded]);
        assert_eq!(server.get("/jobs/1").json()["last_run"]["state"], "succeeded", "{recorded} are recorded");
        for limit in 1..=4 {
            assert_eq!(all_ids(&server, format!("/runs?limit={limit}")), newest_first, "{recorded} are recorded");
        }
    }
}

#[test]
fn a_cursor_of_an_earlier_release_gives_each_remaining_run_once() {
    let mut runs = attempts();
    let server = with_history(&runs[5..], &runs[..5]);
    runs.sort_by_key(|run| std::cmp::Reverse((run.scheduled_at, run.id)));
    for (place, last) in runs.iter().enumerate() {
        let mut rest: Vec<String> = runs[place + 1..].iter().map(|run| run.id.to_string()).collect();
        rest.sort();
        for limit in 1..=4 {
            let mut found = all_ids(&server, format!("/runs?limit={limit}&cursor=r{}.{}", last.scheduled_at.0, last.id.0.simple()));
            found.sort();
            assert_eq!(found, rest, "after run {place}, in pages of {limit}");
        }
    }
}

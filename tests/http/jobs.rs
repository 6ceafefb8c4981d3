//! Tests of jobs: create, read, write, delete and list.

use chrono_flow_interface::EngineError;
use chrono_flow_model::RunState;
use serde_json::{Value, json};

use crate::engine::run;
use crate::server::{JSON, TestServer};

const NEXT_HOUR: &str = "2026-09-21T15:00:00Z";

fn names(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap()).collect()
}

#[test]
fn the_readmes_first_example_answers_201_with_the_whole_job() {
    let server = TestServer::start();
    let body = r#"{"name": "Date Printer", "schedule": "*/10 * * * * *", "command": "echo \"The current date is $(date)\""}"#;
    let answer = server.send("POST", "/jobs", &["Content-Type: application/json"], body);
    assert_eq!((answer.status, answer.header("location"), answer.header("etag")), (201, Some("/jobs/1"), Some("\"1\"")));
    // These are the fields of release 2. Its client can't apply or export a job with any other field that is not null.
    let expected = json!({
        "id": 1, "name": "Date Printer", "schedule": "*/10 * * * * *", "at": null, "time_zone": "UTC", "kind": "shell", "shell": null,
        "exec": null, "http": null, "stdin": null, "parameters": {}, "success_exit_codes": [0], "queue_max": 100, "jitter_s": 0,
        "paused_by": null, "is_done": false,
        "command": "echo \"The current date is $(date)\"", "is_enabled": true, "description": null, "labels": {}, "env": {},
        "user": null, "memory_max_bytes": null, "cpu_max": null, "processes_max": null,
        "working_dir": null, "timeout_s": null, "kill_grace_s": 10,
        "retry": {"max_attempts": 1, "backoff_s": 5, "max_backoff_s": 3600}, "overlap": "allow", "catch_up": "last",
        "catch_up_window_s": 86400, "catch_up_max": 100, "start_deadline_s": 30,
        "worker_selector": {}, "on_worker_lost": "wait", "lost_after_s": 3600, "starts_at": null, "ends_at": null,
        "max_output_bytes": 1048576, "created_at": "2026-09-21T14:13:20Z", "updated_at": "2026-09-21T14:13:20Z", "revision": 1, "effective_from": "2026-09-21T14:13:20Z",
        "next_fire_at": "2026-09-21T14:13:30Z", "last_run": null, "in_words": "Every 10 seconds",
        "notify": {"to": null, "on": null, "after_failures": null, "late_after_s": null, "long_running_after_s": null, "overdue_after_s": null},
    });
    assert_eq!(answer.json(), expected);
    assert_eq!(server.get("/jobs").json(), json!([expected]));
    assert_eq!(server.get("/jobs/1").json(), expected);
}

#[test]
fn an_invalid_job_is_refused_and_not_stored() {
    let server = TestServer::start();
    let good = json!({"name": "n", "schedule": "@daily", "command": "true"});
    let refused = |extra: Value| {
        let mut job = good.clone();
        job.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        server.send_json("POST", "/jobs", &job).problem()
    };
    let expect = |code: &str, field: &str| (422, code.to_owned(), field.to_owned());
    assert_eq!(refused(json!({"tiemout_s": 1})), expect("unknown_field", "tiemout_s"));
    assert_eq!(refused(json!({"jitter_s": -1})), expect("invalid_value", "jitter_s"));
    assert_eq!(refused(json!({"timeout_s": 0})), expect("invalid_value", "timeout_s"));
    assert_eq!(refused(json!({"revision": 1})), expect("read_only", "revision"));
    assert_eq!(refused(json!({"schedule": "0 25 * * *"})), expect("invalid_schedule", "schedule"));
    assert_eq!(server.send("POST", "/jobs", &[JSON], r#"{"name":"a","name":"b"}"#).problem().1, "malformed");
    assert_eq!(server.send("POST", "/jobs", &[JSON], "{\"name\": ").problem().1, "malformed");
    assert_eq!(server.get("/jobs").json(), json!([]));
}

#[test]
fn a_schedule_error_carries_its_column() {
    let server = TestServer::start();
    let answer = server.send_json("POST", "/jobs", &json!({"name": "n", "schedule": "0 25 * * *", "command": "true"}));
    let problem = answer.json();
    assert_eq!((&problem["column"], &problem["length"], &problem["part"]), (&json!(3), &json!(2), &json!("hour")));
}

#[test]
fn a_taken_name_is_a_conflict_that_names_the_other_job() {
    let server = TestServer::start();
    server.create("twin", json!({}));
    let answer = server.send_json("POST", "/jobs", &json!({"name": "twin", "schedule": "@daily", "command": "true"}));
    assert_eq!(answer.status, 409);
    let problem = answer.json();
    assert_eq!((&problem["code"], &problem["field"], &problem["job_id"]), (&json!("name_taken"), &json!("name"), &json!(1)));
}

#[test]
fn a_job_that_was_read_can_be_put_back_and_edited() {
    let server = TestServer::start();
    let mut job = server.create("n", json!({"labels": {"team": "a"}, "timeout_s": 5}));
    let unchanged = server.send_json("PUT", "/jobs/1", &job);
    assert_eq!((unchanged.status, unchanged.header("etag")), (200, Some("\"1\"")), "nothing was written");
    job["command"] = json!("false");
    let edited = server.send_json("PUT", "/jobs/1", &job);
    assert_eq!((edited.status, edited.header("etag")), (200, Some("\"2\"")));
    let edited = edited.json();
    assert_eq!((&edited["command"], &edited["revision"], &edited["timeout_s"]), (&json!("false"), &json!(2), &json!(5)));
    let late = server.send_json("PUT", "/jobs/1", &job);
    assert_eq!(late.problem(), (422, "read_only".into(), "revision".into()), "it was read before the last edit");
    let fresh = json!({"name": "n", "schedule": "@daily", "command": "true"});
    let replaced = server.send_json("PUT", "/jobs/1", &fresh).json();
    assert_eq!((&replaced["labels"], &replaced["timeout_s"]), (&json!({}), &Value::Null), "what a PUT leaves out takes its default");
}

#[test]
fn a_patch_changes_what_it_names() {
    let server = TestServer::start();
    server.create("n", json!({"labels": {"team": "a"}, "timeout_s": 5}));
    let patch = r#"{"is_enabled": false, "timeout_s": null, "labels": {"zone": "eu"}}"#;
    for kind in ["application/merge-patch+json", "application/json"] {
        let answer = server.send("PATCH", "/jobs/1", &[&format!("content-type: {kind}")], patch);
        assert_eq!((answer.status, answer.header("etag")), (200, Some("\"2\"")));
        let job = answer.json();
        assert_eq!((&job["is_enabled"], &job["timeout_s"], &job["next_fire_at"]), (&json!(false), &Value::Null, &Value::Null));
        assert_eq!(job["labels"], json!({"team": "a", "zone": "eu"}));
    }
    assert_eq!(server.send_json("PATCH", "/jobs/1", &json!({"overlap": "queue_many"})).problem().1, "invalid_value");
    assert_eq!(server.send_json("PATCH", "/jobs/9", &json!({})).problem().0, 404);
}

#[test]
fn if_match_guards_against_lost_updates() {
    let server = TestServer::start();
    server.create("n", json!({}));
    let body = json!({"name": "n", "schedule": "@daily", "command": "false"}).to_string();
    let write = |method: &str, tag: &str, body: &str| server.send(method, "/jobs/1", &[JSON, &format!("if-match: {tag}")], body).status;
    for stale in ["\"2\"", "W/\"1\"", "\"x\""] {
        assert_eq!((write("PUT", stale, &body), write("PATCH", stale, "{}"), write("DELETE", stale, "")), (412, 412, 412), "{stale}");
    }
    assert_eq!(write("PUT", "1", &body), 400, "a tag has quotes");
    assert_eq!(write("PUT", "\"7\", \"1\"", &body), 200);
    assert_eq!(write("PUT", "\"1\"", &body), 412, "even though it would change nothing");
    assert_eq!(write("PATCH", "*", "{\"command\": \"true\"}"), 200);
    assert_eq!(write("DELETE", "\"3\"", ""), 204);
    assert_eq!(write("DELETE", "*", ""), 404);
}

#[test]
fn put_by_name_creates_and_then_replaces() {
    let server = TestServer::start();
    let body = json!({"schedule": "@daily", "command": "true"});
    let target = "/jobs/by-name/caf%C3%A9%2F1";
    let created = server.send_json("PUT", target, &body);
    assert_eq!((created.status, created.header("location")), (201, Some("/jobs/1")));
    let created = created.json();
    assert_eq!(created["name"], "café/1");
    let again = server.send_json("PUT", target, &body);
    assert_eq!((again.status, again.header("location")), (200, None));
    assert_eq!(again.json(), created, "idempotent");
    let replaced = server.send_json("PUT", target, &json!({"name": "café/1", "schedule": "@hourly", "command": "true"}));
    assert_eq!((replaced.status, replaced.json()["revision"].clone()), (200, json!(2)));
    let renamed = server.send_json("PUT", target, &json!({"name": "other", "schedule": "@hourly", "command": "true"}));
    assert_eq!(renamed.problem(), (422, "invalid_value".into(), "name".into()));
    let only_new = |target: &str| server.send("PUT", target, &[JSON, "if-none-match: *"], &body.to_string()).status;
    assert_eq!((only_new(target), only_new("/jobs/by-name/new")), (412, 201));
    let only_old = |target: &str| server.send("PUT", target, &[JSON, "if-match: *"], &body.to_string()).status;
    assert_eq!((only_old(target), only_old("/jobs/by-name/none")), (200, 412));
    let read = server.get(target);
    assert_eq!((read.status, read.header("etag")), (200, Some("\"3\"")));
    assert_eq!(read.json(), server.get("/jobs/1").json());
    assert_eq!(server.get("/jobs/by-name/caf").problem().1, "no_such_job", "a part of a name is no name");
}

#[test]
fn a_deleted_job_is_gone_its_name_free_and_its_history_readable() {
    let server = TestServer::start();
    server.create("n", json!({}));
    server.record(&[run(1, 1, RunState::Succeeded)]);
    let answer = server.send("DELETE", "/jobs/1", &[], "");
    assert_eq!((answer.status, answer.text().as_str()), (204, ""));
    for target in ["/jobs/1", "/jobs/1/next"] {
        assert_eq!(server.get(target).problem().0, 404);
    }
    assert_eq!(server.send("DELETE", "/jobs/1", &[], "").problem().1, "no_such_job");
    assert_eq!(server.get("/jobs/1/runs").json().as_array().unwrap().len(), 1);
    assert_eq!(server.create("n", json!({}))["id"], 2, "ids are never used twice");
}

#[test]
fn invalid_job_ids_are_not_found() {
    let server = TestServer::start();
    for id in ["1", "0", "-1", "x", "9999999999999999999", "1.0", "%31%00"] {
        assert_eq!(server.get(&format!("/jobs/{id}")).problem(), (404, "no_such_job".into(), String::new()), "{id}");
    }
}

#[test]
fn the_list_is_filtered_and_paged() {
    let server = TestServer::start();
    for number in 1..=5 {
        server.create(&format!("Backup {number}"), json!({"labels": {"n": number.to_string()}, "is_enabled": number != 3}));
    }
    server.create("other", json!({"labels": {"n": "1", "team": "a"}}));
    let list = |query: &str| {
        let answer = server.get(&format!("/jobs?{query}"));
        let total = answer.header("x-total-count").unwrap().to_owned();
        (names(&answer.json()).join(","), total)
    };
    assert_eq!(list("name=backup&enabled=false"), ("Backup 3".into(), "1".into()));
    assert_eq!(list("label=n%3D1"), ("Backup 1,other".into(), "2".into()));
    assert_eq!(list("label=n&label=team=a"), ("other".into(), "1".into()));

    let mut target = "/jobs?limit=2&name=backup".to_owned();
    let mut seen = Vec::new();
    loop {
        let answer = server.get(&target);
        let next = answer.header("link").map(|link| link.strip_prefix('<').unwrap().strip_suffix(">; rel=\"next\"").unwrap().to_owned());
        seen.push(names(&answer.json()).join(","));
        match next {
            Some(next) => target = next,
            None => break,
        }
    }
    assert_eq!(seen, ["Backup 1,Backup 2", "Backup 3,Backup 4", "Backup 5"]);
}

#[test]
fn bad_parameters_are_refused_by_name() {
    let server = TestServer::start();
    for (query, code) in [
        ("limit=0", "invalid_parameter"),
        ("limit=10001", "invalid_parameter"),
        ("cursor=x", "invalid_parameter"),
        ("enabled=2", "invalid_parameter"),
        ("label=", "invalid_parameter"),
        ("lmit=1", "unknown_parameter"),
        ("limit=1&limit=2", "invalid_parameter"),
        ("name=%zz", "malformed"),
    ] {
        let (status, found, _) = server.get(&format!("/jobs?{query}")).problem();
        assert_eq!((status, found.as_str()), (400, code), "{query}");
    }
    assert_eq!(server.get("/jobs/1?x=1").problem().1, "unknown_parameter");
}

#[test]
fn the_last_run_is_the_newest_of_ledger_and_store() {
    let server = TestServer::start();
    server.create("n", json!({}));
    let last = || {
        let job = server.get("/jobs/1").json();
        (job["last_run"]["state"].clone(), job["last_run"]["scheduled_at"].clone())
    };
    server.record(&[run(1, 1, RunState::Succeeded), run(2, 1, RunState::Failed), run(9, 1, RunState::Skipped)]);
    assert_eq!(last(), (json!("failed"), json!("2026-09-21T14:13:22Z")), "a skipped fire is no launch");
    let older = run(1, 1, RunState::Running);
    server.engine.state().live.insert(older.id, older);
    assert_eq!(last().0, "failed", "the ledger's is older");
    let same = run(2, 1, RunState::Succeeded);
    server.engine.state().live.insert(same.id, same);
    assert_eq!(last().0, "succeeded", "of the same run the ledger knows better");
    let newer = run(3, 1, RunState::Running);
    server.engine.state().live.insert(newer.id, newer);
    assert_eq!(server.get("/jobs").json()[0]["last_run"]["state"], "running");
    assert_eq!(
        server.get("/jobs/1").json()["last_run"],
        json!({
            "id": run(3, 1, RunState::Running).id.to_string(), "state": "running", "scheduled_at": "2026-09-21T14:13:23Z",
            "started_at": "2026-09-21T14:13:23Z", "finished_at": null, "exit_code": null,
        })
    );
}

#[test]
fn runs_that_may_still_start_are_reported() {
    let server = TestServer::start();
    server.create("n", json!({}));
    server.engine.state().pending = 3;
    let job = server.send_json("PATCH", "/jobs/1", &json!({"is_enabled": false})).json();
    assert_eq!(job["pending_revocations"], 3);
    assert_eq!(server.get("/jobs/1").json()["pending_revocations"], 3);
    assert_eq!(server.send_json("PUT", "/jobs/1", &job).status, 200, "and can be put back as it is");
    let deleted = server.send("DELETE", "/jobs/1", &[], "");
    assert_eq!((deleted.status, deleted.json()), (202, json!({"pending_revocations": 3})));
}

#[test]
fn a_write_that_is_repeated_under_its_key_is_done_once() {
    let server = TestServer::start();
    let job = json!({"name": "n", "schedule": "@daily", "command": "true"}).to_string();
    let create = |key: &str| server.send("POST", "/jobs", &[JSON, &format!("idempotency-key: {key}")], &job);
    assert_eq!((create("a").status, create("a").status, create("a").json()["id"].clone()), (201, 201, json!(1)));
    assert_eq!(create("b").problem().1, "name_taken");
}

#[test]
fn a_repeated_edit_with_the_same_key_does_not_undo_other_edits() {
    let server = TestServer::start();
    server.create("n", json!({}));
    let edit = |method: &str, description: &str, headers: &[&str]| {
        let body = json!({"name": "n", "schedule": "@daily", "command": "true", "description": description}).to_string();
        server.send(method, "/jobs/1", &[&[JSON], headers].concat(), &body).json()["description"].clone()
    };
    let (first, second) = (["idempotency-key: a", "if-match: \"1\""], ["idempotency-key: a"]);
    for (method, headers) in [("PUT", &first[..]), ("PATCH", &second[..])] {
        assert_eq!(edit(method, "ours", headers), "ours");
        assert_eq!(edit("PUT", "theirs", &[]), "theirs");
        assert_eq!(edit(method, "ours", headers), "theirs", "{method}: it was done before");
        assert_eq!(server.get("/jobs/1").json()["description"], "theirs");
    }
    assert_eq!(server.send("PATCH", "/jobs/1", &[JSON, "if-match: \"1\"", "idempotency-key: b"], "{}").problem().1, "stale");
}

#[test]
fn coming_fires_are_listed() {
    let server = TestServer::start();
    server.create("n", json!({"ends_at": "2026-09-21T17:00:00Z"}));
    assert_eq!(
        server.get("/jobs/1/next?count=1").json(),
        json!({"in_words": "Every hour", "time_zone": "UTC", "next": [NEXT_HOUR], "clock_changes": []})
    );
    assert_eq!(server.get("/jobs/1/next").json()["next"], json!([NEXT_HOUR, "2026-09-21T16:00:00Z"]));
    server.send_json("PATCH", "/jobs/1", &json!({"is_enabled": false}));
    assert_eq!(server.get("/jobs/1/next").json()["next"], json!([]));
    assert_eq!(server.get("/jobs/1/next?count=1001").problem().1, "invalid_parameter");
}

#[test]
fn a_preview_shows_fires_and_points_at_mistakes() {
    let server = TestServer::start();
    let body = json!({"schedule": "30 2 * * *", "time_zone": "Europe/Berlin", "from": "2026-10-24T10:00:00Z", "count": 2});
    let told = server.send_json("POST", "/schedules/preview", &body).json();
    assert_eq!(
        (&told["in_words"], &told["next"]),
        (&json!("Every day at 02:30, Berlin time"), &json!(["2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"]))
    );
    let change = "On 25 October 2026 at 03:00 the clock goes back to 02:00: this job runs at 02:30 the first time only.";
    assert_eq!(told["clock_changes"][0], json!({"at": "2026-10-25T01:00:00Z", "in_words": change}));
    assert_eq!(told["clock_changes"][1]["at"], "2027-03-28T01:00:00Z");
    assert_eq!(server.send_json("POST", "/schedules/preview", &json!({"schedule": "* *"})).problem().1, "invalid_schedule");
}

#[test]
fn while_the_database_is_away_jobs_are_read_and_written_all_the_same() {
    let server = TestServer::start();
    let job = server.create("n", json!({}));
    server.store.set_away(true);
    for target in ["/jobs", "/jobs/1", "/jobs/by-name/n"] {
        let answer = server.get(target);
        assert_eq!((answer.status, answer.header("x-chrono-flow-source")), (200, Some("ledger")), "{target}");
    }
    assert_eq!(server.get("/jobs").json(), json!([job]));
    assert_eq!(server.get("/jobs/2").problem().1, "no_such_job");
    let body = json!({"name": "n", "schedule": "@daily", "command": "true"}).to_string();
    for (method, target, body, status) in [
        ("PUT", "/jobs/1", &*body, 200),
        ("PATCH", "/jobs/1", "{\"is_enabled\": false}", 200),
        ("PUT", "/jobs/by-name/m", &body.replace("\"n\"", "\"m\""), 201),
        ("DELETE", "/jobs/1", "", 204),
    ] {
        assert_eq!(server.send(method, target, &[JSON], body).status, status, "{method} {target}");
    }
    server.store.set_away(false);
    assert_eq!(server.get("/jobs/2").header("x-chrono-flow-source"), None);
}

#[test]
fn outdated_responses_say_so_and_do_not_claim_that_an_object_is_missing() {
    let server = TestServer::start();
    server.create("n", json!({}));
    server.engine.state().is_behind = true;
    for target in ["/jobs", "/jobs/1", "/jobs/1/next", "/jobs/by-name/n", "/jobs/1/runs"] {
        let answer = server.get(target);
        assert_eq!((answer.status, answer.header("x-chrono-flow-stale")), (200, Some("true")), "{target}");
    }
    for target in ["/jobs/2", "/jobs/by-name/m", "/jobs/2/runs"] {
        assert_eq!(server.get(target).problem().1, "no_leader", "{target}");
    }
}

#[test]
fn a_leader_that_cannot_decide_stops_writes_and_not_reads() {
    let server = TestServer::start();
    server.create("n", json!({}));
    server.engine.state().trouble = Some(EngineError::Unavailable("the clock is off".into()));
    assert_eq!(server.get("/jobs/1").status, 200);
    let answer = server.send_json("PATCH", "/jobs/1", &json!({"command": "false"}));
    assert_eq!((answer.status, answer.header("retry-after")), (503, Some("1")));
    assert_eq!(answer.problem().1, "unavailable");
}

#[test]
fn a_page_of_large_jobs_ends_early_and_the_next_one_goes_on() {
    const PAGE_BYTES_MAX: usize = 9 * 1024 * 1024;
    let server = TestServer::start();
    let command = format!("# {}", "x".repeat(250_000));
    // Small jobs first. The size of the others is unknown before they are read.
    (1..=40).for_each(|number| drop(server.create(&format!("job {number}"), json!({}))));
    (41..=100).for_each(|number| drop(server.create(&format!("job {number}"), json!({ "command": command }))));
    let (mut target, mut ids) = ("/jobs".to_owned(), Vec::new());
    loop {
        let answer = server.get(&target);
        assert_eq!(answer.header("x-total-count"), Some("100"));
        let next = answer.header("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
        let text = answer.text();
        assert!(text.len() < PAGE_BYTES_MAX, "{} bytes", text.len());
        let jobs: Value = serde_json::from_str(&text).unwrap();
        ids.extend(jobs.as_array().unwrap().iter().map(|job| job["id"].as_u64().unwrap()));
        match next {
            Some(next) => target = next,
            None => break,
        }
    }
    assert_eq!(ids, (1..=100).collect::<Vec<u64>>());
    assert_eq!(server.get("/jobs?limit=39").json().as_array().unwrap().len(), 39);
}

#[test]
fn a_controller_that_may_be_behind_does_not_call_a_revision_outdated() {
    let server = TestServer::start();
    server.create("a", json!({}));
    let status = || server.send("PATCH", "/jobs/1", &[JSON, "if-match: \"2\""], "{}").status;
    assert_eq!(status(), 412);
    server.engine.state().is_behind = true;
    assert_eq!(status(), 503);
}

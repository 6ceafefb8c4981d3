//! The results and alarms of a release stay: repaired and rolled-back flows, a failing job, and a missed deadline.

use serde_json::{Map, Value, json};

use crate::api::{Api, instant_ms};
use crate::calls::{job, send, start_flow, wait_state};
use crate::stored::{Standalone, Stored, check_no_error, check_same, releases_from};
use crate::wait::{eventually, now_ms, wait_until_ms};

/// Each message that the target `pager` has got, as its event and its job.
fn messages(api: &Api) -> Vec<String> {
    let runs = api.runs_of(&job(api, "tools/page"));
    runs.iter().filter(|run| run.state == "succeeded").map(|run| api.output(&run.id).trim().to_owned()).collect()
}

#[track_caller]
fn wait_message(api: &Api, message: &str) {
    eventually(&format!("the target gets `{message}`"), || messages(api).into_iter().find(|got| got == message));
}

/// Creates a flow whose second step fails.
fn create_flow(api: &Api, folder: &str) {
    let extract = format!("{folder}/extract");
    let load = format!("{folder}/load");
    api.create_manual(&extract, "true");
    api.create(json!({"name": load, "after": [extract], "command": "false"}));
    api.create(json!({"name": format!("{folder}/publish"), "after": [load], "command": "true"}));
}

/// Runs such a flow. Returns the path of the root's run.
fn fail_flow(api: &Api, folder: &str) -> String {
    let run = start_flow(api, &job(api, &format!("{folder}/extract")));
    wait_state(api, &format!("{run}/flow"), "failed");
    run
}

/// Mends the second step of a flow, and gets the flow done by `resume` or `repeat`.
fn repair(api: &Api, folder: &str, run: &str, verb: &str) {
    api.patch(&job(api, &format!("{folder}/load")), json!({"command": "true"}));
    send(api, "POST", &format!("{run}/{verb}"), json!({}));
    wait_repaired(api, run);
}

#[track_caller]
fn wait_repaired(api: &Api, run: &str) {
    let is_repaired = |found: &Value| found["result"] == "done" && found["is_repaired"] == true;
    eventually(&format!("{run} is repaired"), || Some(api.get(&format!("{run}/occurrence")).json()).filter(is_repaired));
}

/// Lets a scheduled run fail before its deadline, and waits for that. Returns the path of the deadline.
fn miss_deadline(api: &Api) -> String {
    let due_ms = now_ms() / 1_000 * 1_000 + 6_000;
    let deadline_ms = (due_ms + 5_000) / 60_000 * 60_000 + 60_000;
    let text = |ms: i64, format: &str| jiff::Timestamp::from_millisecond(ms).unwrap().strftime(format).to_string();
    let notify = json!({"to": ["pager"], "on": ["overdue", "recovery"], "finish_by": text(deadline_ms, "%H:%M")});
    let schedule = text(due_ms, "%-S %-M %-H %-d %-m *");
    let report = api.create(json!({"name": "night/report", "schedule": schedule, "command": "false", "notify": notify}));
    wait_until_ms(deadline_ms);
    wait_message(api, "job.overdue night/report");
    format!("/jobs/{}/deadline", report["id"])
}

/// Begins the alarms, with the program of a release. Returns their paths in the API, and the answers there.
pub fn begin(api: &Api) -> Value {
    api.create_manual("tools/page", "echo $CHRONO_FLOW_EVENT $CHRONO_FLOW_EVENT_JOB");
    send(api, "PUT", "/targets/pager", json!({"kind": "job", "job": "tools/page"}));
    let sync = api.create(json!({"name": "night/sync", "command": "false", "notify": {"to": ["pager"]}}));
    api.run_now(&sync, None);
    wait_message(api, "job.failure night/sync");

    for folder in ["resumed", "repeated", "marked", "rolled-back"] {
        create_flow(api, folder);
    }
    api.create(json!({"name": "rolled-back/undo", "after": [{"job": "rolled-back/load", "on": "failure"}], "command": "true"}));
    api.create(json!({"name": "rolled-back/tidy", "after": [{"job": "rolled-back/extract", "on": "flow_failure"}], "command": "true"}));
    let resumed = fail_flow(api, "resumed");
    repair(api, "resumed", &resumed, "resume");
    let repeated = fail_flow(api, "repeated");
    repair(api, "repeated", &repeated, "repeat");
    let marked = fail_flow(api, "marked");
    let load = &api.runs_of(&job(api, "marked/load"))[0];
    send(api, "POST", &format!("/runs/{}/mark-done", load.id), json!({"reason": "loaded by hand"}));
    wait_repaired(api, &marked);
    let rolled_back = fail_flow(api, "rolled-back");
    let deadline = miss_deadline(api);

    let mut answers = Map::new();
    for run in [&resumed, &repeated, &marked, &rolled_back] {
        let path = format!("{run}/flow");
        answers.insert(path.clone(), api.get(&path).expect(200));
    }
    answers.insert(deadline.clone(), api.get(&deadline).expect(200));
    json!({"rolled_back": rolled_back, "deadline": deadline, "answers": answers})
}

#[test]
#[ignore = "needs libfaketime"]
fn the_alarms_of_every_release_stay_open_until_their_work_is_done() {
    for stored in releases_from(4).into_iter().map(Stored::of) {
        let said = stored.said("standalone");
        let alarms = &said["alarms"];
        let mut standalone = Standalone::with(&stored);
        let api = standalone.start_at(instant_ms(&said["at"]) + 60_000);
        for (path, old) in alarms["answers"].as_object().unwrap() {
            check_same(old, &api.get(path).expect(200), path);
        }
        let metrics = api.get("/metrics").text;
        assert!(metrics.contains("chrono_flow_job_failures{job_name=\"night/sync\"} 1\n"), "{metrics}");

        api.run_now(&api.patch(&job(&api, "night/sync"), json!({"command": "true"})), None);
        wait_message(&api, "job.recovery night/sync");

        let deadline = alarms["deadline"].as_str().unwrap();
        api.patch(&job(&api, "night/report"), json!({"command": "true"}));
        send(&api, "POST", &format!("/runs/{}/repeat", alarms["answers"][deadline]["run_id"].as_str().unwrap()), json!({}));
        wait_state(&api, deadline, "late");
        wait_message(&api, "job.recovery night/report");

        repair(&api, "rolled-back", alarms["rolled_back"].as_str().unwrap(), "repeat");
        assert_eq!(api.runs_of(&job(&api, "rolled-back/undo")).iter().filter(|run| run.is_started).count(), 1);
        assert_eq!(messages(&api).len(), 4, "each alarm is told once, and has one recovery: {:?}", messages(&api));
        check_no_error(&standalone.node);
    }
}

//! Work that a release has left open goes on in this version: flows, a moved fire, a skip, a backfill and an invited worker.
//!
//! All of it expires. So the nodes get a clock that shows the day on which the release has stored it.

use serde_json::{Map, Value, json};

use crate::api::{Api, instant, instant_ms};
use crate::calls::{job, send, start_flow, wait_state};
use crate::clock::Clock;
use crate::stored::{Standalone, Stored, check_no_error, check_same, items, releases_from};
use crate::wait::{eventually, now_ms, wait_until_ms};

/// The retry and the moved fire are due after this time.
const WAIT_S: i64 = 3_600;

/// Begins the work, with the program of a release. Returns its paths in the API, and the answers there.
pub fn begin(api: &Api) -> Value {
    send(api, "PUT", "/locks/etl%2Fdb", json!({"max": 2}));
    let root = api.create_manual("etl/extract", "echo DAY=monday > $CHRONO_FLOW_VALUES");
    api.create(json!({"name": "etl/load", "after": ["etl/extract"], "locks": ["etl/db"], "parameters": {"DAY": null}, "command": "false"}));
    api.create(json!({"name": "etl/report", "after": ["etl/load"], "fan_out": {"shards": 2}, "command": "true"}));
    let failed = start_flow(api, &root);
    wait_state(api, &format!("{failed}/flow"), "failed");

    let root = api.create_manual("open/root", "true");
    let retry = json!({"max_attempts": 2, "backoff_s": WAIT_S / 2});
    let step = api.create(json!({"name": "open/step", "after": ["open/root"], "retry": retry, "command": "test $CHRONO_FLOW_ATTEMPT = 2"}));
    api.create(json!({"name": "open/last", "after": ["open/step"], "command": "true"}));
    let open = start_flow(api, &root);
    eventually("the retry waits", || api.runs_of(&step).into_iter().find(|row| row.attempt == 2));

    let daily = api.create(json!({"name": "daily", "schedule": "0 9 * * *", "command": "sleep 1"}));
    let skips = format!("/jobs/{}/skips", daily["id"]);
    send(api, "POST", &skips, json!({}));
    let days = json!({"from": "2026-01-01T00:00:00Z", "until": "2026-01-05T00:00:00Z", "only": "all"});
    let backfill = send(api, "POST", &format!("/jobs/{}/backfills", daily["id"]), days);
    let backfill = format!("/backfills/{}", backfill["id"].as_str().unwrap());
    eventually("one day is done", || (api.get(&backfill).json()["succeeded"] != 0).then_some(()));
    send(api, "POST", &format!("{backfill}/pause"), json!({}));

    let due_ms = now_ms() / 1_000 * 1_000 + 6_000;
    let window = json!({"from": instant(due_ms), "until": instant(due_ms + WAIT_S * 1_000), "reason": "upgrade"});
    let weekdays = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    send(api, "PUT", "/calendars/works", json!({"weekdays": weekdays, "closed": {"2099-12-25": "Christmas"}, "windows": [window]}));
    let schedule = jiff::Timestamp::from_millisecond(due_ms).unwrap().strftime("%-S %-M %-H %-d %-m *").to_string();
    let moved = api.create(json!({"name": "moved", "schedule": schedule, "calendar": "works", "when_closed": "next", "command": "true"}));
    wait_until_ms(due_ms + 1_000);

    let paths = [format!("{failed}/flow"), format!("{open}/flow"), skips, backfill.clone(), format!("/jobs/{}/next", moved["id"])];
    let answers: Map<String, Value> = paths.iter().map(|path| (path.clone(), api.get(path).expect(200))).collect();
    json!({"failed": failed, "open": open, "backfill": backfill, "window": window, "answers": answers})
}

/// No version stores when a run was decided before it has ended.
fn stored_part(mut answer: Value) -> Value {
    let steps = answer.get_mut("steps").and_then(Value::as_array_mut).into_iter().flatten();
    for run in steps.filter_map(|step| step["run"].as_object_mut()).filter(|run| run["finished_at"].is_null()) {
        run.remove("decided_at");
    }
    answer
}

/// Checks that the invited worker runs a job.
pub fn check_invited_worker(api: &Api) {
    let job = api.put(json!({"name": "at-site-b", "command": "true", "worker_selector": {"site": "b"}}));
    let row = api.wait_ended(api.run_now(&job, None)["id"].as_str().unwrap());
    assert_eq!((&*row.state, &*row.worker), ("succeeded", "invited"));
}

/// Checks that only the work that was not done yet runs.
fn check_resumed(api: &Api, work: &Value) {
    let failed = work["failed"].as_str().unwrap();
    api.patch(&job(api, "etl/load"), json!({"command": "test $DAY = monday"}));
    send(api, "POST", &format!("{failed}/resume"), json!({}));
    wait_state(api, &format!("{failed}/flow"), "succeeded");
    assert_eq!(api.runs_of(&job(api, "etl/extract")).len(), 1);

    let backfill = work["backfill"].as_str().unwrap();
    send(api, "POST", &format!("{backfill}/resume"), json!({}));
    assert_eq!(wait_state(api, backfill, "succeeded")["succeeded"], 4);
    assert_eq!(api.runs_of(&job(api, "daily")).iter().filter(|row| row.is_started).count(), 4);
}

fn check_moved_fire(api: &Api, window: &Value) {
    let path = format!("/jobs/{}/runs", job(api, "moved")["id"]);
    let runs = eventually("the moved fire has run", || Some(api.get(&path).json()).filter(|runs| runs[0]["state"] == "succeeded"));
    assert_eq!(items(&runs).len(), 1);
    assert_eq!((&runs[0]["moved_from"], &runs[0]["scheduled_at"]), (&window["from"], &window["until"]));
}

#[test]
#[ignore = "needs libfaketime"]
fn the_open_work_of_every_release_goes_on() {
    // Releases 1 and 2 have no flows and no calendars.
    for stored in releases_from(3).into_iter().map(Stored::of) {
        let said = stored.said("standalone");
        let work = &said["unfinished"];
        let mut standalone = Standalone::with(&stored);
        let mut worker = standalone.prepare_worker();
        stored.give(&worker);
        worker.add_flag("--label", "site=b");
        let clocks = [&mut standalone.node, &mut worker].map(Clock::give);
        let set_clocks = |ms: i64| {
            let ahead_s = (ms - now_ms()) / 1_000;
            clocks.iter().for_each(|clock| clock.set(ahead_s));
        };

        set_clocks(instant_ms(&said["at"]) + 60_000);
        let api = standalone.start();
        for (path, old) in work["answers"].as_object().unwrap() {
            check_same(&stored_part(old.clone()), &api.get(path).expect(200), path);
        }
        worker.start();
        check_invited_worker(&api);
        check_resumed(&api, work);
        worker.stop();
        standalone.node.stop();

        set_clocks(instant_ms(&work["window"]["until"]) - 4_000);
        let api = standalone.start();
        check_moved_fire(&api, &work["window"]);
        wait_state(&api, &format!("{}/flow", work["open"].as_str().unwrap()), "succeeded");
        assert_eq!(api.runs_of(&job(&api, "open/last")).len(), 1);
        check_no_error(&standalone.node);
    }
}

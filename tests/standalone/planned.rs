//! Tests of the forecasts: `GET /next` and `GET /plan`.

use serde_json::{Value, json};

use crate::api::{instant, instant_ms};
use crate::server::{Place, eventually, now_ms};

const MINUTE_MS: i64 = 60_000;

#[test]
fn the_next_runs_and_the_plan_show_the_jobs_that_will_run() {
    let place = Place::new();
    let server = place.start_with(&["--slots", "3"], &[]);
    let api = server.api();
    eventually("the worker is ready", || (api.get("/workers").expect(200)[0]["state"] == "ready").then_some(()));
    let soon_ms = (now_ms() / MINUTE_MS + 120) * MINUTE_MS;
    let (soon, later) = (instant(soon_ms), instant(soon_ms + 60 * MINUTE_MS));
    let gpu = api.create(json!({"name": "f/gpu", "command": "true", "at": later, "worker_selector": {"gpu": "yes"}}));
    let [a, b] = ["a", "b"].map(|name| api.create(json!({"name": name, "command": "true", "at": soon})));
    api.create(json!({"name": "paused", "command": "true", "at": soon, "is_enabled": false}));
    api.create(json!({"name": "manual", "command": "true"}));

    let coming = |job: &Value| json!({"at": job["at"], "job_id": job["id"], "job_name": job["name"]});
    assert_eq!(api.get("/next").expect(200), json!([coming(&a), coming(&b), coming(&gpu)]));
    assert_eq!(api.get("/next?count=1").expect(200), json!([coming(&a)]));
    assert_eq!(api.get("/next?folder=f").expect(200), json!([coming(&gpu)]));

    let plan = api.get("/plan").expect(200);
    let minute = ((soon_ms - instant_ms(&plan["from"])) / MINUTE_MS) as usize;
    let mut load = vec![0; 1_440];
    load[minute] = 2;
    load[minute + 60] = 1;
    assert_eq!((&plan["due"], &plan["slots"]), (&json!(3), &json!(3)));
    assert_eq!((&plan["starts"], &plan["at_once"]), (&json!(load), &json!(load)));
    assert_eq!(plan["peaks"][0], json!({"at": soon, "at_once": 2, "jobs": 2, "names": ["a", "b"], "spread": null}));
    assert_eq!(plan["shortages"], json!([{"labels": {"gpu": "yes"}, "job": "f/gpu", "at": later, "at_once": 1, "slots": 0}]));
}

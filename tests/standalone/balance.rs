//! Tests that every due run has a record, and that both are counted.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::Api;
use crate::server::{Place, eventually, now_ms, wait_until_ms};

/// The number of due and of recorded runs in the last day.
fn counts(api: &Api, scope: &str) -> (i64, i64, Value) {
    let fates = api.get(&format!("/fates{scope}")).expect(200);
    let total = &fates["total"];
    let recorded =
        ["succeeded", "failed", "timed_out", "cancelled", "skipped", "lost"].iter().map(|state| total[*state].as_i64().unwrap()).sum();
    assert_eq!(fates["unexplained"], json!([]));
    (total["due"].as_i64().unwrap(), recorded, total.clone())
}

#[test]
fn the_number_of_due_and_of_recorded_runs_is_the_same() {
    let place = Place::new();
    let mut server = place.start();
    let api = server.api();
    let every = |name: &str, command: &str, more: Value| {
        let mut job = json!({"name": name, "schedule": "* * * * * *", "command": command});
        job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        api.create(job)
    };
    let retry = json!({"retry": {"max_attempts": 2, "backoff_s": 0}});
    let jobs = [
        every("f/good", "true", json!({})),
        every("f/better", "test $CHRONO_FLOW_ATTEMPT = 2", retry.clone()),
        every("f/bad", "false", retry),
        every("f/slow", "sleep 2.5", json!({"overlap": "skip"})),
        every("f/edited", "true", json!({})),
        every("f/gone", "true", json!({})),
    ];
    wait_until_ms(now_ms() + 3_000);
    api.patch(&jobs[4], json!({"schedule": "*/2 * * * * *"}));
    api.call("POST", &format!("/jobs/{}/run", jobs[0]["id"]), &[], None);
    wait_until_ms(now_ms() + 2_000);
    // An outage in which runs are missed.
    server.kill();
    std::thread::sleep(Duration::from_secs(4));
    let server = place.start();
    let api = server.api();
    wait_until_ms(now_ms() + 3_000);
    api.call("DELETE", &format!("/jobs/{}", jobs[5]["id"]), &[], None);
    for job in &jobs[..5] {
        api.patch(job, json!({"is_enabled": false}));
    }
    let paused_ms = now_ms();
    eventually("all due runs are counted", || {
        let counted_to = api.get("/fates").expect(200)["counted_to"].as_str().map(str::to_owned);
        counted_to.filter(|at| *at > crate::api::instant(paused_ms + 1_000))
    });
    for job in &jobs {
        let scope = format!("?job={}", job["id"]);
        let (due, recorded, total) = eventually(&format!("{} is balanced", job["name"]), || {
            let counts = counts(&api, &scope);
            (counts.0 == counts.1).then_some(counts)
        });
        assert!(due >= 6 && recorded >= 6, "{}: {total}", job["name"]);
    }
    let (due, recorded, total) = counts(&api, "?folder=f");
    assert_eq!((due, total.clone()), (recorded, counts(&api, "").2));
    for state in ["succeeded", "failed", "skipped", "recovered"] {
        assert!(total[state].as_i64().unwrap() > 0, "{state}: {total}");
    }
}

#[test]
fn runs_that_wait_while_their_job_moves_count_for_the_folder_in_which_they_were_due() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let command = "until test -e go; do sleep 0.05; done";
    let job = api.create(json!({"name": "old/sync", "schedule": "* * * * * *", "command": command, "overlap": "queue_all"}));
    wait_until_ms(now_ms() + 6_000);
    let moved = api.patch(&job, json!({"name": "new/sync"}));
    wait_until_ms(crate::api::instant_ms(&moved["effective_from"]) + 2_000);
    std::fs::write(place.path("go"), "").unwrap();
    let paused = api.patch(&job, json!({"is_enabled": false}));
    eventually("all due runs are counted", || {
        (api.get("/fates").expect(200)["counted_to"].as_str() > paused["effective_from"].as_str()).then_some(())
    });
    for scope in ["?folder=old", "?folder=new"] {
        eventually(&format!("{scope} is balanced"), || Some(counts(&api, scope)).filter(|(due, recorded, _)| *due >= 2 && due == recorded));
    }
}

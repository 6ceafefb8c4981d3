//! `repair` while leaders are killed and the database is stopped. The commands are the witness.

use std::fs;

use serde_json::{Value, json};

use crate::api::{instant, parse_ms};
use crate::cluster::{Cluster, Options};
use crate::flows::{kill_leader, lines};
use crate::wait::{eventually, now_ms};

const DAY_MS: i64 = 86_400_000;

#[test]
#[ignore = "needs PostgreSQL"]
fn ten_failed_nights_are_repaired_in_order_and_once_through_a_killed_leader_and_one_without_the_database() {
    let mut cluster = Cluster::start_with(Options { workers: 2, ..Options::default() });
    cluster.wait_level(8);
    let (api, loaded, mended, held) = (cluster.api(), cluster.path("loaded"), cluster.path("mended"), cluster.path("held"));
    let until = now_ms() / DAY_MS * DAY_MS;
    let nights = Vec::from_iter((-11..0).map(|day| until + day * DAY_MS));
    let schedule = json!({"name": "extract", "schedule": "@daily", "time_zone": "UTC", "ends_at": instant(until), "overlap": "skip", "command": "true"});
    let root = format!("/jobs/{}", api.create(schedule)["id"]);
    let load = format!(
        "test -e {mended:?} || exit 1; echo $CHRONO_FLOW_SCHEDULED_AT $CHRONO_FLOW_DATE >> {loaded:?}; while test -e {held:?}; do sleep 0.1; done"
    );
    api.create(json!({"name": "load", "after": ["extract"], "command": load}));
    let post = |path: &str, body: Value| api.call("POST", &format!("{root}/{path}"), &[], Some(&body.to_string()));
    let count = |result: &str| api.get(&format!("{root}/occurrences?result={result}")).json().as_array().map_or(0, Vec::len);
    post("backfills", json!({"from": instant(nights[0]), "until": instant(until)})).expect(201);
    eventually("all nights have failed", || (count("failed") == 11).then_some(()));

    fs::write(&mended, "").unwrap();
    fs::write(&held, "").unwrap();
    post("repairs", json!({"all": true, "since": instant(nights[1])})).expect(202);
    eventually("the first repair runs", || lines(&loaded).pop());
    kill_leader(&mut cluster);
    fs::remove_file(&held).unwrap();
    kill_leader(&mut cluster);
    eventually("ten nights are done", || (count("done") == 10).then_some(()));

    cluster.postgres.stop();
    let all = cluster.api_of(1).try_call("POST", &format!("{root}/repairs"), &[], Some(r#"{"all": true}"#));
    assert!(all.is_ok_and(|answer| answer.status == 503 && answer.text.contains("not with `all`")));
    let plan = post("repairs", json!({"when": [&instant(nights[0])[..10]]})).expect(202);
    assert_eq!(plan["occurrences"][0]["keep"], json!(["extract"]));
    eventually("the last night is loaded", || lines(&loaded).get(10).cloned());
    cluster.postgres.start_again();
    eventually("all nights are done", || (count("done") == 11).then_some(()));

    let mut order = Vec::new();
    for line in lines(&loaded) {
        let (due, date) = line.split_once(' ').unwrap();
        assert!(due.starts_with(date), "{line}");
        order.push(parse_ms(due));
    }
    assert_eq!(order, [&nights[1..], &nights[..1]].concat());
}

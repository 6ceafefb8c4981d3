//! Random jobs with all fields, as users write them.

use chrono_flow_model::jobs::rules;
use chrono_flow_model::schedule::LocalClock;
use chrono_flow_model::{Edge, JobSpec, On, UnixMs};
use serde_json::{Value, json};

use crate::random::Random;

pub const CALENDAR: &str = "bank";
pub const LOCK: &str = "pool";
/// Each place in a flow has a target of its own, so that no message stands in for another one. The last is that of the folder.
pub const TARGETS: [&str; 5] = ["first", "second", "third", "fourth", "team"];
/// A check of Healthchecks.
pub const CHECK: &str = "check";

/// The choices for each field.
fn choices() -> Value {
    json!({
        "time_zone": ["Etc/GMT+1", "Asia/Tokyo"],
        "parameters": [{"A": null}, {"B": "default"}],
        "description": ["A", "B"],
        "labels": [{"team": "a"}],
        "env": [{"MODE": "a"}],
        "user": ["nobody"],
        "working_dir": ["/srv"],
        "memory_max_bytes": [1 << 30],
        "cpu_max": [0.5],
        "processes_max": [100],
        "max_output_bytes": [100_000],
        "timeout_s": [3, 10],
        "success_exit_codes": [[0, 1], [0, 2], [0, 3]],
        "queue_max": [1, 3],
        "locks": [[LOCK]],
        "priority": [-5, 5],
        "fan_out": [
            {"shards": 2},
            {"shards": 3, "parallel_max": 1},
            {"shards": 3, "parallel_max": 2, "failures_max": 0},
            {"each_worker": true},
        ],
        "catch_up": ["none", "all"],
        "catch_up_window_s": [5, 20],
        "catch_up_max": [1, 3],
        "worker_selector": [{"name": "a"}, {"name": "c"}],
        "on_worker_lost": ["retry"],
    })
}

fn one_of(random: &mut Random, choices: &Value) -> Value {
    choices[random.below(choices.as_array().unwrap().len() as u64) as usize].clone()
}

fn add_some(random: &mut Random, spec: &mut Value, percent: u64, choices: Value) {
    for (field, values) in choices.as_object().unwrap() {
        if random.chance(percent) {
            spec[field] = one_of(random, values);
        }
    }
}

/// A job after some of `earlier`, or a root if there are none. It may need one of `others`.
pub fn job(random: &mut Random, now: UnixMs, name: &str, earlier: &[String], others: &[String]) -> JobSpec {
    let mut spec = json!({"name": name, "notify": notify(random, earlier.len())});
    add_some(random, &mut spec, 25, choices());
    // With the defaults of these, a history would take hours.
    let short = json!({"wait_max_s": [2, 8], "lost_after_s": [1, 10], "kill_grace_s": [0, 2], "start_deadline_s": [1, 5, 10]});
    add_some(random, &mut spec, 100, short);
    let often = json!({
        "overlap": ["skip", "skip", "queue_one", "queue_all", "replace", "replace"],
        "retry": [{"max_attempts": 2, "backoff_s": 1, "max_backoff_s": 2}, {"max_attempts": 3, "backoff_s": 3, "max_backoff_s": 4}],
    });
    add_some(random, &mut spec, 45, often);
    add_action(random, &mut spec);
    if spec["working_dir"].is_string() {
        spec["ignore_warnings"] = json!(["catch_up_defeated"]);
    }
    if earlier.is_empty() {
        add_times(random, &mut spec, now);
    } else {
        let parents = earlier.iter().rev().skip(random.below(earlier.len() as u64) as usize).take(random.pick(&[1, 1, 2]));
        spec["after"] =
            parents.map(|job| json!({"job": job, "on": random.pick(&["success", "success", "success", "done", "failure"])})).collect();
    }
    if !others.is_empty() && random.chance(20) {
        let job = one_of(random, &json!(others));
        spec["needs"] = one_of(random, &json!([[{"job": job}], [{"job": job}], [{"job": job, "within_s": 10}]]));
    }
    let mut typed = serde_json::from_value(spec.clone()).unwrap();
    rules::check(&mut typed, spec.as_object().unwrap(), None, now).expect("a valid job");
    typed
}

fn add_action(random: &mut Random, spec: &mut Value) {
    match random.below(10) {
        0 => spec["exec"] = json!(["load"]),
        1 => {
            spec["http"] = json!({
                "url": "https://example.com", "method": "POST", "headers": {"A": "b"}, "body": "c",
                "expect_status": [200], "follow_redirects": true,
            });
        }
        _ => {
            spec["command"] =
                random.pick(&["30 0 0", "30 0 0", "30 30 0", "200 50 10", "200 100 0", "900 0 0", "900 30 0", "4000 20 0"]).into();
            add_some(random, spec, 25, json!({"shell": ["/bin/bash"], "stdin": ["text"]}));
        }
    }
}

fn add_times(random: &mut Random, spec: &mut Value, now: UnixMs) {
    let second = UnixMs(now.0 / 1_000 * 1_000);
    if random.chance(10) {
        spec["at"] = json!(second + 9_000);
    } else {
        spec["schedule"] = random.pick(&["*/3 * * * * *", "*/5 * * * * *", "@every 4s", "2/10 * * * * *", "*/4 59,0 23,0 * * *"]).into();
        add_some(random, spec, 15, json!({"business_days": [[1, -1], [-1]], "starts_at": [second + 8_000], "ends_at": [second + 30_000]}));
    }
    add_some(random, spec, 25, json!({"jitter_s": [1, 4]}));
    if random.chance(40) {
        add_some(
            random,
            spec,
            100,
            json!({"calendar": [CALENDAR], "time_zone": ["Etc/GMT+1"], "when_closed": ["skip", "next", "previous"]}),
        );
        // Moves are searched fire by fire, so a day has few of them.
        if spec["when_closed"] != "skip" && spec["at"].is_null() {
            spec["schedule"] = "*/4 59,0 23,0 * * *".into();
        }
    }
}

fn notify(random: &mut Random, place: usize) -> Value {
    let own = TARGETS[place];
    let mut notify = json!({"to": one_of(random, &json!([[own], [own], [own, CHECK], [own, "team"], null]))});
    let rare = json!({
        "on": [["failure", "recovery"], ["failure", "missed"]],
        "after_failures": [2, 3],
        "late_after_s": [2],
        "long_running_after_s": [2],
        "overdue_after_s": [5],
        "remind_after_s": [60],
    });
    add_some(random, &mut notify, 12, rare);
    notify
}

/// Gives most jobs of a flow a deadline in the next seconds. The root comes first.
pub fn add_deadlines(random: &mut Random, now: UnixMs, flow: &mut [JobSpec]) {
    let clock = LocalClock::of(&flow[0]);
    for spec in flow {
        spec.notify.finish_by = random.chance(70).then(|| clock.time(now + random.pick(&[7_000, 11_000, 16_000])));
    }
}

/// Lets most handlers say whether they take work back.
pub fn add_undoes(random: &mut Random, spec: &mut JobSpec) {
    if spec.after.iter().any(|edge| matches!(edge.on, On::Failure | On::FlowFailure | On::FlowEnd)) {
        spec.undoes = random.pick(&[None, Some(false), Some(true), Some(true)]);
    }
}

/// Lets some jobs of a flow be idle, makes its last steps final ones, and may keep it on one worker.
pub fn steer(random: &mut Random, flow: &mut [JobSpec]) {
    let root = flow[0].name.clone();
    flow[0].same_worker = flow[0].fan_out.is_none() && random.chance(40);
    for spec in flow.iter_mut().filter(|spec| spec.http.is_none()) {
        spec.idle_exit_codes.extend(random.chance(30).then_some(9));
    }
    for spec in flow[1..].iter_mut().rev().take(random.pick(&[0, 1, 1, 2])) {
        spec.after = vec![Edge { job: root.clone(), on: random.pick(&[On::FlowEnd, On::FlowEnd, On::FlowFailure]) }];
    }
}

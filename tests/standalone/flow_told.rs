//! Tests that "Why?", notifications, metrics and traces tell the truth about flows, fan-outs and locks.

use serde_json::{Value, json};

use crate::api::Api;
use crate::inbox::{Inbox, Manner};
use crate::server::{Place, eventually};

fn send(api: &Api, method: &str, path: &str, body: Value) -> Value {
    let response = api.call(method, path, &[], Some(&body.to_string()));
    assert!(response.status < 300, "{path}: {}", response.text);
    response.json()
}

fn target(api: &Api, name: &str, kind: &str) -> Inbox {
    let inbox = Inbox::new(Manner::Answers(200));
    send(api, "PUT", &format!("/targets/{name}"), json!({"kind": kind, "url": inbox.url()}));
    inbox
}

fn start(api: &Api, root: &Value) -> Value {
    send(api, "POST", &format!("/jobs/{}/run", root["id"]), json!({"flow": true}))
}

fn id(run: &Value) -> &str {
    run["id"].as_str().unwrap()
}

#[track_caller]
fn wait_flow(api: &Api, run: &Value, state: &str) -> Value {
    eventually(state, || Some(api.get(&format!("/runs/{}/flow", id(run))).json()).filter(|flow| flow["state"] == state))
}

fn resume(api: &Api, run: &Value) {
    send(api, "POST", &format!("/runs/{}/resume", id(run)), json!({}));
    wait_flow(api, run, "succeeded");
}

/// All messages, once none waits.
fn messages(api: &Api, name: &str, inbox: &Inbox) -> Vec<Value> {
    eventually("no message waits", || (api.get(&format!("/targets/{name}")).json()["waiting"] == 0).then_some(()));
    inbox.taken().iter().map(|letter| letter.json()["data"].clone()).collect()
}

fn titles(api: &Api, name: &str, inbox: &Inbox) -> Vec<Value> {
    messages(api, name, inbox).iter().map(|message| message["title"].clone()).collect()
}

fn why(job: &Value, run: &Value) -> String {
    format!("/jobs/{}/explain?at={}", job["id"], run["scheduled_at"].as_str().unwrap())
}

/// Waits until the response has all these texts.
#[track_caller]
fn says(api: &Api, path: &str, parts: &[&str]) {
    let mut last = String::new();
    eventually(&format!("{path} says {parts:?}"), || {
        let text = api.get(path).text;
        if text != last && path != "/metrics" {
            println!("{text}");
        }
        last = text;
        parts.iter().all(|part| last.contains(part)).then_some(())
    });
}

fn until(place: &Place, file: &str) -> String {
    format!("until test -e {}; do sleep 0.1; done", place.path(file).display())
}

#[test]
fn a_failed_step_is_one_message_for_each_target_and_shows_nothing_of_another_folder() {
    let place = Place::new();
    let server = place.start_with(&["--private-targets"], &[]);
    let api = server.api();
    let (owner, both) = (target(&api, "owner", "webhook"), target(&api, "both", "webhook"));
    let root = api.create(json!({"name": "a/root", "command": "true", "notify": {"to": ["owner", "both"]}}));
    let command = format!("echo private; test -e {}", place.path("mended").display());
    api.create(json!({"name": "b/hidden", "after": ["a/root"], "command": command, "notify": {"to": ["both"]}}));
    let last = api.create(json!({"name": "b/last", "after": ["b/hidden"], "command": "true", "notify": {"to": ["both"]}}));
    wait_flow(&api, &start(&api, &root), "failed");
    let alone = api.run_now(&root, None);
    api.wait_ended(id(&alone));
    let run = start(&api, &root);
    wait_flow(&api, &run, "failed");
    assert_eq!(titles(&api, "both", &both), ["b/hidden failed"]);
    assert_eq!(titles(&api, "owner", &owner), ["a/root failed"]);
    let text = owner.taken().remove(0).text;
    assert!(text.contains("another folder failed") && text.contains("chrono-flow repair a/root --run"), "{text}");
    assert!(!text.contains("hidden") && !text.contains("private"), "{text}");
    says(&api, &why(&last, &run), &["It was skipped, because `b/hidden` failed.", "repair b/last --run"]);
    says(&api, &why(&last, &alone), &["its root `a/root` by hand", "--flow"]);

    let token = send(&api, "POST", "/tokens", json!({"name": "a", "grants": [{"role": "viewer", "folder": "a"}]}));
    let bearer = format!("Bearer {}", token["token"].as_str().unwrap());
    let seen = |path: &str| api.call("GET", path, &[("authorization", &bearer)], None).expect(200).to_string();
    let told = seen(&why(&root, &run));
    assert!(told.contains("another job failed") && !told.contains("b/"), "{told}");

    std::fs::write(place.path("mended"), "").unwrap();
    resume(&api, &run);
    assert_eq!(titles(&api, "owner", &owner), ["a/root failed", "a/root works again"]);
    says(&api, "/metrics", &["flows_total{state=\"failed\"} 2", "flows_total{state=\"succeeded\"} 1", "flow_duration_seconds_count 2"]);

    api.call("DELETE", &format!("/jobs/{}?force=true", root["id"]), &[], None);
    says(&api, "/cluster", &["parent_deleted", "`b/hidden` names `a/root`"]);
    assert!(!seen("/cluster").contains("hidden"));
}

#[test]
fn a_clean_up_turns_no_check_green() {
    let place = Place::new();
    let server = place.start_with(&["--private-targets"], &[]);
    let api = server.api();
    let checks = ["whole", "end"].map(|name| (name, target(&api, name, "healthchecks")));
    let root = api.create(json!({"name": "root", "command": "true", "notify": {"to": ["whole"], "after_failures": 2}}));
    let work = api.create(json!({"name": "work", "after": ["root"], "command": "false"}));
    api.create(json!({"name": "clean", "after": [{"job": "work", "on": "done"}], "command": "true", "notify": {"to": ["whole", "end"]}}));
    wait_flow(&api, &start(&api, &root), "failed");
    assert!(checks.iter().all(|(name, inbox)| messages(&api, name, inbox).is_empty()));
    api.patch(&work, json!({"command": "true"}));
    start(&api, &root);
    for (_, inbox) in &checks {
        assert!(!eventually("a ping arrives", || inbox.taken().pop()).path.ends_with("/fail"));
    }
}

#[test]
fn a_fan_out_is_one_result_and_one_trace() {
    let (place, collector) = (Place::new(), Inbox::new(Manner::Answers(200)));
    let server = place.start_with(&["--private-targets", "--traces-url", &format!("http://{}/", collector.address)], &[]);
    let api = server.api();
    let ops = target(&api, "ops", "webhook");
    let (command, fan_out) =
        ("echo $TRACEPARENT; test $CHRONO_FLOW_SHARD = 0", json!({"shards": 1500, "parallel_max": 1, "failures_max": 1}));
    let root = api.create_manual("root", "true");
    let job = api.create(json!({"name": "wide", "after": ["root"], "command": command, "fan_out": fan_out, "notify": {"to": ["ops"]}}));
    let run = start(&api, &root);
    let trace = id(&wait_flow(&api, &run, "failed")).replace('-', "");
    says(
        &api,
        &why(&job, &run),
        &["It failed after", "2 of 1500 parts failed", "`failures_max` failures (1497 of 1500)", "repair wide --run"],
    );
    let counts = ["job_failures{job_name=\"wide\"} 1", "parts_total{reason=\"halted\",state=\"skipped\"} 1497"];
    says(&api, "/metrics", &[counts[0], counts[1], "runs_total{reason=\"\",state=\"failed\"} 1", "run_duration_seconds_count 4"]);
    assert!(!api.get("/metrics").text.contains("last_success_timestamp_seconds{job_name=\"wide\"}"));
    assert_eq!(titles(&api, "ops", &ops), ["wide failed"]);

    let spans_of = |flows: usize| {
        eventually("the span of the flow arrives", || {
            let lists = collector.taken().into_iter().map(|letter| letter.json()["resourceSpans"][0]["scopeSpans"][0]["spans"].clone());
            let spans: Vec<Value> = lists.flat_map(|list| list.as_array().cloned().unwrap()).collect();
            (spans.iter().filter(|span| span["name"] == "flow root").count() == flows).then_some(spans)
        })
    };
    let spans = spans_of(1);
    assert!(spans.iter().all(|span| span["traceId"] == trace));
    let output = messages(&api, "ops", &ops)[0]["output"].as_str().expect("the output of a part").to_owned();
    let printed: Vec<&str> = output.split('-').collect();
    assert_eq!(printed[1], trace);
    let find = |id: &Value| spans.iter().find(|span| span["spanId"] == *id);
    let upwards = std::iter::successors(find(&json!(printed[2])), |span| find(&span["parentSpanId"]));
    assert_eq!(upwards.take(9).map(|span| &span["name"]).collect::<Vec<_>>(), ["command", "wide", "wide", "flow root"]);

    api.call("POST", &format!("/runs/{}/resume", id(&run)), &[], None).expect(202);
    let flows: Vec<Value> = spans_of(2).into_iter().filter(|span| span["name"] == "flow root").collect();
    assert!(flows[1]["startTimeUnixNano"].as_str() >= flows[0]["endTimeUnixNano"].as_str(), "{flows:?}");
}

#[test]
fn an_open_flow_explains_its_waits_and_takes_too_long_as_a_whole() {
    let place = Place::new();
    let server = place.start_with(&["--private-targets"], &[]);
    let api = server.api();
    let ops = target(&api, "ops", "webhook");
    let root =
        api.create(json!({"name": "root", "command": "true", "overlap": "skip", "notify": {"to": ["ops"], "long_running_after_s": 8}}));
    api.create(json!({"name": "slow", "after": ["root"], "command": until(&place, "go")}));
    let last = api.create(json!({"name": "last", "after": ["slow"], "command": "sleep 2", "notify": {"to": ["ops"], "late_after_s": 7}}));
    let paused = api.create(json!({"name": "paused", "after": ["root"], "command": "true", "is_enabled": false}));
    let run = start(&api, &root);
    says(&api, &why(&last, &run), &["Its turn has not come: it waits for `slow`."]);
    says(&api, &why(&paused, &run), &["It was skipped", "The job was paused by"]);
    api.patch(&root, json!({"schedule": "* * * * * *"}));
    let skipped = eventually("a fire is skipped", || api.runs_of(&root).into_iter().find(|run| run.is_skipped()));
    let skipped = api.get(&format!("/runs/{}", skipped.id)).json();
    says(&api, &why(&root, &skipped), &["because the flow of", "That flow waits for `slow`."]);
    says(&api, &why(&last, &skipped), &["because its root `root` was skipped"]);
    api.patch(&root, json!({"is_enabled": false}));
    says(&api, &why(&last, &json!({"scheduled_at": "2098-01-01T00:00:00Z"})), &["`root`: The job was paused"]);
    says(&api, "/metrics", &["open_flows 1"]);
    eventually("the flow takes too long", || ops.taken().pop());
    std::fs::write(place.path("go"), "").unwrap();
    wait_flow(&api, &run, "failed");
    assert_eq!(titles(&api, "ops", &ops), ["root takes too long"]);
}

#[test]
fn a_wait_names_the_holder_or_the_needed_job_and_its_skip_is_missed() {
    let place = Place::new();
    let server = place.start_with(&["--private-targets"], &[]);
    let api = server.api();
    let ops = target(&api, "ops", "webhook");
    send(&api, "PUT", "/locks/db", json!({"max": 1}));
    api.run_now(&api.create(json!({"name": "holder", "locks": ["db"], "command": until(&place, "go")})), None);
    says(&api, "/metrics", &["lock_holders{lock=\"db\"} 1", "lock_limit{lock=\"db\"} 1"]);
    let notify = json!({"to": ["ops"]});
    let job = api.create(json!({"name": "next", "locks": ["db"], "command": "true", "overlap": "allow", "queue_max": 1, "notify": notify}));
    let run = api.run_now(&job, None);
    says(&api, &why(&job, &run), &["It waits for the lock `db`, held by `holder`.", "lock show db"]);
    says(&api, "/metrics", &["lock_waiting{lock=\"db\"} 1"]);
    says(&api, &why(&job, &api.run_now(&job, None)), &["because `queue_max` runs", "raise `queue_max`"]);
    api.patch(&job, json!({"wait_max_s": 1}));
    says(&api, &why(&job, &run), &["It was skipped, because it waited 1 s for the lock `db`, held by `holder`."]);
    assert_eq!(titles(&api, "ops", &ops), ["next did not run"]);
    let needs = json!([{"job": "next", "within_s": 60}]);
    let report = api.create(json!({"name": "report", "needs": needs, "wait_max_s": 1, "command": "true", "notify": notify}));
    says(&api, &why(&report, &api.run_now(&report, None)), &["because it waited 1 s for a success of `next`", "why next"]);
    assert_eq!(titles(&api, "ops", &ops), ["next did not run", "report did not run"]);
}

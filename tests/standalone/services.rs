//! Tests of the kinds of targets. ntfy is the real server. PagerDuty and Healthchecks are models of their documents, fed by an `Inbox`.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use crate::api::Api;
use crate::inbox::{Inbox, Manner};
use crate::port;
use crate::server::{Place, eventually};

const FLAGS: &[&str] = &["--private-targets"];
const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";

fn set(api: &Api, name: &str, target: Value) {
    api.call("PUT", &format!("/targets/{name}"), &[], Some(&target.to_string())).expect(201);
}

fn run(api: &Api, job: &Value) {
    api.wait_ended(api.run_now(job, None)["id"].as_str().unwrap());
}

fn wait_sent(api: &Api, target: &str) {
    eventually("all messages are sent", || (api.get(&format!("/targets/{target}")).expect(200)["waiting"] == 0).then_some(()));
}

/// The payloads of the incidents that PagerDuty has opened, and the summaries of those that are still open. The rules and limits are from
/// <https://github.com/PagerDuty/developer-docs/tree/main/docs/events-API-v2>.
fn incidents(inbox: &Inbox) -> (Vec<Value>, Vec<String>) {
    let (mut opened, mut open) = (Vec::new(), BTreeMap::new());
    for request in inbox.taken() {
        let event = request.json();
        let text =
            |pointer: &str| event.pointer(pointer).and_then(Value::as_str).unwrap_or_else(|| panic!("{pointer}: {event}")).to_owned();
        let key = text("/dedup_key");
        assert!(request.text.len() <= 512_000 && text("/routing_key") == ROUTING_KEY && key.len() <= 255, "{event}");
        if text("/event_action") == "resolve" {
            open.remove(&key);
            continue;
        }
        assert!(text("/event_action") == "trigger" && text("/payload/summary").len() <= 1_024 && !text("/payload/source").is_empty());
        assert!(["critical", "error", "warning", "info"].contains(&&*text("/payload/severity")));
        // A trigger with the key of an open incident pages nobody.
        open.entry(key).or_insert_with(|| {
            opened.push(event["payload"].clone());
            text("/payload/summary")
        });
    }
    let mut open: Vec<String> = open.into_values().collect();
    open.sort();
    (opened, open)
}

#[test]
fn pagerduty_has_one_incident_for_each_failing_job_of_each_cluster() {
    let (places, inbox) = ([Place::new(), Place::new()], Inbox::new(Manner::Answers(202)));
    let servers = places.each_ref().map(|place| place.start_with(FLAGS, &[]));
    let [api, staging] = servers.each_ref().map(|server| server.api());
    let pagerduty = json!({"kind": "pagerduty", "key": ROUTING_KEY, "url": inbox.url()});
    for api in [&api, &staging] {
        set(api, "pd", pagerduty.clone());
        api.call("PUT", "/notifications", &[], Some(r#"{"notify": {"to": ["pd"]}}"#)).expect(200);
    }
    api.call("POST", "/targets/pd/test", &[], None).expect(204);
    let (opened, open) = incidents(&inbox);
    assert_eq!((opened.len(), open.len()), (1, 0), "the test opens an incident and resolves it");

    let command = r"printf '\033[1;31mno route\033[0m\n'; exit 1";
    let [backup, deleted, limited] = ["db/backup", "deleted", "limited"].map(|name| api.create_manual(name, command));
    [&backup, &deleted, &limited].into_iter().for_each(|job| run(&api, job));
    run(&staging, &staging.create_manual("staging", command));
    let wait_open = |expected: &[&str]| eventually(&format!("{expected:?} are open"), || (incidents(&inbox).1 == expected).then_some(()));
    wait_open(&["db/backup failed", "deleted failed", "limited failed", "staging failed"]);
    let payload = incidents(&inbox).0.into_iter().find(|payload| payload["source"] == "db/backup").unwrap();
    assert_eq!((&payload["group"], &payload["custom_details"]["output"]), (&json!("db"), &json!("no route")));

    api.patch(&backup, json!({"command": "true"}));
    run(&api, &backup);
    api.delete(&deleted);
    wait_open(&["limited failed", "staging failed"]);
    let mut only_db = pagerduty;
    only_db["folders"] = json!(["db"]);
    api.call("PUT", "/targets/pd", &[], Some(&only_db.to_string())).expect(200);
    wait_open(&["staging failed"]);
}

/// The signals are those of <https://healthchecks.io/docs/http_api/>: the end of the path is `/fail`, `/log`, or nothing for a success.
#[test]
fn a_check_gets_a_ping_for_a_success_unless_one_of_its_jobs_fails() {
    let (place, inbox) = (Place::new(), Inbox::new(Manner::Answers(200)));
    let server = place.start_with(FLAGS, &[]);
    let api = server.api();
    for check in ["up", "down"] {
        set(&api, check, json!({"kind": "healthchecks", "url": format!("http://{}/key/{check}?create=1", inbox.address)}));
    }
    run(&api, &api.create(json!({"name": "bad", "command": "false", "notify": {"to": ["down"]}})));
    run(&api, &api.create(json!({"name": "good", "command": "true", "notify": {"to": ["up", "down"]}})));
    ["up", "down"].into_iter().for_each(|check| wait_sent(&api, check));
    api.call("POST", "/targets/down/test", &[], None).expect(204);
    let mut pings = inbox.taken();
    pings.sort_by(|one, other| one.path.cmp(&other.path));
    let paths: Vec<&str> = pings.iter().map(|ping| &*ping.path).collect();
    assert_eq!(paths, ["/key/down/fail?create=1", "/key/down/log?create=1", "/key/up?create=1"]);
    assert!(pings[2].text.starts_with("good: It ran on standalone, and succeeded"), "{}", pings[2].text);
}

struct Ntfy(Child);

impl Drop for Ntfy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs ntfy"]
fn ntfy_shows_the_name_of_the_job_and_the_end_of_any_output() {
    let place = Place::new();
    let port = port::reserve_port("127.0.0.1");
    let address = port.local_addr().unwrap().to_string();
    // Everybody may read, and only `ops` may write. Its password is `password`.
    let config = json!({"listen-http": address, "auth-file": place.path("users.db"), "auth-default-access": "read-only",
        "auth-users": ["ops:$2a$10$/E0nsok4idkOC0UQTUILY.mdmkiWOXx/2wBLP5YqGCsSARO1vFhla:admin"]});
    std::fs::write(place.path("ntfy.yml"), config.to_string()).unwrap();
    let mut serve = Command::new("ntfy");
    let _ntfy = Ntfy(serve.args(["serve", "--config"]).arg(place.path("ntfy.yml")).stderr(Stdio::null()).spawn().expect("ntfy"));
    let server = place.start_with(FLAGS, &[]);
    let api = server.api();
    eventually("ntfy listens", || std::net::TcpStream::connect(&address).ok());

    let auth = URL_SAFE_NO_PAD.encode(format!("Basic {}", STANDARD.encode("ops:password")));
    set(&api, "phone", json!({"kind": "ntfy", "url": format!("http://{address}/alerts?auth={auth}")}));
    let names = [("=?utf-8?b?T0s=?=", "ошибка"), ("quotes", r#""\"\"\"\"\"\""#)];
    for (name, word) in names {
        let command = format!(r"printf '%s\n' '{}'; printf '\033[31mthe error\033[0m\n'; exit 1", word.repeat(600));
        run(&api, &api.create(json!({"name": name, "command": command, "notify": {"to": ["phone"]}})));
        wait_sent(&api, "phone");
    }
    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
    let shown = agent.get(format!("http://{address}/alerts/json?poll=1")).call().unwrap().body_mut().read_to_string().unwrap();
    let shown: Vec<Value> = shown.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(shown.len(), names.len(), "{shown:?}");
    for (message, (name, _)) in shown.iter().zip(names) {
        assert_eq!(message["title"], format!("{name} failed"));
        let text = message["message"].as_str().unwrap();
        assert!(text.starts_with("It ran on") && text.ends_with("\nthe error") && text.len() > 3_000, "{text}");
    }
}

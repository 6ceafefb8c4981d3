//! An alert arrives, or somebody is told that it didn't: refusals, pauses and the troubles of targets over HTTP.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::Api;
use crate::inbox::{Inbox, Letter, Manner};
use crate::server::{Place, Server, eventually};

fn start(place: &Place) -> Server {
    place.start_with(&["--private-targets"], &[("CHRONO_FLOW_TROUBLE_LASTS_MS", "0")])
}

pub fn set(api: &Api, name: &str, target: Value) -> Value {
    let response = api.call("PUT", &format!("/targets/{name}"), &[], Some(&target.to_string()));
    assert!(response.status < 300, "{}", response.text);
    response.json()
}

/// The status and the body of the response.
pub fn test(api: &Api, name: &str) -> (u16, String) {
    let response = api.call("POST", &format!("/targets/{name}/test"), &[], None);
    (response.status, response.text)
}

/// Runs a new job that prints `output` and fails.
pub fn fail(api: &Api, name: &str, output: &str, to: &str) -> Value {
    let job = api.create(json!({"name": name, "command": format!("echo '{output}'; exit 3"), "notify": {"to": [to]}}));
    api.wait_ended(api.run_now(&job, None)["id"].as_str().unwrap());
    job
}

/// The troubles of a target, as "code: summary".
pub fn troubles(api: &Api, target: &str) -> String {
    let cluster = api.get("/cluster").expect(200);
    let own = cluster["troubles"].as_array().unwrap().iter().filter(|trouble| trouble["subject"] == target);
    own.map(|trouble| format!("{}: {}", trouble["code"].as_str().unwrap(), trouble["summary"].as_str().unwrap())).collect()
}

#[track_caller]
pub fn wait_trouble(api: &Api, target: &str, code: &str) -> String {
    eventually(code, || Some(troubles(api, target)).filter(|found| found.contains(code)))
}

#[track_caller]
pub fn wait_well(api: &Api, target: &str) {
    let is_idle = || api.get(&format!("/targets/{target}")).expect(200)["waiting"] == 0;
    eventually("the target works", || (is_idle() && troubles(api, target).is_empty()).then_some(()));
}

#[track_caller]
fn wait_taken(inbox: &Inbox, count: usize) -> Vec<Letter> {
    eventually(&format!("{count} messages arrive"), || Some(inbox.taken()).filter(|letters| letters.len() >= count))
}

#[test]
fn a_refused_message_loses_its_output_or_is_dropped_and_holds_up_no_other() {
    let place = Place::new();
    let server = start(&place);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Refuses(413, "poison")));
    set(&api, "ops", json!({"kind": "webhook", "url": inbox.url()}));
    fail(&api, "loud", "poison", "ops");
    let data = wait_taken(&inbox, 1)[0].json()["data"].clone();
    assert!(data["output"].is_null() && data["text"].as_str().unwrap().contains("The output is left out"), "{data}");
    wait_well(&api, "ops");

    // The recovery has the same subject as the dropped failure.
    let job = fail(&api, "poison", "text", "ops");
    api.run_now(&api.patch(&job, json!({"name": "mended", "command": "true"})), None);
    assert_eq!(wait_taken(&inbox, 2)[1].json()["type"], "job.recovery");
    assert!(wait_trouble(&api, "ops", "target_losing").contains("413"));
    assert_eq!((&api.get("/targets/ops").expect(200)["given_up"], inbox.letters().len()), (&json!(1), 5));
    assert!(api.get("/ui/").text.contains("has lost a message"));
    assert!(api.get("/metrics").text.contains(r#"chrono_flow_troubles{code="target_losing"} 1"#));
    api.get("/readyz").expect(200);
    assert_eq!(test(&api, "ops").0, 204);
    assert_eq!(troubles(&api, "ops"), "");
}

#[test]
fn a_text_that_crashes_the_target_holds_up_no_other_job() {
    let place = Place::new();
    let server = start(&place);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Refuses(500, "poison")));
    set(&api, "ops", json!({"kind": "webhook", "url": inbox.url()}));
    fail(&api, "loud", "poison", "ops");
    wait_trouble(&api, "ops", "target_failing");
    fail(&api, "plain", "text", "ops");
    let taken = wait_taken(&inbox, 2);
    let told = |title: &str| taken.iter().map(Letter::json).find(|told| told["data"]["title"] == title).expect(title);
    assert_eq!((&told("plain failed")["data"]["output"], &told("loud failed")["data"]["output"]), (&json!("text"), &Value::Null));
}

/// Slack allows one message a second, and answers more with 429 and `Retry-After`: <https://docs.slack.dev/apis/web-api/rate-limits>.
#[test]
fn slack_gets_one_message_a_second_and_none_before_retry_after() {
    let place = Place::new();
    let server = start(&place);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Says(429, "retry-after: 3\r\n", "rate_limited")));
    set(&api, "ops", json!({"kind": "slack", "url": inbox.url()}));
    fail(&api, "a", "", "ops");
    wait_trouble(&api, "ops", "target_failing");
    inbox.set(Manner::Answers(200));
    for name in ["b", "c"] {
        fail(&api, name, "", "ops");
    }
    wait_taken(&inbox, 3);
    for pair in inbox.letters().windows(2) {
        assert!(pair[1].at - pair[0].at >= Duration::from_secs(if pair[0].is_taken { 1 } else { 3 }), "{pair:?}");
    }
}

#[test]
fn a_wrong_target_keeps_its_messages_until_it_is_corrected() {
    let place = Place::new();
    let server = start(&place);
    let api = server.api();
    // The responses of these services to an address or a key that does not exist. Slack's are in
    // <https://api.slack.com/changelog/2016-05-17-changes-to-errors-for-incoming-webhooks>.
    let cases = [
        ("slack", 410, "channel_is_archived"),
        ("slack", 404, "channel_not_found"),
        ("slack", 400, r#"{"id":"web.incoming_webhook.invalid.app_error"}"#),
        ("slack", 400, r#"{"id":"web.incoming_webhook.general.app_error"}"#),
        ("pagerduty", 400, "Invalid routing key"),
        ("teams", 400, r#"{"error":{"code":"WorkflowTriggerIsNotEnabled"}}"#),
        ("teams", 200, "Microsoft Teams endpoint returned HTTP error 429"),
        ("ntfy", 400, r#"{"code":40010,"http":400,"error":"invalid request: topic name is not allowed"}"#),
        ("pagerduty", 200, "<!DOCTYPE html><title>Sign in</title>"),
        ("webhook", 301, ""),
    ];
    let target =
        |kind: &str, inbox: &Inbox| json!({"kind": kind, "url": inbox.url(), "key": (kind == "pagerduty").then_some("0123456789")});
    let inboxes = cases.map(|(_, status, body)| Inbox::new(Manner::Says(status, "", body)));
    for (number, ((kind, ..), inbox)) in cases.iter().zip(&inboxes).enumerate() {
        set(&api, &format!("t{number}"), target(kind, inbox));
        fail(&api, &format!("job-{number}"), "text", &format!("t{number}"));
    }
    let admin = crate::backups::Admin::new(&place, server.address());
    let group = format!("The same for {} more: t1, ", cases.len() - 1);
    eventually("people see them as one", || admin.ok("cluster status").contains(&group).then_some(()));
    assert!(api.get("/ui/cluster").text.contains(&group));
    for (number, ((kind, status, body), wrong)) in cases.iter().zip(&inboxes).enumerate() {
        let (name, right) = (format!("t{number}"), Inbox::new(Manner::Answers(200)));
        let trouble = wait_trouble(&api, &name, "target_failing");
        assert!(trouble.contains(&status.to_string()) && trouble.contains(body), "{trouble}");
        set(&api, &name, target(kind, &right));
        assert!(wait_taken(&right, 1)[0].text.contains(&format!("job-{number} failed")));
        wait_well(&api, &name);
        assert_eq!(wrong.letters().len(), 1, "{kind} {status}");
    }
}

#[test]
fn other_targets_are_told_that_a_target_fails_and_a_test_ends_its_pause() {
    let place = Place::new();
    let server = start(&place);
    let (api, broken, other) = (server.api(), Inbox::new(Manner::Answers(410)), Inbox::new(Manner::Answers(200)));
    set(&api, "broken", json!({"kind": "webhook", "url": broken.url()}));
    set(&api, "other", json!({"kind": "webhook", "url": other.url()}));
    api.call("PUT", "/notifications", &[], Some(&json!({"cluster_to": ["broken", "other"]}).to_string())).expect(200);
    fail(&api, "a", "", "broken");
    let wait_told = |title: &str| eventually(title, || other.taken().into_iter().find(|letter| letter.json()["data"]["title"] == title));
    assert!(!wait_told("The notification target `broken` fails").text.contains("410"), "only admins see the reason");
    broken.set(Manner::Answers(200));
    assert_eq!(test(&api, "broken").0, 204);
    wait_told("Over: The notification target `broken` fails");
    wait_well(&api, "broken");
    assert!(broken.taken().iter().any(|letter| letter.text.contains("a failed")));
    assert!(broken.letters().iter().all(|letter| !letter.text.contains("` fails")));
}

#[test]
fn a_target_that_never_worked_is_a_trouble() {
    let place = Place::new();
    let server = start(&place);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Says(200, "", "OK (not found)")));
    let check = |lines: u32| json!({"kind": "healthchecks", "url": inbox.url(), "output_lines": lines});
    set(&api, "check", check(1));
    assert!(troubles(&api, "check").starts_with("target_untested") && api.get("/ui/targets").text.contains("Not tested"));
    assert_eq!(test(&api, "check").0, 409);
    assert!(troubles(&api, "check").starts_with("target_failing") && troubles(&api, "check").contains("OK (not found)"));
    inbox.set(Manner::Says(200, "", "OK"));
    assert_eq!(test(&api, "check").0, 204);
    set(&api, "check", check(2));
    assert_eq!(troubles(&api, "check"), "", "the address is the same");
    api.call("DELETE", "/targets/check", &[], None).expect(204);

    assert_eq!(set(&api, "pager", json!({"kind": "job", "job": "page"}))["trouble"], "there is no job `page`");
    assert!(!api.get("/ui/targets").text.contains("Working"));
    let job = api.create_manual("page", "true");
    wait_well(&api, "pager");
    api.delete(&job);
    wait_trouble(&api, "pager", "target_failing");
}

#[test]
fn the_heartbeat_uses_the_proxy_has_a_length_and_is_a_trouble_if_it_fails() {
    let (place, proxy, monitor) = (Place::new(), Inbox::new(Manner::Answers(404)), Inbox::new(Manner::Answers(200)));
    let variables = [("http_proxy", &*proxy.address), ("no_proxy", ""), ("NO_PROXY", "")];
    let server = place.start_with(&["--private-targets"], &variables);
    server.api().call("PUT", "/notifications", &[], Some(&json!({"heartbeat_url": monitor.url()}).to_string())).expect(200);
    eventually("it is a trouble", || server.api().get("/cluster").text.contains("heartbeat_failing").then_some(()));
    let call = proxy.letters().remove(0);
    assert_eq!((&call.path, call.header("content-length"), monitor.letters().len()), (&monitor.url(), "0", 0));
    assert!(server.wait_log("heartbeat_url").contains("/hook/*** (this may come from the proxy in `http_proxy`)"));
}

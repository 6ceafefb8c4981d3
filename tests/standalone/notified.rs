//! Tests of notifications: real jobs fail, recover, are late or don't run, and real servers accept the messages or not.

use std::process::Child;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};

use crate::api::Api;
use crate::inbox::{Inbox, Letter, Manner};
use crate::python::python_tool;
use crate::server::{Place, Server, eventually};

const FLAGS: &[&str] = &["--private-targets"];

fn set(api: &Api, name: &str, target: Value) -> Value {
    api.call("PUT", &format!("/targets/{name}"), &[], Some(&target.to_string())).expect(201)
}

/// A job that fails as long as the file is missing.
fn broken(api: &Api, place: &Place, name: &str, to: &str) -> Value {
    let file = place.path("mended");
    let command = format!("echo one; echo two; test -e {}", file.display());
    api.create(json!({"name": name, "schedule": "* * * * * *", "command": command, "notify": {"to": [to]}}))
}

fn kinds(letters: &[Letter]) -> Vec<String> {
    letters.iter().map(|letter| letter.json()["type"].as_str().unwrap().to_owned()).collect()
}

#[track_caller]
fn wait_taken(inbox: &Inbox, count: usize) -> Vec<Letter> {
    eventually(&format!("{count} messages arrive"), || Some(inbox.taken()).filter(|letters| letters.len() >= count))
}

fn check_signature(letter: &Letter, key: &str) {
    let mut mac = Hmac::<sha2::Sha256>::new_from_slice(&STANDARD.decode(key.strip_prefix("whsec_").unwrap()).unwrap()).unwrap();
    let (id, at) = (letter.header("webhook-id"), letter.header("webhook-timestamp"));
    mac.update(format!("{id}.{at}.{}", letter.text).as_bytes());
    assert_eq!(letter.header("webhook-signature"), format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes())));
}

#[test]
fn a_failure_and_a_recovery_send_two_messages_without_secrets() {
    let place = Place::new();
    let server = place.start_with(FLAGS, &[]);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Answers(204)));
    let made = set(&api, "ops", json!({"kind": "webhook", "url": inbox.url()}));
    let key = made["signing_key"].as_str().expect("a key is made").to_owned();
    let job = broken(&api, &place, "billing/nightly", "ops");
    let failed = wait_taken(&inbox, 1).remove(0);
    check_signature(&failed, &key);
    let data = failed.json()["data"].clone();
    assert_eq!((&data["title"], &data["output"]), (&json!("billing/nightly failed"), &json!("one\ntwo")));
    assert!(data["text"].as_str().unwrap().contains(" with exit code 1. It was due at "), "{data}");
    let run = data["runs"][0]["id"].as_str().unwrap();
    assert_eq!(data["link"], format!("http://{}/ui/runs/{run}", server.address()));
    let told = api.get(&format!("/jobs/{}/explain?at={}", job["id"], data["runs"][0]["scheduled_at"].as_str().unwrap())).expect(200);
    assert!(data["text"].as_str().unwrap().starts_with(told["answer"].as_str().unwrap()), "the same words: {told}");
    // It fails again, and there is no new message.
    eventually("it fails again", || (api.runs_of(&job).iter().filter(|run| run.state == "failed").count() >= 4).then_some(()));
    std::fs::write(place.path("mended"), "").unwrap();
    let letters = wait_taken(&inbox, 2);
    assert_eq!(kinds(&letters), ["job.failure", "job.recovery"]);
    assert_ne!(letters[0].header("webhook-id"), letters[1].header("webhook-id"));

    let shown = [api.get("/targets").text, api.get("/targets/ops").text, api.get("/audit").text, server.log().join("\n")].concat();
    assert!(shown.contains("ops") && !shown.contains("s3cret-path") && !shown.contains(&key), "{shown}");
}

#[test]
fn targets_that_hang_refuse_or_never_end_hold_up_nothing() {
    let place = Place::new();
    let server = place.start_with(FLAGS, &[]);
    let api = server.api();
    let manners = [Manner::Hangs, Manner::Endless, Manner::Answers(500), Manner::Answers(307), Manner::Answers(200)];
    let inboxes = manners.map(Inbox::new);
    for (number, inbox) in inboxes.iter().enumerate() {
        set(&api, &format!("t{number}"), json!({"kind": "webhook", "url": inbox.url()}));
        let notify = json!({"to": [format!("t{number}")]});
        let job = |job: usize| api.create(json!({"name": format!("{number}/{job}"), "command": "exit 3", "notify": notify}));
        (0..10).map(job).for_each(|job| drop(api.run_now(&job, None)));
    }
    let letters = wait_taken(&inboxes[4], 10);
    assert!(letters.iter().all(|letter| letter.json()["type"] == "job.failure"));
    let trouble = |name: &str| {
        eventually(&format!("{name} shows what is wrong"), || {
            let target = api.get(&format!("/targets/{name}")).expect(200);
            target["trouble"].as_str().map(str::to_owned).filter(|_| target["waiting"] == 10)
        })
    };
    assert!(trouble("t1").contains("not valid HTTP"), "{}", trouble("t1"));
    assert_eq!(trouble("t2"), "it responded with 500 Internal Server Error: no such thing: /hook/***");
    assert!(trouble("t3").starts_with("it responded with 307"), "redirects are not followed");
    assert!(trouble("t0").contains("no response within 15 s"));

    // When a target works again, it gets all messages, each with its original id.
    let before: Vec<String> = inboxes[2].letters().iter().map(|letter| letter.header("webhook-id").to_owned()).collect();
    inboxes[2].set(Manner::Answers(200));
    let mut after: Vec<String> = wait_taken(&inboxes[2], 10).iter().map(|letter| letter.header("webhook-id").to_owned()).collect();
    assert!(before.iter().all(|id| after.contains(id)), "{before:?} {after:?}");
    after.sort_unstable();
    after.dedup();
    assert_eq!(after.len(), 10);
    eventually("nothing is wrong any more", || api.get("/targets/t2").expect(200)["trouble"].is_null().then_some(()));
}

#[test]
fn a_message_outlives_the_server() {
    let place = Place::new();
    let mut server = place.start_with(FLAGS, &[]);
    let inbox = Inbox::new(Manner::Answers(503));
    set(&server.api(), "ops", json!({"kind": "webhook", "url": inbox.url()}));
    let job = server.api().create(json!({"name": "once", "command": "exit 9", "notify": {"to": ["ops"]}}));
    server.api().run_now(&job, None);
    let id = eventually("it is tried", || inbox.letters().first().map(|letter| letter.header("webhook-id").to_owned()));
    server.kill();
    inbox.set(Manner::Answers(200));
    let server = place.start_with(FLAGS, &[]);
    assert_eq!(wait_taken(&inbox, 1)[0].header("webhook-id"), id);
    eventually("it is done", || (server.api().get("/targets/ops").expect(200)["waiting"] == 0).then_some(()));
}

#[test]
fn a_folder_groups_its_jobs_in_one_message_and_jobs_can_override_it() {
    let place = Place::new();
    let server = place.start_with(FLAGS, &[]);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Answers(200)));
    set(&api, "ops", json!({"kind": "webhook", "url": inbox.url()}));
    let notify = json!({"notify": {"to": ["ops"]}}).to_string();
    assert_eq!(api.call("PUT", "/folders/f", &[], Some(&notify)).expect(200)["notify"]["to"], json!(["ops"]));
    // A pause of a folder changes nothing else.
    for pause in [json!({"pause": {"reason": "r"}}), json!({"pause": null})] {
        assert_eq!(api.call("PATCH", "/folders/f", &[], Some(&pause.to_string())).expect(200)["notify"]["to"], json!(["ops"]));
    }
    let jobs: Vec<Value> = (0..25).map(|number| api.create(json!({"name": format!("f/g/{number}"), "command": "exit 3"}))).collect();
    let quiet = api.create(json!({"name": "f/quiet", "command": "exit 3", "notify": {"to": []}}));
    jobs.iter().chain([&quiet]).for_each(|job| drop(api.run_now(job, None)));
    let told = || inbox.taken().iter().map(|letter| letter.json()["data"].clone()).collect::<Vec<Value>>();
    let count = |told: &[Value]| told.iter().filter_map(|data| data["count"].as_u64()).sum::<u64>();
    let told = eventually("all are told of", || Some(told()).filter(|told| count(told) >= 25));
    // On a slow machine, the runs take longer than a message waits.
    assert!(told.len() <= 5 && count(&told) == 25 && !json!(told).to_string().contains("quiet"), "{told:?}");
    assert_eq!((&told[0]["folder"], told[0]["link"].as_str().unwrap().ends_with("/ui/jobs?folder=f")), (&json!("f"), true));
    let refused = api.call("POST", "/jobs", &[], Some(&json!({"name": "x", "command": "true", "notify": {"to": ["oops"]}}).to_string()));
    assert!(refused.text.contains("there is no notification target `oops`; allowed: `ops`"), "{}", refused.text);
}

#[test]
fn late_and_long_runs_are_notified_before_they_end() {
    let place = Place::new();
    let server = place.start_with(FLAGS, &[]);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Answers(200)));
    set(&api, "ops", json!({"kind": "webhook", "url": inbox.url()}));
    let notify = json!({"to": ["ops"], "long_running_after_s": 2, "late_after_s": 4});
    let slow = api.create(json!({"name": "slow", "command": "sleep 300", "overlap": "queue_one", "notify": notify}));
    let first = api.run_now(&slow, None);
    assert_eq!(kinds(&wait_taken(&inbox, 1)), ["job.long_running"]);
    api.run_now(&slow, None);
    let letters = wait_taken(&inbox, 2);
    assert_eq!(kinds(&letters), ["job.long_running", "job.late"]);
    assert!(letters[0].json()["data"]["text"].as_str().unwrap().starts_with("It is running on standalone."), "{}", letters[0].text);
    assert!(letters[1].json()["data"]["text"].as_str().unwrap().starts_with("It waits for "), "{}", letters[1].text);
    api.call("POST", &format!("/runs/{}/cancel", first["id"].as_str().unwrap()), &[], None).expect(202);
}

#[test]
fn a_run_that_outlasts_a_restart_is_not_late() {
    let place = Place::new();
    let flags = [FLAGS, &["--keep-runs-s", "60"]].concat();
    let mut server = place.start_with(&flags, &[]);
    let inbox = Inbox::new(Manner::Answers(200));
    set(&server.api(), "ops", json!({"kind": "webhook", "url": inbox.url()}));
    let notify = json!({"to": ["ops"], "late_after_s": 3, "overdue_after_s": 4});
    let slow = server.api().create(json!({"name": "slow", "command": "sleep 12; false", "notify": notify}));
    server.api().run_now(&slow, None);
    assert_eq!(kinds(&wait_taken(&inbox, 1)), ["job.overdue"]);
    eventually("it is sent", || (server.api().get("/targets/ops").expect(200)["waiting"] == 0).then_some(()));
    server.hand_over();
    let _server = place.start_with(&flags, &[]);
    assert_eq!(kinds(&wait_taken(&inbox, 2)), ["job.overdue", "job.failure"]);
}

#[test]
fn a_run_that_has_not_ended_in_time_is_notified_as_overdue() {
    let place = Place::new();
    let server = place.start_with(FLAGS, &[]);
    let (api, inbox) = (server.api(), Inbox::new(Manner::Answers(200)));
    set(&api, "ops", json!({"kind": "webhook", "url": inbox.url()}));
    let slow = api.create(json!({"name": "slow", "command": "sleep 300", "notify": {"to": ["ops"], "overdue_after_s": 2}}));
    let run = api.run_now(&slow, None);
    let told = wait_taken(&inbox, 1)[0].json();
    assert_eq!((&told["type"], &told["data"]["title"]), (&json!("job.overdue"), &json!("slow is overdue")));
    assert_eq!(told["data"]["runs"][0]["id"], run["id"]);
    api.call("POST", &format!("/runs/{}/cancel", run["id"].as_str().unwrap()), &[], None);
}

#[test]
fn a_job_can_be_a_target_and_has_the_message_in_its_environment() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let tells =
        api.create(json!({"name": "tells", "command": "echo \"$CHRONO_FLOW_EVENT of $CHRONO_FLOW_EVENT_JOB: $CHRONO_FLOW_EVENT_OUTPUT\""}));
    set(&api, "pager", json!({"kind": "job", "job": "tells"}));
    broken(&api, &place, "a/b", "pager");
    let run = eventually("the job runs", || api.runs_of(&tells).into_iter().find(|run| run.is_final()));
    assert_eq!(api.output(&run.id), "job.failure of a/b: one\ntwo\n");
}

#[test]
fn a_test_says_what_is_wrong_with_a_target() {
    let place = Place::new();
    std::fs::create_dir(place.path("secrets")).unwrap();
    let secrets = place.path("secrets").to_string_lossy().into_owned();
    let closed = place.start_with(&["--secrets-dir", &secrets], &[]);
    let inbox = Inbox::new(Manner::Answers(200));
    let test = |server: &Server, name: &str| server.api().call("POST", &format!("/targets/{name}/test"), &[], None);
    set(&closed.api(), "near", json!({"kind": "webhook", "url": inbox.url()}));
    let refused = test(&closed, "near");
    assert!(
        refused.status == 409
            && refused.text.contains("127.0.0.1 is a private address. To allow it, start the controllers with --private-targets")
    );
    set(&closed.api(), "filed", json!({"kind": "webhook", "url": {"secret": "hook"}}));
    assert!(test(&closed, "filed").text.contains("the secret `hook` is missing"));
    drop(closed);

    std::fs::write(place.path("secrets/hook"), inbox.url() + "\n").unwrap();
    let server = place.start_with(&["--secrets-dir", &secrets, "--private-targets"], &[]);
    test(&server, "near").expect(204);
    test(&server, "filed").expect(204);
    assert_eq!(kinds(&inbox.letters()), ["test", "test"]);
    inbox.set(Manner::Answers(403));
    let refused = test(&server, "near");
    assert!(refused.text.contains("it responded with 403 Forbidden: no such thing: /hook/***"), "{}", refused.text);
    assert_eq!(test(&server, "nope").status, 404);
}

#[test]
fn an_external_monitor_gets_heartbeats_while_jobs_are_scheduled() {
    let place = Place::new();
    let (server, inbox) = (place.start_with(FLAGS, &[]), Inbox::new(Manner::Answers(200)));
    let all = json!({"heartbeat_url": inbox.url()}).to_string();
    assert_eq!(server.api().call("PUT", "/notifications", &[], Some(&all)).expect(200)["heartbeat_url"], "***");
    eventually("it is called", || inbox.taken().first().map(|letter| assert_eq!(letter.path, "/hook/s3cret-path")));
}

// ---- mail

/// A mail server with TLS, from the beginning or by STARTTLS, and with a password. Writes each mail to a file.
const MAIL_SERVER: &str = r#"
import asyncio, ssl, sys
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import SMTP, AuthResult, LoginPassword
class Handler:
    async def handle_DATA(self, server, session, envelope):
        with open("mail", "ab") as file:
            file.write(b"TO " + ",".join(envelope.rcpt_tos).encode() + b"\n" + envelope.content + b"\n")
        return "250 taken"
def check(server, session, envelope, mechanism, data):
    good = isinstance(data, LoginPassword) and (data.login, data.password) == (b"user", b"p@ss:word")
    return AuthResult(success=good, handled=False)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("cert.pem", "key.pem")
async def main():
    loop = asyncio.get_running_loop()
    smtp = lambda **more: SMTP(Handler(), authenticator=check, auth_required=True, hostname="localhost", **more)
    start = await loop.create_server(lambda: smtp(tls_context=context, require_starttls=True), "127.0.0.1", 0)
    whole = await loop.create_server(lambda: smtp(auth_require_tls=False), "127.0.0.1", 0, ssl=context)
    ports = [server.sockets[0].getsockname()[1] for server in (start, whole)]
    with open("ports.new", "w") as file:
        file.write("%d %d" % tuple(ports))
    import os
    os.rename("ports.new", "ports")
    await asyncio.sleep(3600)
asyncio.run(main())
"#;

struct MailServer(Child);

impl Drop for MailServer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs the Python tools"]
fn a_mail_server_that_speaks_tls_gets_a_mail_that_reads_well() {
    let place = Place::new();
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    std::fs::write(place.path("cert.pem"), made.cert.pem()).unwrap();
    std::fs::write(place.path("key.pem"), made.signing_key.serialize_pem()).unwrap();
    let _mail = MailServer(python_tool("python").current_dir(&place).args(["-c", MAIL_SERVER]).spawn().expect("a mail server"));
    let ports = eventually("the mail server listens", || std::fs::read_to_string(place.path("ports")).ok());
    let (start, whole) = ports.split_once(' ').unwrap();
    let trusted = place.path("cert.pem").to_string_lossy().into_owned();
    let server = place.start_with(FLAGS, &[("SSL_CERT_FILE", &trusted)]);
    let api = server.api();
    for (name, url) in [
        ("start", format!("smtp://user:p%40ss%3Aword@localhost:{start}")),
        ("whole", format!("smtps://user:p%40ss%3Aword@localhost:{whole}")),
    ] {
        set(&api, name, json!({"kind": "email", "url": url, "from": "Cron <cron@example.com>", "to": ["a@example.com", "b@example.com"]}));
        api.call("POST", &format!("/targets/{name}/test"), &[], None).expect(204);
    }
    let wrong = json!({"kind": "email", "url": format!("smtps://user:wrong-password@localhost:{whole}"), "from": "c@example.com", "to": ["a@example.com"]});
    set(&api, "wrong", wrong);
    let refused = api.call("POST", "/targets/wrong/test", &[], None);
    assert!(refused.status == 409 && refused.text.contains("535") && !refused.text.contains("wrong-password"), "{}", refused.text);

    broken(&api, &place, "Größe/nächtlich", "whole");
    let mails = eventually("a mail comes", || {
        std::fs::read_to_string(place.path("mail")).ok().filter(|mails| mails.matches("\nSubject: ").count() >= 3)
    });
    let mail = &mails[mails.rfind("TO a@example.com,b@example.com").expect("both get it")..];
    for part in ["From: Cron <cron@example.com>", "Auto-Submitted: auto-generated", "References: <", "Message-ID: <"] {
        assert!(mail.contains(part), "{part}\n{mail}");
    }
}

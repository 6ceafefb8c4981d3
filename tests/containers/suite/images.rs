//! Scenarios with the registry.

use base64::prelude::{BASE64_STANDARD, Engine};
use chrono_flow_test_support::api::instant_ms;
use chrono_flow_test_support::nginx::Nginx;
use serde_json::json;

use super::scenario::{LOGIN, Scenario};
use crate::sandbox::until;

const BUSYBOX_ROOT: &str = "$SANDBOX/lib/busybox";

pub fn a_private_image_needs_the_login_also_from_the_cache(s: &mut Scenario) {
    let image = format!("127.0.0.1:5000/{}", s.push("private", BUSYBOX_ROOT, "/bin/echo entry"));
    let rules = format!("/=*,{}/trusted={image}", s.folder);
    s.start(&[("--allow-image", &rules)]);
    s.set_secret("right", &json!({"auths": {"127.0.0.1:5000": {"auth": BASE64_STANDARD.encode(LOGIN)}}}).to_string());
    s.set_secret("wrong", "reader:mistyped");
    let with = |secret: &str| s.job(secret, json!({"container": {"image": image, "args": ["argument"], "login": {"secret": secret}}}));
    let wrong = with("wrong");
    s.fails(&s.run(&wrong), "refused the login");
    let right = s.run(&with("right"));
    assert_eq!(s.prints(&right), "entry argument\n");
    // The rule for this folder opens the image to no other.
    s.prints(&s.run_new("trusted/never", json!({"container": {"image": image, "pull": "never"}})));

    let digest = s.show(&right)["image_digest"].as_str().unwrap().to_owned();
    let pinned = format!("{}@{digest}", image.trim_end_matches(":1"));
    s.prints(&s.run_new("pinned", json!({"container": {"image": pinned, "login": {"secret": "right"}}})));
    s.fails(&s.run_new("pinned-by-others", json!({"container": {"image": pinned}})), "needs a login");
    let alias = format!("localhost/busybox@{digest}");
    let by_digest = s.run_new("by-digest", json!({"container": {"image": alias}}));
    let [missing, never] = ["missing", "never"].map(|pull| s.run_new(pull, json!({"container": {"image": image, "pull": pull}})));
    s.fails(&s.run(&wrong), "refused the login");
    s.fails(&missing, "needs a login");
    s.ends(&never, "failed");
    s.fails(&by_digest, "does not exist");
}

pub fn a_missing_image_is_named(s: &mut Scenario) {
    s.start(&[]);
    let cases = [("127.0.0.1:5001/private/busybox:absent", "missing"), ("localhost/absent:1", "never")];
    for (image, run) in cases.map(|(image, pull)| (image, s.run_new(pull, json!({"container": {"image": image, "pull": pull}})))) {
        s.fails(&run, "does not exist");
        s.fails(&run, image);
    }
}

pub fn only_always_follows_a_moved_tag(s: &mut Scenario) {
    s.start(&[]);
    let name = s.push("public", BUSYBOX_ROOT, "/bin/echo old");
    let job = |pull| s.job(pull, json!({"container": {"image": format!("127.0.0.1:5001/{name}"), "pull": pull}}));
    let [missing, always] = ["missing", "always"].map(job);
    assert_eq!(s.prints(&s.run(&missing)), "old\n");
    s.push("public", BUSYBOX_ROOT, "/bin/echo new");
    assert_eq!(s.prints(&s.run(&missing)), "old\n");
    let run = s.run(&always);
    assert_eq!(s.prints(&run), "new\n");
    let manifest = format!("http://127.0.0.1:5001/v2/{}", name.replace(':', "/manifests/"));
    let hash = s.sandbox.sh(&format!("curl -fsS -H 'Accept: application/vnd.docker.distribution.manifest.v2+json' {manifest} | sha256sum"));
    s.wait(&run, "the run has the digest of the registry", |shown| shown["image_digest"] == format!("sha256:{}", &hash[..64]));
}

pub fn a_slow_pull_shows_its_progress_and_is_limited(s: &mut Scenario) {
    s.start(&[]);
    // The pull would take four minutes. A kubelet keeps its Pod for so long, so the end of this proxy cuts the pull off.
    let proxy = Nginx::start_with("location /v2/ { proxy_pass http://127.0.0.1:5001; }");
    let root = s.path("root").display().to_string();
    s.sandbox.sh(&format!("mkdir {root}; head -c 24M /dev/urandom >{root}/noise"));
    let job = s.job("slow", json!({"container": {"image": format!("{}/{}", proxy.address, s.push("slow", &root, "/noise"))}}));
    let patient = s.run(&job);
    let first = s.wait_error(&patient, "pulling the image");
    // Kubernetes reports no bytes.
    if !s.is_kubernetes() {
        s.wait(&patient, "the progress changes", |shown| shown["state"] == "staged" && shown["error"] != first["error"]);
    }
    s.cancel(&patient);
    s.wait(&patient, "a pull can be cancelled", |shown| shown["reason"] == "requested");

    // A worker that stops gives the run back, or leaves its Pod to the next one.
    let limited = s.run(&job);
    s.wait_error(&limited, "pulling the image");
    s.worker.stop();
    s.start(&[("--container-start-s", "5")]);
    s.fails(&limited, "did not start within");
}

/// On a busy machine, only a later run may be ready in time.
pub fn the_container_is_ready_before_it_is_due(s: &mut Scenario) {
    s.start(&[]);
    let container = json!({"image": format!("127.0.0.1:5001/{}", s.push("public", BUSYBOX_ROOT, "")), "pull": "always"});
    let job = s.job("ahead", json!({"schedule": "*/6 * * * * *", "overlap": "skip", "container": container, "exec": ["date", "+%s"]}));
    let is_ahead = |id: &str, due_ms| s.objects(id).iter().any(|container| container["Created"].as_i64().unwrap() * 1000 < due_ms);
    let run = until("a container is created ahead", || s.api.open_runs_of(&job).into_iter().find(|run| is_ahead(&run.id, run.at_ms))).id;
    let started_s: i64 = s.prints(&run).trim().parse().unwrap();
    assert!(started_s * 1000 >= instant_ms(&s.show(&run)["scheduled_at"]), "it has started early");
    // The pause takes a run back whose container exists.
    until("the next one is created", || s.api.open_runs_of(&job).into_iter().find(|run| !s.objects(&run.id).is_empty()));
    s.api.patch(&job, json!({"is_enabled": false}));
}

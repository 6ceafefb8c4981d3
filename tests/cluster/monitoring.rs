//! A real Prometheus monitors a real cluster, with the alerts in `packaging`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::api::Api;
use crate::cluster::Cluster;
use crate::wait::eventually;

fn shipped(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/monitoring").join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn check_installed() {
    let is_there = |program| Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok();
    assert!(is_there("prometheus") && is_there("promtool"), "Prometheus is missing: install the package `prometheus`");
}

struct Prometheus {
    process: Child,
    api: Api,
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

impl Prometheus {
    /// Reads the metrics every second, with a token for viewers.
    fn watch(cluster: &Cluster) -> Prometheus {
        let place: PathBuf = cluster.path("prometheus");
        std::fs::create_dir(&place).unwrap();
        let made = cluster.api().call("POST", "/tokens", &[], Some(&json!({"name": "p", "grants": [{"role": "viewer"}]}).to_string()));
        std::fs::write(place.join("token"), made.expect(201)["token"].as_str().unwrap()).unwrap();
        // The same alerts with shorter delays.
        let alerts: Vec<String> = shipped("alerts.yml").lines().map(quick).collect();
        std::fs::write(place.join("alerts.yml"), alerts.join("\n")).unwrap();
        let targets: Vec<String> = cluster.controllers.keys().map(|id| cluster.http_address(*id)).collect();
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [{
                "job_name": "chrono-flow",
                "authorization": {"credentials_file": "token"},
                "static_configs": [{"targets": targets}],
            }],
        });
        std::fs::write(place.join("prometheus.yml"), config.to_string()).unwrap();
        // There is no controller 9, and no other test can take an address of this cluster.
        let address = cluster.http_address(9);
        let flag = |name: &str, value: &str| format!("--{name}={value}");
        let process = Command::new("prometheus")
            .arg(flag("config.file", &place.join("prometheus.yml").to_string_lossy()))
            .arg(flag("storage.tsdb.path", &place.join("data").to_string_lossy()))
            .arg(flag("web.listen-address", &address))
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(place.join("log")).unwrap())
            .spawn()
            .unwrap();
        Prometheus { process, api: Api::any_of(&[address]) }
    }

    /// The active alerts, with the job or the code of each.
    fn alerts(&self) -> BTreeSet<(String, String)> {
        // It answers 503 while it starts.
        let answer = self.api.try_call("GET", "/api/v1/alerts", &[], None).ok().filter(|answer| answer.status == 200);
        let Some(answer) = answer else { return BTreeSet::new() };
        let alerts = answer.json()["data"]["alerts"].as_array().cloned().unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let about = |labels: &Value| text(&labels["job_name"]) + &text(&labels["code"]);
        let firing = alerts.iter().filter(|alert| alert["state"] == "firing");
        firing.map(|alert| (text(&alert["labels"]["alertname"]), about(&alert["labels"]))).collect()
    }

    #[track_caller]
    fn wait(&self, alert: &str, about: &str, fires: bool) {
        let wanted = (alert.to_owned(), about.to_owned());
        eventually(&format!("{alert} of {about:?} fires: {fires}"), || (self.alerts().contains(&wanted) == fires).then_some(()));
    }
}

fn quick(line: &str) -> String {
    match line.trim_start().split_once(": ") {
        Some((name @ ("for" | "keep_firing_for"), _)) => format!("        {name}: 1s"),
        _ => line.to_owned(),
    }
}

/// The names of metrics in a text.
fn metrics_in(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("chrono_flow_") && word.len() > 12).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs PostgreSQL and Prometheus"]
fn a_job_that_fails_one_that_does_not_run_and_a_leader_that_dies_are_alerts() {
    check_installed();
    let mut cluster = Cluster::start();
    let prometheus = Prometheus::watch(&cluster);
    let api = cluster.api();
    let failing = api.create_manual("failing", "exit 1");
    api.create(json!({"name": "nowhere", "schedule": "* * * * * *", "command": "true", "start_deadline_s": 1,
        "worker_selector": {"there": "is none"}}));
    let good = api.create_manual("good", "true");
    for job in [&failing, &good] {
        api.run_now(job, None);
    }
    prometheus.wait("ChronoFlowJobFailing", "failing", true);
    prometheus.wait("ChronoFlowJobOverdue", "nowhere", true);

    // The next leader knows it, too.
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    let next = cluster.wait_leader_but(Some(leader));
    prometheus.wait("ChronoFlowControllerDown", "", true);
    eventually("the new leader tells of the job", || {
        cluster.api_of(next).get("/metrics").text.contains("chrono_flow_job_failures{job_name=\"failing\"} 1").then_some(())
    });
    cluster.api_of(next).patch(&failing, json!({"command": "true"}));
    cluster.api_of(next).run_now(&failing, None);
    prometheus.wait("ChronoFlowJobFailing", "failing", false);
    prometheus.wait("ChronoFlowNoLeader", "", false);
    assert!(!prometheus.alerts().iter().any(|(_, about)| about == "good"), "{:?}", prometheus.alerts());

    cluster.controller(next).kill();
    prometheus.wait("ChronoFlowNoLeader", "", true);
}

#[test]
#[ignore = "needs PostgreSQL and Prometheus"]
fn metrics_of_the_leader_are_valid_and_include_all_names_in_alerts_dashboard_and_documents() {
    check_installed();
    let cluster = Cluster::start();
    let api = cluster.api_of(cluster.wait_leader());
    let job = api.create_manual("a \"quoted\" \\name", "sleep 0.2");
    let run = api.run_now(&job, None);
    api.wait_ended(run["id"].as_str().unwrap());
    api.call("PUT", "/locks/db", &[], Some("{}")).expect(201);
    api.create(json!({"name": "yearly", "schedule": "@yearly", "starts_at": "2098-06-01T00:00:00Z", "command": "true"}));
    let text = eventually("the run is counted", || {
        let text = api.get("/metrics").text;
        text.contains("chrono_flow_runs_total{reason=\"\",state=\"succeeded\"} 1").then_some(text)
    });
    let mut lint = Command::new("promtool").args(["check", "metrics"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    lint.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let lint = lint.wait_with_output().unwrap();
    assert!(lint.status.success() && lint.stderr.is_empty(), "{}", String::from_utf8_lossy(&lint.stderr));

    let there = metrics_in(&text);
    let document = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/monitoring.md")).unwrap();
    let named = metrics_in(&[shipped("alerts.yml"), shipped("dashboard.json"), document.clone()].concat());
    // There are no troubles, so there are no metrics about them.
    let missing: Vec<&String> = named.difference(&there).filter(|name| *name != "chrono_flow_troubles").collect();
    assert!(missing.is_empty(), "/metrics lacks {missing:?}\n{text}");
    let is_part = |name: &str| ["_bucket", "_sum", "_count"].iter().any(|end| name.ends_with(end));
    let untold: Vec<&String> = there.iter().filter(|name| !is_part(name) && !metrics_in(&document).contains(*name)).collect();
    assert!(untold.is_empty(), "docs/monitoring.md lacks {untold:?}");
}

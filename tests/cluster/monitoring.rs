//! A real Prometheus monitors a real cluster, with the alerts in `packaging`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::api::{Api, instant};
use crate::cluster::Cluster;
use crate::wait::{eventually, now_ms};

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
    api.call("PUT", "/folders/a", &[], Some(r#"{"policy": {"workers": {"team": "a"}, "runs_max": 1, "jobs_max": 1}}"#)).expect(200);
    api.create(json!({"name": "yearly", "schedule": "@yearly", "starts_at": "2098-06-01T00:00:00Z", "command": "true"}));
    eventually("the run is counted", || {
        api.get("/metrics").text.contains("chrono_flow_runs_total{reason=\"\",state=\"succeeded\"} 1").then_some(())
    });
    let timed = api.create_manual("timed/job", "true");
    api.call("PATCH", "/folders/timed", &[], Some(r#"{"policy": {"timers_max": 1}}"#)).expect(200);
    api.call("PUT", &format!("/jobs/{}/timers/one", timed["id"]), &[], Some(r#"{"at": "in 1d"}"#)).expect(201);
    let text = metrics_with_calendars(&api);
    let mut lint = Command::new("promtool").args(["check", "metrics"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    lint.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let lint = lint.wait_with_output().unwrap();
    assert!(lint.status.success() && lint.stderr.is_empty(), "{}", String::from_utf8_lossy(&lint.stderr));

    let there = metrics_in(&text);
    let document = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/monitoring.md")).unwrap();
    let named = metrics_in(&[shipped("alerts.yml"), shipped("dashboard.json"), document.clone()].concat());
    let missing: Vec<&String> = named.difference(&there).collect();
    assert!(missing.is_empty(), "/metrics lacks {missing:?}\n{text}");
    let is_part = |name: &str| ["_bucket", "_sum", "_count"].iter().any(|end| name.ends_with(end));
    let untold: Vec<&String> = there.iter().filter(|name| !is_part(name) && !metrics_in(&document).contains(*name)).collect();
    assert!(untold.is_empty(), "docs/monitoring.md lacks {untold:?}");
}

/// Adds calendars that end, a moved run, and a backfill whose first instant fails twice and whose second one stays open.
fn metrics_with_calendars(api: &Api) -> String {
    let put = |name: &str, body: Value| api.call("PUT", &format!("/calendars/{name}"), &[], Some(&body.to_string())).expect(201);
    put("old", json!({"valid_until": "1970-01-01"}));
    for days in [60, 62] {
        put(&format!("in-{days}"), json!({"valid_until": instant(now_ms() + days * 86_400_000)[..10]}));
    }
    let window = json!({"from": instant(now_ms()), "until": instant(now_ms() / 1_000 * 1_000 + 5_500)});
    put("window", json!({"weekdays": ["mon", "tue", "wed", "thu", "fri", "sat", "sun"], "windows": [window]}));
    api.create(json!({"name": "moved", "schedule": "* * * * * *", "command": "true", "calendar": "window", "when_closed": "next"}));
    let command = "echo $CHRONO_FLOW_TRIGGER ${CHRONO_FLOW_LAST_SUCCESS_AT-unset}
        case $CHRONO_FLOW_SCHEDULED_AT in 2001*) exit 1; esac; sleep 99";
    let job = api.create(json!({"name": "past", "schedule": "@yearly", "command": command, "retry": {"max_attempts": 2, "backoff_s": 0}}));
    let range = json!({"from": "2001-01-01T00:00:00Z", "until": "2005-01-01T00:00:00Z"}).to_string();
    api.call("POST", &format!("/jobs/{}/backfills", job["id"]), &[], Some(&range)).expect(201);
    let mut text = String::new();
    for line in [
        r#"backfill_instants{job_name="past",state="failed"} 1"#,
        r#"backfill_instants{job_name="past",state="waiting"} 2"#,
        "moved_runs_total 1",
        r#"job_failures{job_name="past"} 0"#,
        r#"calendar_end_timestamp_seconds{calendar="old"} 86400"#,
        r#"troubles{code="calendar_ended"} 1"#,
        r#"troubles{code="calendar_ends"} 1"#,
    ] {
        text = eventually(line, || Some(api.get("/metrics").text).filter(|text| text.contains(&format!("chrono_flow_{line}\n"))));
    }
    let first = api.runs_of(&job).into_iter().min_by_key(|row| (row.at_ms, row.attempt)).unwrap();
    assert_eq!(api.output(&first.id), "backfill unset\n");
    assert_eq!(api.get(&format!("/jobs/{}", job["id"])).expect(200)["last_run"], Value::Null);
    text
}

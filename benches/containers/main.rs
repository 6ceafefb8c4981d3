//! How late a command starts in a container: against `docker run` and `podman run` at the due time, and against a CronJob.
//!
//! `cargo bench --bench containers` needs root and the programs of scripts/install-test-tools. Arguments select back ends, and `quick` runs
//! fewer rounds. Both sides take turns on one back end, with the same image and command. The command calls a port, which notes the time.

#[path = "../support/figures.rs"]
#[allow(dead_code)] // Not every bench uses everything in the shared code.
mod figures;
#[path = "../../tests/containers/sandbox.rs"]
#[allow(dead_code)]
mod sandbox;

use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use chrono_flow_test_support::api::{Api, instant};
use chrono_flow_test_support::node::Node;
use chrono_flow_test_support::port::reserve_port;
use chrono_flow_test_support::wait::{now_ms, wait_until_ms};
use serde_json::json;

use sandbox::{BUSYBOX, Backend, NODE, Sandbox, inside_with, until};

const BACKENDS: [(&str, Backend); 3] = [("docker", Backend::Docker), ("podman", Backend::Podman), ("kubernetes", Backend::Kubernetes)];
const PATIENCE: Duration = Duration::from_secs(180);

fn main() {
    // Cargo adds `--bench`.
    let words = std::env::args().skip(1).filter(|word| !word.starts_with("--"));
    let (quick, wanted): (Vec<String>, Vec<String>) = words.partition(|word| word == "quick");
    let is_known = |word: &String| BACKENDS.iter().any(|(name, _)| name == word);
    assert!(wanted.iter().all(is_known), "the arguments are docker, podman, kubernetes and quick");
    for (name, backend) in BACKENDS {
        if wanted.is_empty() || wanted.iter().any(|word| word == name) {
            let arguments: Vec<&str> = quick.iter().map(String::as_str).chain([name]).collect();
            inside_with(backend, &arguments, |sandbox| compare(sandbox, if quick.is_empty() { 15 } else { 5 }));
        }
    }
}

fn compare(sandbox: &Sandbox, rounds: i64) {
    let dir = tempfile::tempdir().unwrap();
    let port = reserve_port("127.0.0.1");
    let address = port.local_addr().unwrap().to_string();
    let mut server = Node::new("server", &dir.path().join("server"), vec!["--http-listen".into(), address.clone()]);
    server.exe = Some(std::env::var_os("CHRONO_FLOW_BENCH_BUILD").unwrap_or(env!("CARGO_BIN_EXE_chrono-flow").into()).into());
    server.env.extend(sandbox.worker_env("bench").into_iter().map(|(name, value)| (name, value.into())));
    server.start();
    let api = Api::new(&address);
    until("the server is ready", || api.try_call("GET", "/readyz", &[], None).ok().filter(|response| response.status == 200));

    // The other side is due at the start of each period, and ours in its middle. A CronJob knows no seconds.
    let is_kubernetes = sandbox.backend == Backend::Kubernetes;
    let period_s = if is_kubernetes { 60 } else { 10 };
    let period_ms = period_s * 1000;
    let first_ms = ((now_ms() + 5_000) / period_ms + 1) * period_ms;
    let [ours, theirs] = [Stopwatch::new(), Stopwatch::new()];
    let seconds: Vec<String> = (period_s / 2..60).step_by(period_s as usize).map(|second| second.to_string()).collect();
    let schedule = format!("{} * * * * *", seconds.join(","));
    api.create(json!({"name": "ours", "schedule": schedule, "starts_at": instant(first_ms),
            "container": {"image": BUSYBOX}, "exec": ours.command}));
    if is_kubernetes {
        wait_until_ms(first_ms - period_ms + 1_000);
        let options = format!("-n bench --schedule '* * * * *' --restart Never --image {BUSYBOX}");
        // Our Pods have no token either, whose volume takes time.
        sandbox.sh(&format!(
            "kubectl create cronjob theirs {options} --dry-run=client -o json -- {} |
            jq '.spec.jobTemplate.spec.template.spec.automountServiceAccountToken = false' | kubectl create -f -",
            theirs.command.join(" ")
        ));
    }
    let round = |number| {
        let due_ms = first_ms + number * period_ms;
        if !is_kubernetes {
            wait_until_ms(due_ms);
            assert!(Command::new(sandbox.name()).args(["run", "--rm", BUSYBOX]).args(&theirs.command).status().unwrap().success());
        }
        (ours.late_ms(due_ms + period_ms / 2), theirs.late_ms(due_ms))
    };
    figures::print_ratio_head();
    figures::print_ratio(&format!("{}, ms late", sandbox.backend.title()), (0..rounds).map(round), "at most 1");
    eprintln!("\nload {}", figures::load().unwrap());
    server.stop();
}

struct Stopwatch {
    command: Vec<String>,
    calls_ms: Receiver<i64>,
}

impl Stopwatch {
    fn new() -> Stopwatch {
        let listener = TcpListener::bind((NODE, 0)).unwrap();
        let command = ["nc", NODE, &listener.local_addr().unwrap().port().to_string(), "-e", "true"].map(str::to_owned).into();
        let (sender, calls_ms) = channel();
        std::thread::spawn(move || listener.incoming().try_for_each(|_| sender.send(now_ms())));
        Stopwatch { command, calls_ms }
    }

    fn late_ms(&self, due_ms: i64) -> f64 {
        let late_ms = self.calls_ms.recv_timeout(PATIENCE).expect("the command starts") - due_ms;
        assert!(late_ms >= 0, "a command has started early, or twice");
        late_ms as f64
    }
}

//! HTTP jobs against a real nginx: their rate beside `curl --parallel`, and the memory of those that wait.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chrono_flow_model::{JobSpec, UnixMs};
use chrono_flow_test_support::nginx::Nginx;
use chrono_flow_test_support::wait::eventually;
use serde_json::json;

use crate::server::{self, Server};
use crate::support::burst::{self, SLOTS};
use crate::support::figures::{Cpu, children_of, median, print_ratio, print_ratio_head, proportional_bytes};
use crate::support::{Effort, directory, now, sleep_until};
use crate::throughput::{AHEAD_MS, COUNT_FROM_MS, history, wait_recorded};

/// The time that a round allows for storing and importing a job.
const MS_PER_JOB: i64 = 1;

pub fn rate(effort: Effort) -> Result<()> {
    let runs = effort.pick(20_000, 6_000);
    println!("\n## Requests: {runs} due at one instant, {SLOTS} slots, a new connection each, up to the last row of history\n");
    let mut nginx = Nginx::start();
    let mut rates = Vec::new();
    let mut costs = Vec::new();
    for _ in 0..2 * effort.rounds() {
        let (ours, cpu_ms) = ours_round(&nginx.url("/"), runs)?;
        check_log(&mut nginx, runs)?;
        rates.push((ours, curl_round(&nginx.url("/"), runs)?));
        check_log(&mut nginx, runs)?;
        costs.push(cpu_ms);
    }
    print_ratio_head();
    print_ratio("recorded runs a second, against the requests of `curl --parallel`", rates, "at least 0.5");
    println!("| CPU-ms a run, in all our processes | {:.2} | | | {} | |", median(costs), 2 * effort.rounds());
    Ok(())
}

/// Returns runs a second, and the processor time of each.
fn ours_round(url: &str, runs: usize) -> Result<(f64, f64)> {
    let dir = directory()?;
    let (server, instant) = prepare(dir.path(), url, runs)?;
    let cpu_ms = |pid| Cpu::of(pid).map(|cpu| cpu.own_ms + cpu.children_ms);
    let before = sum_below(server.pid(), cpu_ms)?;
    sleep_until(instant);
    let recorded_at = wait_recorded(dir.path(), runs)?;
    let used_ms = sum_below(server.pid(), cpu_ms)? - before;
    let (_, succeeded) = history(dir.path())?;
    ensure!(succeeded == runs, "{succeeded} of {runs} runs succeeded");
    server.stop()?;
    Ok((runs as f64 * 1000.0 / recorded_at.since(instant) as f64, used_ms / runs as f64))
}

fn curl_round(url: &str, requests: usize) -> Result<f64> {
    let mut curl = Command::new("curl");
    curl.args(["--no-progress-meter", "--noproxy", "*", "--parallel", "--parallel-immediate", "--parallel-max", &SLOTS.to_string()]);
    curl.args(["--header", "Connection: close", &format!("{url}[1-{requests}]")]).stdout(Stdio::null());
    let began = Instant::now();
    ensure!(curl.status().context("curl")?.success(), "curl has failed");
    Ok(requests as f64 / began.elapsed().as_secs_f64())
}

fn check_log(nginx: &mut Nginx, requests: usize) -> Result<()> {
    let mut accesses = Vec::new();
    eventually("nginx has logged all requests", || {
        accesses.extend(nginx.new_accesses());
        (accesses.len() >= requests).then_some(())
    });
    let connections = BTreeSet::from_iter(accesses.iter().map(|access| access.connection)).len();
    ensure!(accesses.len() == requests && connections == requests, "nginx has {} requests on {connections} connections", accesses.len());
    Ok(())
}

/// nginx passes the requests on to a listener that never responds.
pub fn waiting(effort: Effort) -> Result<()> {
    let runs = effort.pick(2_000, 1_000);
    println!("\n## Waiting requests: {runs} at once, {SLOTS} slots\n");
    eprintln!("this needs {} open files (`ulimit -n`)", 6 * (runs + SLOTS as usize));
    let silent = TcpListener::bind("127.0.0.1:0")?;
    silent.set_nonblocking(true)?;
    let nginx = Nginx::start_with(&format!("location /wait {{ proxy_pass http://{}; }}", silent.local_addr()?));
    let dir = directory()?;
    let (server, _) = prepare(dir.path(), &nginx.url("/wait"), runs)?;
    let before = sum_below(server.pid(), proportional_bytes)?;
    let _open = Vec::from_iter((0..runs).map(|_| eventually("the next request arrives", || silent.accept().ok())));
    // The worker reports starts a little later.
    std::thread::sleep(Duration::from_secs(2));
    let each_kib = (sum_below(server.pid(), proportional_bytes)? - before) / runs as f64 / 1024.0;
    println!("| | this | aim |\n|---|--:|--:|\n| KiB for each, in all our processes | {each_kib:.0} | at most 100 |");
    Ok(())
}

/// Starts a server whose requests are all due at one instant. Returns shortly before it decides on them.
fn prepare(dir: &std::path::Path, url: &str, runs: usize) -> Result<(Server, UnixMs)> {
    let instant = now() + AHEAD_MS + runs as i64 * MS_PER_JOB;
    let request: JobSpec = serde_json::from_value(json!({"name": "request", "http": {"url": url}}))?;
    let job = |n| JobSpec { command: Default::default(), http: request.http.clone(), ..burst::once(&format!("once {n}"), instant) };
    server::populate(dir, (0..runs).map(job))?;
    let server = Server::start(dir, SLOTS)?;
    ensure!(now() < instant - COUNT_FROM_MS, "the machine is too busy: the server was not ready in time");
    sleep_until(instant - COUNT_FROM_MS);
    Ok((server, instant))
}

/// Adds a figure up over a process and its descendants.
fn sum_below(pid: u32, figure: fn(u32) -> Result<f64>) -> Result<f64> {
    children_of(pid)?.into_iter().map(|child| sum_below(child, figure)).chain([figure(pid)]).sum()
}

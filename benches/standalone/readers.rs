//! How late fires start while the server has other work: the costliest request of each route and page from many clients, a large
//! cancellation, and many deadlines at once. A quiet time in the same run is the comparison.

use std::time::Instant;

use anyhow::{Context, Result};
use chrono_flow_model::{JobSpec, UnixMs};
use serde_json::{Value, json};

use crate::server::Server;
use crate::support::starts::{Fifo, Lateness, Start, jobs};
use crate::support::{Effort, directory, now, sleep_until};

const CLIENTS: usize = 16;
const FIRES_PER_S: usize = 50;
const DENSE_JOBS: usize = 1_000;
const FAN_OUTS: usize = 10;
const SHARDS_EACH: u32 = 10_000;
const ENDED_SHARDS: u32 = 5_000;
const LATE_JOBS: usize = 5_000;
/// Each fire of a closed day must be compared with those of the next working day.
const DENSE: &str = "* * * * * MON-FRI; * * * * * SAT,SUN";

/// A span of time, and what the server did in it beside the fires.
struct Phase {
    name: String,
    from: UnixMs,
    to: UnixMs,
}

fn phase(name: &str, work: impl FnOnce() -> Result<()>) -> Result<Phase> {
    let from = now();
    work()?;
    Ok(Phase { name: name.to_owned(), from, to: now() })
}

pub fn run(effort: Effort) -> Result<()> {
    let (dir, each_ms) = (directory()?, effort.pick(2_000, 500));
    let fifo = Fifo::new(dir.path())?;
    let (began, server) = (now(), Server::start(dir.path(), 256)?);
    let call = |method: &str, path: &str, body: Value| call(&server, method, path, &body);
    call("PUT", "/calendars/week", json!({}))?;
    let later = began + 30 * 86_400_000;
    let dense = |n| JobSpec { starts_at: Some(later), ..JobSpec::new(&format!("dense/{n}"), DENSE, ":") };
    let with_calendar = |job| JobSpec { calendar: Some("week".into()), when_closed: chrono_flow_model::WhenClosed::Next, ..job };
    create(&server, (0..DENSE_JOBS).map(dense).map(with_calendar))?;
    create(&server, jobs(FIRES_PER_S, 86_400, now(), "probe", &fifo))?;
    let objects = objects(&server)?;
    sleep_until(now() + 4_000);

    let rest = |ms: i64| {
        sleep_until(now() + ms);
        Ok(())
    };
    let quiet = phase("nothing else", || rest(5_000))?;
    let mut reads = Vec::new();
    for (method, pattern, _) in chrono_flow_http::routes().filter(|(method, it, _)| *method == "GET" || it.ends_with("/preview")) {
        let (path, body) = costliest(pattern, &objects, later);
        reads.push(phase(&format!("{method} {pattern}"), || flood(&server, method, &path, &body, each_ms))?);
    }

    let fan_out = json!({"shards": SHARDS_EACH, "parallel_max": 2});
    let shards = call("POST", "/jobs", json!({"name": "shards", "command": "sleep 600", "overlap": "allow", "fan_out": fan_out}))?;
    let start = |_| Ok(call("POST", &format!("/jobs/{}/run", shards["id"]), json!({}))?["id"].as_str().context("a run")?.to_owned());
    let runs: Vec<String> = (0..FAN_OUTS).map(start).collect::<Result<_>>()?;
    rest(2_000)?;
    let cancel = phase("100,000 shards are cancelled", || {
        runs.iter().try_for_each(|run| call("POST", &format!("/runs/{run}/cancel"), json!({})).map(drop))?;
        for run in &runs {
            while call("GET", &format!("/runs/{run}"), Value::Null)?["finished_at"].is_null() {
                rest(200)?;
            }
        }
        rest(5_000)
    })?;

    let due = now() + 15_000;
    let late = |n| {
        json!({"name": format!("late/{n}"), "schedule": "@every 1d", "starts_at": due, "command": ":", "worker_selector": {"no": "body"},
            "start_deadline_s": 3, "catch_up": "none"})
    };
    create(&server, (0..LATE_JOBS).map(late))?;
    sleep_until(due - 2_500);
    let deadlines = phase("5,000 runs pass their deadline", || rest(10_000))?;

    let mut starts: Vec<Start> = Vec::new();
    while starts.last().is_none_or(|start| start.instant <= deadlines.to) {
        starts.extend(fifo.read(1)?);
    }
    print(&starts, &quiet, &reads, [&cancel, &deadlines]);
    server.stop()
}

fn print(starts: &[Start], quiet: &Phase, reads: &[Phase], others: [&Phase; 2]) {
    let late = |from, to| Lateness::of(&Vec::from_iter(starts.iter().filter(|start| (from..=to).contains(&start.instant)).copied()));
    let all = Phase { name: format!("all {} routes and pages", reads.len()), from: reads[0].from, to: reads[reads.len() - 1].to };
    let mut worst = Vec::from_iter(reads);
    worst.sort_by(|one, other| late(other.from, other.to).p99.total_cmp(&late(one.from, one.to).p99));
    println!("\n## Readers: start of the command after its instant, in ms, at {FIRES_PER_S} fires a second; {CLIENTS} clients\n");
    println!("| meanwhile | p50 | p99 | max | p99, by the quiet one | seconds |\n|---|--:|--:|--:|--:|--:|");
    for Phase { name, from, to } in [quiet, &all].into_iter().chain(worst.into_iter().take(5)).chain(others) {
        let (Lateness { p50, p99, max }, seconds) = (late(*from, *to), to.since(*from) / 1_000);
        println!("| {name} | {p50:.1} | {p99:.1} | {max:.1} | {:.1} | {seconds} |", p99 / late(quiet.from, quiet.to).p99);
    }
    println!("\naim: a p99 of 100 or less");
}

/// The ids for the routes of runs and backfills.
struct Objects {
    run: String,
    backfill: String,
}

/// Creates a fan-out that has ended, a backfill of a year that hangs, and a lock and a target named `week`.
fn objects(server: &Server) -> Result<Objects> {
    let call = |method: &str, path: &str, body: Value| call(server, method, path, &body);
    let id = |answer: Value| answer["id"].as_str().map(str::to_owned).context("an id");
    call("PUT", "/locks/week", json!({}))?;
    server.create_target("week")?;
    let wide = call("POST", "/jobs", json!({"name": "wide", "command": "seq 100", "fan_out": {"shards": ENDED_SHARDS}}))?;
    let run = id(call("POST", &format!("/jobs/{}/run", wide["id"]), json!({}))?)?;
    while call("GET", &format!("/runs/{run}"), Value::Null)?["finished_at"].is_null() {
        sleep_until(now() + 200);
    }
    let past = call("POST", "/jobs", json!({"name": "past", "schedule": "0 * * * *", "command": "sleep 600", "locks": ["week"]}))?;
    let year = json!({"from": now() - 365 * 86_400_000, "until": now() - 86_400_000, "only": "all"});
    Ok(Objects { run, backfill: id(call("POST", &format!("/jobs/{}/backfills", past["id"]), year)?)? })
}

/// The path with its query, and the body.
fn costliest(pattern: &str, Objects { run, backfill }: &Objects, later: UnixMs) -> (String, Value) {
    let query = match pattern {
        "/jobs" => "?limit=1000&sort=next_run&last_occurrence=true".to_owned(),
        "/runs" | "/occurrences" | "/jobs/{id}/runs" | "/jobs/{id}/occurrences" | "/audit" => "?limit=1000".to_owned(),
        "/next" | "/jobs/{id}/next" => "?count=100".to_owned(),
        "/runs/search" => "?text=absent".to_owned(),
        "/jobs/{id}/explain" => format!("?at={}", later + 7 * 86_400_000),
        "/ui/why" => format!("?job=dense/0&at={}", later + 7 * 86_400_000),
        "/ui/jobs" | "/ui/folder" => "?folder=dense".to_owned(),
        "/ui/cluster/labels" => "?worker=standalone".to_owned(),
        "/ui/calendars" => "?calendar=week".to_owned(),
        "/ui/preview" => format!("?schedule={}", DENSE.replace(' ', "+")),
        _ => String::new(),
    };
    let name = if pattern.starts_with("/jobs") { "dense%2F0" } else { "week" };
    let file = format!("assets/{}/icon.svg", env!("CARGO_PKG_VERSION"));
    let pattern = &*pattern.replace("{backfill}", backfill).replace("{target}", name).replace("assets/{version}/{file}", &file);
    let path = pattern.replace("{id}", "1").replace("{run}", run).replace("{name}", name).replace("{path}", "dense");
    let preview = json!({"schedule": DENSE, "calendar": "week", "when_closed": "next", "from": "2027-03-06T00:00:00Z", "count": 100});
    (path.replace(['{', '}'], "") + &query, if pattern == "/schedules/preview" { preview } else { Value::Null })
}

/// Sends one request again and again from all clients.
fn flood(server: &Server, method: &str, path: &str, body: &Value, ms: u128) -> Result<()> {
    let began = Instant::now();
    // The routes for signing in need a provider, and are measured with their error.
    if let Err(error) = send(server, method, path, body) {
        println!("{method} {path}: {error}");
    }
    std::thread::scope(|scope| {
        for _ in 0..CLIENTS {
            scope.spawn(|| std::iter::repeat_with(|| send(server, method, path, body)).find(|_| began.elapsed().as_millis() >= ms));
        }
    });
    Ok(())
}

fn send(server: &Server, method: &str, path: &str, body: &Value) -> Result<Vec<u8>> {
    let request = ureq::http::Request::builder().method(method).uri(server.url(path)).header("content-type", "application/json");
    let mut answer = if body.is_null() { ureq::run(request.body(())?) } else { ureq::run(request.body(body.to_string())?) }?;
    Ok(answer.body_mut().read_to_vec()?)
}

fn call(server: &Server, method: &str, path: &str, body: &Value) -> Result<Value> {
    Ok(serde_json::from_slice(&send(server, method, path, body).with_context(|| format!("{method} {path}"))?)?)
}

fn create(server: &Server, jobs: impl Iterator<Item = impl serde::Serialize>) -> Result<()> {
    Vec::from_iter(jobs).chunks(250).try_for_each(|jobs| call(server, "POST", "/jobs/batch", &json!({"jobs": jobs})).map(drop))
}

//! Startup, memory, lists and edits with many jobs: with an empty ledger (so that all jobs come from the database), and then with its own
//! log. `CHRONO_FLOW_BENCH_JOBS` sets the number of jobs.

use std::time::{Duration, Instant};

use anyhow::Result;
use chrono_flow_model::JobSpec;

use crate::server;
use crate::support::figures::{median, resident_bytes};
use crate::support::{Effort, calendars, directory};

const JOBS_DEFAULT: usize = 100_000;
const SLOTS: u32 = 64;
const ROUNDS: usize = 20;
/// How long to wait before the memory is measured.
const SETTLE: Duration = Duration::from_secs(3);

struct Start {
    ready_ms: f64,
    /// From the start of the process until the ledger has all jobs.
    loaded_ms: f64,
    list_ms: f64,
    edit_ms: f64,
    bytes: f64,
}

pub fn run(effort: Effort) -> Result<()> {
    let jobs = std::env::var("CHRONO_FLOW_BENCH_JOBS").ok().map(|count| count.parse()).transpose()?.unwrap_or(JOBS_DEFAULT);
    println!("\n## {jobs} jobs: start-up, memory, a page of the list, an edit\n");
    println!("|                          | ready, ms | all jobs there, ms | list, ms | edit, ms | resident, MB | bytes a job |");
    println!("|--------------------------|----------:|-------------------:|---------:|---------:|-------------:|------------:|");
    let (mut empty, mut first, mut again) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..effort.pick(2, 1) {
        let dir = directory()?;
        empty.push(start(dir.path(), "extra")?);
        let dir = directory()?;
        server::populate(dir.path(), (0..jobs).map(job))?;
        first.push(start(dir.path(), "extra")?);
        again.push(start(dir.path(), "extra-again")?);
    }
    let none = median(empty.iter().map(|start| start.bytes).collect());
    for (name, starts) in [("no jobs", &empty), ("first start", &first), ("start with its own ledger", &again)] {
        let of = |figure: fn(&Start) -> f64| median(starts.iter().map(figure).collect());
        let (ready, loaded, bytes) = (of(|start| start.ready_ms), of(|start| start.loaded_ms), of(|start| start.bytes));
        let each = (bytes - none) / jobs as f64;
        let (list, edit) = (of(|start| start.list_ms), of(|start| start.edit_ms));
        println!("| {name:<24} | {ready:>9.0} | {loaded:>18.0} | {list:>8.1} | {edit:>8.1} | {:>12.1} | {each:>11.0} |", bytes / 1e6);
    }
    println!("\naim: all there within 2,000 ms, at most 500 bytes a job");
    Ok(())
}

/// From the start of the process, with its own ledger, until it has accepted a new job.
pub fn with_calendars(effort: Effort) -> Result<()> {
    let dirs = [directory()?, directory()?];
    server::populate(dirs[0].path(), (0..calendars::JOBS).map(job))?;
    server::populate(dirs[1].path(), (0..calendars::JOBS).map(|n| calendars::with_calendar(job(n), n)))?;
    for dir in &dirs {
        let server = server::Server::start(dir.path(), SLOTS)?;
        server.create("extra")?;
        let put = ureq::put(server.url(&format!("/calendars/{}", calendars::NAME))).header("content-type", "application/json");
        put.send(serde_json::to_string(&calendars::calendar())?)?;
        server.stop()?;
    }
    calendars::compare("jobs loaded at a start", effort.pick(30, 4), |has_calendar| {
        let started = Instant::now();
        let server = server::Server::start(dirs[usize::from(has_calendar)].path(), SLOTS)?;
        server.create(&format!("extra-{}", server.pid()))?;
        let per_s = calendars::JOBS as f64 / started.elapsed().as_secs_f64();
        server.stop().map(|()| per_s)
    })
}

/// None of them is due during the bench.
fn job(n: usize) -> JobSpec {
    JobSpec::new(&format!("job number {n}"), &format!("{} {} 1 1 *", n % 60, n / 60 % 24), "/usr/local/bin/backup --all --quiet")
}

fn start(dir: &std::path::Path, extra: &str) -> Result<Start> {
    let started = Instant::now();
    let server = server::Server::start(dir, SLOTS)?;
    server.create(extra)?;
    let loaded_ms = started.elapsed().as_secs_f64() * 1000.0;
    std::thread::sleep(SETTLE);
    let timed = |ask: &dyn Fn(usize) -> Result<()>| {
        let times = (0..ROUNDS).map(|n| {
            let asked = Instant::now();
            ask(n)?;
            Ok(asked.elapsed().as_secs_f64() * 1000.0)
        });
        Ok::<f64, anyhow::Error>(median(times.collect::<Result<_>>()?))
    };
    let list_ms = timed(&|_| server.list())?;
    let edit_ms = timed(&|n| server.edit(extra, &format!(": {n}")))?;
    let bytes = resident_bytes(server.pid())?;
    let ready_ms = server.ready_after.as_secs_f64() * 1000.0;
    server.stop()?;
    Ok(Start { ready_ms, loaded_ms, list_ms, edit_ms, bytes })
}

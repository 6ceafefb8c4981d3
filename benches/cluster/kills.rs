//! How the death of a leader affects fires, and how long it takes until there is a new leader.
//!
//! CHRONO_FLOW_BENCH_KILLS and CHRONO_FLOW_BENCH_ELECTION_TIMEOUT_MS set the number of kills and the election timeout. For a hundred kills
//! with the fast setting (a quarter of an hour), run `CHRONO_FLOW_BENCH_KILLS=100 CHRONO_FLOW_BENCH_ELECTION_TIMEOUT_MS=150 cargo bench
//! --bench cluster -- kills`.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chrono_flow_model::UnixMs;

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::support::starts::{Fifo, Lateness, Start, jobs};
use crate::support::{Effort, directory, now, sleep_until};
use crate::takeover::{Takeover, bound_ms, kill_leader, spread};

const RATE: usize = 100;
const SLOTS: u32 = 256;
const AHEAD_MS: i64 = 5_000;
/// The time without kills at the beginning and at the end.
const REST_MS: i64 = 5_000;
/// The time from one kill to the next.
const PERIOD_MS: i64 = 8_000;
/// How long after a kill the controller starts again.
const RESTART: Duration = Duration::from_millis(1_000);
/// Fires within this time of a kill are reported separately.
const NEAR_MS: i64 = 2_000;
/// Fires that are decided while there is no leader come this long after the kill, because they are decided ahead. They count neither as
/// near nor as undisturbed.
const AFTER_MS: i64 = 4_000;

pub fn run(effort: Effort) -> Result<()> {
    let kills: usize = asked("CHRONO_FLOW_BENCH_KILLS", effort.pick(10, 3))?;
    let timeout_ms = asked("CHRONO_FLOW_BENCH_ELECTION_TIMEOUT_MS", ELECTION_TIMEOUT_MS)?;
    println!("\n## Killed leaders: SIGKILL under {RATE} fires a second, with an election time-out of {timeout_ms} ms\n");
    let mut cluster = Cluster::start_logging(SLOTS, timeout_ms, "info,chrono_flow::agent=debug")?;
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    let seconds = ((2 * REST_MS + kills as i64 * PERIOD_MS) / 1000) as usize;
    let from = now() + AHEAD_MS;
    cluster.populate(jobs(RATE, seconds, from, "kill", &fifo))?;
    let mut takeovers = Vec::new();
    for kill in 0..kills {
        sleep_until(from + REST_MS + kill as i64 * PERIOD_MS);
        takeovers.push(kill_leader(&mut cluster)?);
        sleep_until(takeovers[kill].at + RESTART.as_millis() as i64);
        for process in cluster.controllers.values_mut().filter(|process| !process.is_up()) {
            process.start()?;
        }
    }
    let starts = fifo.read(RATE * seconds)?;
    check(&starts)?;
    report_lateness(&starts, &takeovers);
    report_stagings(&cluster.worker.read_log()?)?;
    report_takeovers(takeovers, timeout_ms);
    Ok(())
}

fn asked<T: FromStr>(variable: &str, usual: T) -> Result<T> {
    match std::env::var(variable) {
        Err(_) => Ok(usual),
        Ok(text) => text.parse().ok().with_context(|| format!("{variable} is `{text}`, and should be a number")),
    }
}

/// How long before its instant each run arrived at a worker, according to the worker's log. All these jobs allow overlap.
fn report_stagings(log: &str) -> Result<()> {
    let mut ahead: BTreeMap<&str, i64> = BTreeMap::new();
    for (_, staged) in log.lines().filter_map(|line| line.split_once("staged run ")) {
        let parsed = staged.split_once(' ').and_then(|(run, rest)| {
            let in_ms: i64 = rest.rsplit_once("starts in ")?.1.split(' ').next()?.parse().ok()?;
            Some((run, in_ms))
        });
        let (run, in_ms) = parsed.with_context(|| format!("the worker says {staged:?}"))?;
        let first = ahead.entry(run).or_insert(in_ms);
        *first = in_ms.max(*first);
    }
    let late = ahead.values().filter(|in_ms| **in_ms < 0).count();
    let least = ahead.values().min().context("the worker was given nothing")?;
    println!("{late} reached the worker late (aim: 0). The least time ahead was {least} ms.");
    Ok(())
}

/// Each fire has its own instant, so none may occur twice.
fn check(starts: &[Start]) -> Result<()> {
    let mut instants: Vec<UnixMs> = starts.iter().map(|start| start.instant).collect();
    instants.sort();
    instants.dedup();
    ensure!(instants.len() == starts.len(), "{} fires started twice", starts.len() - instants.len());
    Ok(())
}

fn report_lateness(starts: &[Start], takeovers: &[Takeover]) {
    let (mut near, mut after, mut quiet) = (Vec::new(), Vec::new(), Vec::new());
    for start in starts {
        let from_kill = |range: std::ops::RangeInclusive<i64>| takeovers.iter().any(|kill| range.contains(&start.instant.since(kill.at)));
        let group = if from_kill(-NEAR_MS..=NEAR_MS) {
            &mut near
        } else if from_kill(NEAR_MS..=AFTER_MS) {
            &mut after
        } else {
            &mut quiet
        };
        group.push(*start);
    }
    println!("| ms late | fires | p50 | p99 | at most | p99, against quiet times | aim |\n|---|--:|--:|--:|--:|--:|--:|");
    let base = Lateness::of(&quiet).p99;
    for (name, starts, aim) in [("within 2 s of a kill", near, "at most 1.5"), ("2 to 4 s after one", after, ""), ("quiet", quiet, "")] {
        let late = Lateness::of(&starts);
        println!("| {name} | {} | {:.1} | {:.1} | {:.1} | {:.2} | {aim} |", starts.len(), late.p50, late.p99, late.max, late.p99 / base);
    }
    println!("\nAll {} fires have started, and none twice.", starts.len());
}

fn report_takeovers(takeovers: Vec<Takeover>, timeout_ms: u64) {
    let count = takeovers.len();
    let (p50, p95, max) = spread(takeovers.into_iter().map(|takeover| takeover.applied_ms).collect());
    println!("\n| ms from each of {count} kills | p50 | p95 | at most | aim for p95 |\n|---|--:|--:|--:|--:|");
    println!("| to the new leader's first entry | {p50:.0} | {p95:.0} | {max:.0} | {:.0} |", bound_ms(timeout_ms));
}

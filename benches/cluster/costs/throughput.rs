//! How many of the cheapest commands run per second if more are due than the machine can start, and how much processor time each part uses
//! for a run.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::cluster::{Bill, Cluster, ELECTION_TIMEOUT_MS};
use crate::support::burst::{self, COMMAND, SLOTS};
use crate::support::figures::{print_ratio, print_ratio_head};
use crate::support::{Effort, now, sleep_until};

/// From the creation of the jobs to their instant.
const AHEAD_MS: i64 = 7_000;
/// The leader decides 2 s ahead. The processor time counts from here on.
const COUNT_FROM_MS: i64 = 3_000;
const PATIENCE: Duration = Duration::from_secs(60);

struct Round {
    per_s: f64,
    bill: Bill,
}

pub fn run(effort: Effort) -> Result<()> {
    let (runs, rounds) = (4_000, effort.pick(21, 3));
    println!(
        "\n## Throughput: `sh -c {COMMAND}`, {runs} due at one instant, {SLOTS} slots, from the first start to the last row of history\n"
    );
    let mut cluster = Cluster::start(SLOTS, ELECTION_TIMEOUT_MS)?;
    let (mut ours, mut bares) = (Vec::new(), Vec::new());
    for number in 0..rounds {
        ours.push(round(&mut cluster, number, runs)?);
        bares.push(burst::bare(runs)?);
    }
    print_ratio_head();
    let rates = ours.iter().zip(&bares).map(|(ours, bare)| (ours.per_s, bare.per_s));
    print_ratio("runs a second, against the bare loop", rates, "at least 0.95");
    let cost = |name: &str, part: fn(&Bill) -> f64, aim: &str| {
        let pairs = ours.iter().map(|round| (part(&round.bill) / runs as f64, round.bill.commands_ms / runs as f64));
        print_ratio(&format!("CPU-ms a run: {name}, against the command"), pairs, aim);
    };
    cost("the controllers", |bill| bill.controllers_ms, "at most 0.2");
    cost("the worker and its guardian", |bill| bill.worker_ms + bill.guardian_ms, "");
    cost("the database", |bill| bill.database_ms, "");
    Ok(())
}

fn round(cluster: &mut Cluster, number: usize, runs: usize) -> Result<Round> {
    let name = format!("once-{number}");
    let instant = now() + AHEAD_MS;
    cluster.populate((0..runs).map(|n| burst::once(&format!("{name} {n}"), instant)))?;
    ensure!(now() < instant - COUNT_FROM_MS, "the jobs came too late into the ledger");
    sleep_until(instant - COUNT_FROM_MS);
    let before = cluster.bill()?;
    sleep_until(instant);
    let started = Instant::now();
    while cluster.database.recorded()? < (number + 1) * runs {
        ensure!(started.elapsed() < PATIENCE, "not all runs were recorded");
        std::thread::sleep(Duration::from_millis(20));
    }
    let (recorded_at, bill) = (now(), cluster.bill()?.since(before));
    let (succeeded, first) = cluster.database.history(&name)?;
    let first = first.filter(|_| succeeded == runs).context("not all runs have succeeded")?;
    Ok(Round { per_s: runs as f64 * 1000.0 / recorded_at.since(first) as f64, bill })
}

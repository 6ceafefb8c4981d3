//! The time from one step to the next, the handover of a lock, and the rate of shards.
//!
//! Each command is one `echo` into a FIFO (`starts`). So the time between two lines is that from the end of one command to the start of the
//! next, with the exit of one shell and the start of the other.

use std::process::Command;

use anyhow::{Result, ensure};
use chrono_flow_model::{Edge, FanOut, JobSpec, On, UnixMs};

use super::figures::{percentile, print_ratio, print_ratio_head};
use super::starts::{Fifo, Lateness, Start, VARIABLE, command};
use super::versus::Side;
use super::{Effort, burst, directory, exe, now};

/// The commands that follow each other in one round.
const CHAIN: usize = 50;
const SHARDS: usize = 1_000;
const LOCK: &str = "bench";
/// From the creation of the jobs to their instant.
const AHEAD_MS: i64 = 6_000;
/// The look-ahead of the leader, with a margin. A job that comes later can miss its instant.
const DECIDED_MS: i64 = 2_600;

struct Bench<S> {
    side: S,
    fifo: Fifo,
}

pub fn run<S: Side>(effort: Effort, aim_ms: u32) -> Result<()> {
    let dir = directory()?;
    let mut bench = Bench { side: S::launch(exe())?, fifo: Fifo::new(dir.path())? };
    ureq::put(bench.side.url(&format!("/locks/{LOCK}"))?).header("content-type", "application/json").send(r#"{"max": 1}"#)?;
    let (mut steps, mut locks, mut shell) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..effort.pick(5, 1) {
        steps.extend(gaps_ms(&bench.steps()?));
        locks.extend(gaps_ms(&bench.at_once(CHAIN, CHAIN, |job| job.locks = vec![LOCK.into()])?));
        shell.extend(gaps_ms(&bench.shell()?));
    }
    println!("\n## Flows: from the end of a command to the start of the next, in ms, {} times\n", steps.len());
    println!("| | p50 | p99 |\n|---|--:|--:|");
    for (name, mut gaps) in [("step to step", steps), ("handover of a lock", locks), ("`a && b` in a shell", shell)] {
        gaps.sort_by(f64::total_cmp);
        println!("| {name} | {:.2} | {:.2} |", percentile(&gaps, 50.0), percentile(&gaps, 99.0));
    }
    println!("\nThe aim for p50 is at most {aim_ms} ms.");
    bench.shards(effort.pick(15, 2))
}

impl<S: Side> Bench<S> {
    fn job(&self, instant: UnixMs, number: usize) -> JobSpec {
        JobSpec { command: Some(command(&self.fifo.path).into()), ..burst::once(&format!("{} {number}", instant.0), instant) }
    }

    fn starts(&self, instant: UnixMs, runs: usize) -> Result<Vec<Start>> {
        ensure!(now() < instant - DECIDED_MS, "the jobs came too late into the ledger");
        self.fifo.read(runs)
    }

    fn steps(&mut self) -> Result<Vec<Start>> {
        let instant = now() + AHEAD_MS;
        self.side.add(vec![self.job(instant, 0)])?;
        let url = self.side.url("/jobs")?;
        for number in 1..CHAIN {
            let after = vec![Edge { job: self.job(instant, number - 1).name, on: On::Success }];
            let step = JobSpec { schedule: None, starts_at: None, ends_at: None, after, ..self.job(instant, number) };
            ureq::post(&url).header("content-type", "application/json").send(serde_json::to_string(&step)?)?;
        }
        self.starts(instant, CHAIN)
    }

    /// Creates jobs that are due at one instant, and waits for their runs.
    fn at_once(&mut self, jobs: usize, runs: usize, change: impl Fn(&mut JobSpec)) -> Result<Vec<Start>> {
        let instant = now() + AHEAD_MS;
        let mut jobs: Vec<JobSpec> = (0..jobs).map(|number| self.job(instant, number)).collect();
        jobs.iter_mut().for_each(change);
        self.side.add(jobs)?;
        self.starts(instant, runs)
    }

    fn shell(&self) -> Result<Vec<Start>> {
        let chain = vec![format!("/bin/sh -c '{}'", command(&self.fifo.path)); CHAIN].join(" && ");
        let status = Command::new("/bin/sh").args(["-c", &chain]).env_clear().env(VARIABLE, now().to_string()).status()?;
        ensure!(status.success(), "the shell has failed");
        self.fifo.read(CHAIN)
    }

    fn shards(&mut self, pairs: usize) -> Result<()> {
        let per_s = |starts: Vec<Start>| SHARDS as f64 * 1000.0 / Lateness::of(&starts).max;
        let fan_out = Some(FanOut { shards: Some(SHARDS as u32), ..FanOut::default() });
        let (mut shards, mut plain) = (Vec::new(), Vec::new());
        for _ in 0..pairs {
            shards.push(per_s(self.at_once(1, SHARDS, |job| job.fan_out = fan_out)?));
            plain.push(per_s(self.at_once(SHARDS, SHARDS, |_| {})?));
        }
        println!("\n## Shards: {SHARDS} runs, from their instant to the last start");
        print_ratio_head();
        print_ratio("shards a second, against plain runs", shards.into_iter().zip(plain), "at least 0.9");
        Ok(())
    }
}

/// The times between starts that have the same instant.
fn gaps_ms(starts: &[Start]) -> impl Iterator<Item = f64> {
    starts.windows(2).map(|pair| pair[1].late_ms - pair[0].late_ms)
}

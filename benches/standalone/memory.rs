//! Whether the memory of a server stays level over a million runs.

use std::time::Instant;

use anyhow::{Result, ensure};
use chrono_flow_model::JobSpec;

use crate::server::{self, Server};
use crate::support::figures::{guardian_of, resident_bytes};
use crate::support::{Effort, directory, now, sleep_until};

const JOBS: usize = 1_500;
const READINGS: u64 = 10;
const MIB: f64 = (1 << 20) as f64;

pub fn run(effort: Effort) -> Result<()> {
    let (dir, runs) = (directory()?, effort.pick(1_000_000, 50_000));
    // Every tenth job fails, so that the ledger keeps its health.
    let job = |n| JobSpec::new(&format!("job {n}"), "* * * * * *", if n % 10 == 0 { "echo no; exit 1" } else { "echo yes" });
    server::populate(dir.path(), (0..JOBS).map(job))?;
    let server = Server::start(dir.path(), 64)?;
    let guardian = guardian_of(server.pid())?;
    println!("\n## Memory: {JOBS} jobs that are due each second, with a line of output\n");
    println!("| runs | server, MiB | guardian, MiB | seconds |\n|--:|--:|--:|--:|");
    let (began, mut ended, mut sizes) = (Instant::now(), 0, Vec::new());
    for reading in 1..=READINGS {
        // The size swings with the work in progress, so the mean of each stretch counts.
        let mut samples = Vec::new();
        while ended < runs * reading / READINGS || samples.is_empty() {
            sleep_until(now() + 5_000);
            let before = std::mem::replace(&mut ended, commands_ended(&server)?);
            ensure!(ended > before, "no run has ended for 5 s");
            samples.push(resident_bytes(server.pid())? / MIB);
        }
        let size = samples.iter().sum::<f64>() / samples.len() as f64;
        println!("| {ended} | {size:.1} | {:.1} | {} |", resident_bytes(guardian)? / MIB, began.elapsed().as_secs());
        sizes.push(size);
    }
    println!("\nthe last tenth, by the fifth: {:.2} (aim: 1.05 or less)", sizes[9] / sizes[4]);
    server.stop()
}

fn commands_ended(server: &Server) -> Result<u64> {
    let metrics = server::get(&server.url("/metrics"))?;
    let has_run = |line: &&str| line.contains("state=\"succeeded\"") || line.contains("state=\"failed\"");
    let counts = metrics.lines().filter(|line| line.starts_with("chrono_flow_runs_total{")).filter(has_run);
    counts.map(|line| Ok(line.rsplit(' ').next().unwrap_or_default().parse::<u64>()?)).sum()
}

//! The processor time of servers that have nothing due, in milliseconds a second.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS, one_server, wait_for};
use crate::jobs::job;
use crate::support::figures::{Cpu, guardian_of, median, print_ratio, print_ratio_head};
use crate::support::versus::body;
use crate::support::{Effort, directory};

use super::etcd::Etcd;

const JOBS: usize = 100;
const WORKERS: u64 = 200;
const SETTLE: Duration = Duration::from_secs(4);

/// All are up at once, so each round sees the same machine.
pub fn run(effort: Effort) -> Result<()> {
    println!("\n## At rest: CPU-ms a second, with {JOBS} jobs and one worker\n");
    let (etcd, mut cluster, dir) = (Etcd::start()?, Cluster::start(4, ELECTION_TIMEOUT_MS)?, directory()?);
    let (mut server, api) = one_server(dir.path(), &[])?;
    server.start()?;
    wait_for("the server", Duration::from_millis(100), || Ok(api.get("/readyz").is_ok()))?;
    (0..JOBS).try_for_each(|n| api.post("/jobs", &body(&job(n))).map(drop))?;
    cluster.populate((0..JOBS).map(job))?;
    sleep(SETTLE);
    let (pid, guardian) = (server.pid()?, guardian_of(server.pid()?)?);
    let read = || Ok([etcd.cpu_ms()?, cluster.bill()?.controllers_ms, Cpu::of(pid)?.own_ms + Cpu::of(guardian)?.own_ms]);
    let rounds: Vec<[f64; 3]> = (0..effort.pick(9, 2)).map(|_| per_second(10, read)).collect::<Result<_>>()?;
    print_ratio_head();
    print_ratio("three controllers, against three etcd members", rounds.iter().map(|[etcd, cluster, _]| (*cluster, *etcd)), "at most 0.5");
    print_ratio("one machine with its guardian, against the same", rounds.iter().map(|[etcd, _, server]| (*server, *etcd)), "at most 0.05");
    Ok(())
}

pub fn with_workers(effort: Effort) -> Result<()> {
    println!("\n## At rest: CPU-ms a second of all controllers for each of {WORKERS} real workers\n");
    println!("{:.3}", median((0..effort.rounds()).map(|_| per_worker()).collect::<Result<_>>()?));
    Ok(())
}

fn per_worker() -> Result<f64> {
    let cluster = Cluster::start(4, ELECTION_TIMEOUT_MS)?;
    let read = || Ok([cluster.bill()?.controllers_ms]);
    sleep(SETTLE / 2);
    let [before] = per_second(3, read)?;
    let mut workers = Vec::new();
    for number in 0..WORKERS {
        workers.push(cluster.add_worker(number + 2, 4)?);
        sleep(Duration::from_millis(15)); // Spreads the heartbeats over the second.
    }
    cluster.wait_for_workers(workers.len() + 1)?;
    sleep(SETTLE / 2);
    Ok((per_second(8, read)?[0] - before) / WORKERS as f64)
}

pub fn per_second<const N: usize>(seconds: u64, read: impl Fn() -> Result<[f64; N]>) -> Result<[f64; N]> {
    let (before, began) = (read()?, Instant::now());
    sleep(Duration::from_secs(seconds));
    let after = read()?;
    Ok(std::array::from_fn(|n| (after[n] - before[n]) / began.elapsed().as_secs_f64()))
}

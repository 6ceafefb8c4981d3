//! Light workers get runs while the leader is killed three times. Their notes and the history must both have each fire once. The jobs of a
//! pool of workers fire together, and the pools take turns.
//!
//! `CHRONO_FLOW_BENCH_WORKERS` sets the full number of workers, and `CHRONO_FLOW_BENCH_SECONDS` the duration. With a shorter
//! `CHRONO_FLOW_BENCH_PERIOD_S`, fewer jobs have the same fires, so fewer runs share a call.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chrono_flow_model::{JobSpec, UnixMs};

use crate::cluster::{Cluster, wait_for};
use crate::postgres::Postgres;
use crate::process::Process;
use crate::support::figures::{Cpu, resident_bytes};
use crate::support::starts::{Lateness, Start};
use crate::support::{Effort, exe, now, sleep_until};

use super::light;

/// Each worker has nine sockets, and a process may have only so many files.
const WORKERS_PER_PROCESS: usize = 1_700;
const FIRES_PER_S: usize = 10_000;
/// The history has gigabytes, and each job writes to a page of an index of its own.
const DATABASE: [&str; 3] = ["shared_buffers=2GB", "max_wal_size=16GB", "max_connections=100"];
/// The run is cut into this many parts. The leader dies at the beginning of some.
const PARTS: i64 = 10;
const KILLS_IN: [i64; 3] = [2, 5, 8];

pub fn run(effort: Effort) -> Result<()> {
    let number = |name: &str, default: usize| std::env::var(name).map_or(Ok(default), |text| text.parse());
    let (workers, seconds) = (number("CHRONO_FLOW_BENCH_WORKERS", 5_000)?, number("CHRONO_FLOW_BENCH_SECONDS", effort.pick(600, 100))?);
    let period_s = number("CHRONO_FLOW_BENCH_PERIOD_S", 5)?;
    super::sizes(effort, FIRES_PER_S)?
        .into_iter()
        .try_for_each(|per_s| round(workers * per_s / FIRES_PER_S, per_s, period_s, seconds as i64))
}

fn round(workers: usize, per_s: usize, period_s: usize, seconds: i64) -> Result<()> {
    let jobs = per_s * period_s;
    println!("\n## Many workers: {workers} light workers and {per_s} fires a second of {jobs} jobs, for {seconds} s\n");
    let fires = per_s * seconds as usize;
    let mut cluster = Cluster::prepare_on(Postgres::start_with(&DATABASE), exe(), 1, &[("--history-runs", (2 * fires).to_string())])?;
    // The handshakes of both sides would fill two cores for a minute, and again after each kill.
    cluster.controllers.values_mut().chain([&mut cluster.worker]).for_each(|process| process.has_tls = false);
    cluster.start_all()?;
    let began = Instant::now();
    let start = |first: usize| start_workers(&cluster, first, workers.min(first + WORKERS_PER_PROCESS));
    let hosts: Vec<Process> = (0..workers).step_by(WORKERS_PER_PROCESS).map(start).collect::<Result<_>>()?;
    cluster.wait_for_workers(workers + 1)?;
    println!("All have joined after {:.0} s.\n", began.elapsed().as_secs_f64());
    let from = now() + 4_000 + (jobs + workers) as i64;
    cluster.populate((0..jobs).map(|n| job(n, n * workers / jobs, workers, period_s, from..from + seconds * 1_000)))?;
    ensure!(now() < from - 2_500, "the jobs came too late into the ledger");
    sleep_until(from);
    watch(&mut cluster, &hosts, from, seconds, per_s)?;
    wait_for("the history", Duration::from_secs(1), || Ok(cluster.database.recorded()? >= fires))?;
    println!("\nThe history was complete {} s after the last fire.", now().since(from) / 1_000 - seconds + 1);
    std::thread::sleep(2 * light::FLUSH_EVERY);
    let mut notes = Vec::new();
    for host in hosts {
        notes.extend(light::read_notes(&host.dir.join("data"))?);
    }
    check(&cluster, notes, fires)
}

fn start_workers(cluster: &Cluster, first: usize, end: usize) -> Result<Process> {
    let flags = [light::ARGUMENT.into(), first.to_string(), end.to_string(), [1, 2, 3].map(|id| cluster.rpc_address(id)).join(",")];
    let mut host = Process::new(&cluster.dir.path().join(format!("light-{first}")), flags.into())?;
    host.program = std::env::current_exe()?.display().to_string();
    host.start().map(|()| host)
}

fn job(n: usize, worker: usize, workers: usize, period_s: usize, span: std::ops::Range<UnixMs>) -> JobSpec {
    let job = JobSpec::new(&format!("job number {n}"), &format!("@every {period_s}s"), "/usr/local/bin/backup --all --quiet");
    let starts_at = Some(span.start + (worker / 10 * 10 * period_s * 1_000 / workers) as i64);
    JobSpec { starts_at, ends_at: Some(span.end), worker_selector: light::labels(worker), ..job }
}

fn watch(cluster: &mut Cluster, hosts: &[Process], from: UnixMs, seconds: i64, per_s: usize) -> Result<()> {
    println!("| until, s | leader, term | CPU-µs a fire: controllers | database | light workers | not recorded | MB of each controller |");
    println!("|--:|---|--:|--:|--:|--:|---|");
    let hosts_ms = || hosts.iter().map(|host| Ok(Cpu::of(host.pid()?)?.own_ms)).sum::<Result<f64>>();
    for part in 0..PARTS {
        if KILLS_IN.contains(&part) {
            let leader = cluster.wait_ready()?;
            cluster.controller(leader)?.bury();
            std::thread::sleep(Duration::from_secs(3));
            cluster.controller(leader)?.start()?;
        }
        let (before, hosts_before, began) = (cluster.bill()?, hosts_ms()?, Instant::now());
        let until_s = (part + 1) * seconds / PARTS;
        sleep_until(from + until_s * 1_000 - 100);
        let bill = cluster.bill()?.since(before);
        let each = |ms: f64| ms * 1e3 / (began.elapsed().as_secs_f64() * per_s as f64);
        let [controllers, database, light] = [bill.controllers_ms, bill.database_ms, hosts_ms()? - hosts_before].map(each);
        let memory: Vec<f64> = cluster.controllers.values().map(|it| Ok(resident_bytes(it.pid()?)? / 1e6)).collect::<Result<_>>()?;
        let behind = (until_s as usize * per_s).saturating_sub(cluster.database.recorded()?);
        let view = cluster.api(1).cluster().unwrap_or_default();
        let (leader, term) = (&view["leader"], &view["term"]);
        println!("| {until_s} | {leader}, {term} | {controllers:.0} | {database:.0} | {light:.0} | {behind} | {memory:.0?} |");
    }
    Ok(())
}

fn check(cluster: &Cluster, mut notes: Vec<light::Note>, fires: usize) -> Result<()> {
    ensure!(!notes.is_empty(), "nothing has started");
    let late = Lateness::of(&Vec::from_iter(notes.iter().map(|[_, due, at]| Start { instant: UnixMs(*due), late_ms: (at - due) as f64 })));
    let starts = notes.len();
    notes.sort_unstable();
    notes.dedup_by_key(|[job, due, _]| (*job, *due));
    let succeeded = cluster.database.count("(SELECT DISTINCT job_id, scheduled_at FROM runs WHERE state = 'succeeded') AS once")? as usize;
    let counts = [notes.len(), starts, succeeded, cluster.database.count("runs")? as usize];
    println!("Late: p50 {:.0}, p99 {:.0}, at most {:.0} ms.", late.p50, late.p99, late.max);
    ensure!(counts == [fires; 4], "{fires} fires; those that started, starts, those that succeeded in the history, rows: {counts:?}");
    println!("Each of the {fires} fires has started once, and has one row.");
    Ok(())
}

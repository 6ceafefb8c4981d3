//! How many of the cheapest commands run per second if more are due than the machine can start, and the cost of a run.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chrono_flow_model::{Event, Notify, UnixMs};
use rusqlite::{Connection, OpenFlags};

use crate::server;
use crate::support::burst::{self, COMMAND, SLOTS};
use crate::support::figures::{Cpu, guardian_of, print_ratio, print_ratio_head};
use crate::support::{Effort, directory, now, sleep_until};

/// From the start of a round to its instant.
pub const AHEAD_MS: i64 = 5_000;
/// The server decides 2 s ahead. Its processor time counts from here on.
pub const COUNT_FROM_MS: i64 = 3_000;
const PATIENCE: Duration = Duration::from_secs(60);
/// How often the metrics are read. Prometheus usually reads them every 15 to 60 seconds.
const READ_EVERY: Duration = Duration::from_secs(5);

/// One round.
struct Round {
    per_s: f64,
    /// The time of the server and its guardian for each run.
    cpu_ms: f64,
}

pub fn run(effort: Effort) -> Result<()> {
    let runs = effort.pick(6_000, 2_000);
    println!(
        "\n## Throughput: `sh -c {COMMAND}`, {runs} due at one instant, {SLOTS} slots, from the first start to the last row of history\n"
    );
    let (mut ours, mut watched, mut bares) = (Vec::new(), Vec::new(), Vec::new());
    // The speed of a machine drifts, so each kind is first in every other round.
    for round in 0..2 * effort.rounds() {
        for is_watched in [round % 2 == 1, round % 2 == 0] {
            let rounds = if is_watched { &mut watched } else { &mut ours };
            rounds.push(ours_round(runs, is_watched)?);
        }
        bares.push(burst::bare(runs)?);
    }
    let beside_bare = || ours.iter().zip(&bares);
    print_ratio_head();
    print_ratio("runs a second, against the bare loop", beside_bare().map(|(ours, bare)| (ours.per_s, bare.per_s)), "at least 0.7");
    let costs = beside_bare().map(|(ours, bare)| (ours.cpu_ms, bare.cpu.own_ms / runs as f64));
    print_ratio("CPU-ms a run without its command, against the same", costs, "");
    let rates = watched.iter().zip(&ours).map(|(watched, ours)| (watched.per_s, ours.per_s));
    print_ratio("runs a second with rules and a reader of metrics, against without", rates, "at least 0.95");
    Ok(())
}

fn ours_round(runs: usize, is_watched: bool) -> Result<Round> {
    let dir = directory()?;
    let instant = now() + AHEAD_MS;
    let job = |n| {
        let mut job = burst::once(&format!("once {n}"), instant);
        if is_watched {
            job.notify = Notify { to: Some(vec!["ops".into()]), on: Some(Event::ALL.to_vec()), ..Notify::default() };
        }
        job
    };
    server::populate(dir.path(), (0..runs).map(job))?;
    let server = server::Server::start(dir.path(), SLOTS)?;
    let _reader = if is_watched { Some(Reader::start(&server)?) } else { None };
    let guardian = guardian_of(server.pid())?;
    sleep_until(instant - COUNT_FROM_MS);
    let (before, guardian_before) = (Cpu::of(server.pid())?, Cpu::of_guardian(guardian)?);
    sleep_until(instant);
    let recorded_at = wait_recorded(dir.path(), runs)?;
    let cpu = Cpu::of(server.pid())?.since(before);
    let guardian_cpu = Cpu::of_guardian(guardian)?.since(guardian_before);
    let (first, succeeded) = history(dir.path())?;
    ensure!(succeeded == runs, "{succeeded} of {runs} runs succeeded");
    server.stop()?;
    let cpu_ms = (cpu.own_ms + guardian_cpu.own_ms) / runs as f64;
    Ok(Round { per_s: runs as f64 * 1000.0 / recorded_at.since(first) as f64, cpu_ms })
}

/// Reads the metrics and the counts, as a monitoring system does.
struct Reader(Arc<AtomicBool>);

impl Reader {
    fn start(server: &server::Server) -> Result<Reader> {
        server.create_target("ops")?;
        let is_over = Arc::new(AtomicBool::new(false));
        let (over, urls) = (is_over.clone(), [server.url("/metrics"), server.url("/fates")]);
        std::thread::spawn(move || {
            while !over.load(Ordering::Relaxed) && urls.iter().all(|url| server::get(url).is_ok()) {
                std::thread::sleep(READ_EVERY);
            }
        });
        Ok(Reader(is_over))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn history_of(dir: &Path) -> Result<Connection> {
    Ok(Connection::open_with_flags(server::database(dir), OpenFlags::SQLITE_OPEN_READ_ONLY)?)
}

/// Waits until the database has this number of rows. Returns the time.
pub fn wait_recorded(dir: &Path, runs: usize) -> Result<UnixMs> {
    let history = history_of(dir)?;
    let mut count = history.prepare("SELECT run_count FROM meta")?;
    let started = Instant::now();
    while count.query_row([], |row| row.get::<_, i64>(0))? < runs as i64 {
        ensure!(started.elapsed() < PATIENCE, "not all runs were recorded");
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(now())
}

/// The first start, and the number of successful runs.
pub fn history(dir: &Path) -> Result<(UnixMs, usize)> {
    let sql = "SELECT min(started_at), count(*) FILTER (WHERE state = 'succeeded') FROM runs";
    let row = history_of(dir)?.query_row(sql, [], |row| Ok((row.get(0)?, row.get::<_, i64>(1)?)))?;
    Ok((UnixMs(row.0), row.1 as usize))
}

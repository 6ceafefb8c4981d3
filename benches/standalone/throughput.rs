//! How many of the cheapest commands run per second if more are due than the machine can start, and the cost of a run.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chrono_flow::model::{Event, Notify, UnixMs};
use rusqlite::{Connection, OpenFlags};

use crate::server;
use crate::support::burst::{self, COMMAND, SLOTS};
use crate::support::figures::{Cpu, guardian_of, median};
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
    /// Until the last command has ended, recorded or not.
    ended_per_s: f64,
    server_ms: f64,
    guardian_ms: f64,
    commands_ms: f64,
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
        bares.push(bare_round(runs)?);
    }
    let of = |rounds: &[Round], figure: fn(&Round) -> f64| median(rounds.iter().map(figure).collect());
    println!("|             | runs/s | until ended | CPU-ms a run: own | guardian | commands |");
    println!("|-------------|-------:|------------:|------------------:|---------:|---------:|");
    for (name, rounds) in [("chrono-flow", &ours), ("watched", &watched), ("bare loop", &bares)] {
        println!(
            "| {name:<11} | {:>6.0} | {:>11.0} | {:>17.2} | {:>8.2} | {:>8.2} |",
            of(rounds, |round| round.per_s),
            of(rounds, |round| round.ended_per_s),
            of(rounds, |round| round.server_ms),
            of(rounds, |round| round.guardian_ms),
            of(rounds, |round| round.commands_ms)
        );
    }
    let ratios = ours.iter().zip(&bares).map(|(ours, bare)| ours.per_s / bare.per_s).collect();
    println!("\nruns/s, ours by bare: {:.0} % (aim: 70 % or more)", median(ratios) * 100.0);
    println!("\nwatched: every job has notification rules, and /metrics and /fates are read every {} s", READ_EVERY.as_secs());
    let ratios = watched.iter().zip(&ours).map(|(watched, ours)| watched.per_s / ours.per_s).collect();
    println!("runs/s, watched by not watched: {:.0} % (aim: 95 % or more)", median(ratios) * 100.0);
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
    let (first, last, succeeded) = history(dir.path())?;
    ensure!(succeeded == runs, "{succeeded} of {runs} runs succeeded");
    server.stop()?;
    let each = |ms: f64| ms / runs as f64;
    Ok(Round {
        per_s: runs as f64 * 1000.0 / recorded_at.since(first) as f64,
        ended_per_s: runs as f64 * 1000.0 / last.since(first) as f64,
        server_ms: each(cpu.own_ms),
        guardian_ms: each(guardian_cpu.own_ms),
        commands_ms: each(guardian_cpu.children_ms),
    })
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

/// The first start, the last end, and the number of successful runs.
pub fn history(dir: &Path) -> Result<(UnixMs, UnixMs, usize)> {
    let sql = "SELECT min(started_at), max(finished_at), count(*) FILTER (WHERE state = 'succeeded') FROM runs";
    let row = history_of(dir)?.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?, row.get::<_, i64>(2)?)))?;
    Ok((UnixMs(row.0), UnixMs(row.1), row.2 as usize))
}

fn bare_round(runs: usize) -> Result<Round> {
    let bare = burst::bare(runs)?;
    let each = |ms: f64| ms / runs as f64;
    Ok(Round {
        per_s: bare.per_s,
        ended_per_s: bare.per_s,
        server_ms: each(bare.cpu.own_ms),
        guardian_ms: 0.0,
        commands_ms: each(bare.cpu.children_ms),
    })
}

//! Measures when commands start: `@every 1s` jobs with anchors at different parts of the second, and the same with a simple loop.
//!
//! The command is a single `echo` of the shell into a FIFO. A thread notes the time of each line. This delay is the same for both sides.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use chrono_flow_model::{JobSpec, UnixMs};
use rustix::fs::{CWD, FileType, Mode, mknodat};

use super::figures::{percentile, print_ratio, print_ratio_head};
use super::{bare, directory, now};

/// The variable with the instant, for the commands.
pub const VARIABLE: &str = "CHRONO_FLOW_SCHEDULED_AT";
/// How long after the last instant the last line may arrive.
const PATIENCE: Duration = Duration::from_secs(30);

/// How late the commands of a round started, in milliseconds.
pub struct Lateness {
    pub p50: f64,
    pub p99: f64,
    pub max: f64,
}

impl Lateness {
    /// There must be at least one start.
    pub fn of(starts: &[Start]) -> Lateness {
        let mut late_ms: Vec<f64> = starts.iter().map(|start| start.late_ms).collect();
        late_ms.sort_by(f64::total_cmp);
        Lateness { p50: percentile(&late_ms, 50.0), p99: percentile(&late_ms, 99.0), max: percentile(&late_ms, 100.0) }
    }
}

/// The start of a command.
#[derive(Clone, Copy)]
pub struct Start {
    /// The instant of the fire.
    pub instant: UnixMs,
    pub late_ms: f64,
}

/// Runs rounds with Chrono-Flow and with the simple loop alternately, and prints their medians. The aim is for p99.
pub fn compare(rate: usize, seconds: usize, rounds: usize, aim: &str, mut ours: impl FnMut() -> Result<Vec<Start>>) -> Result<()> {
    let round = |_| Ok((Lateness::of(&ours()?), Lateness::of(&bare_round(rate, seconds)?)));
    let pairs: Vec<_> = (0..rounds).map(round).collect::<Result<_>>()?;
    print_ratio(&format!("{rate} runs a second, p50"), pairs.iter().map(|(ours, bare)| (ours.p50, bare.p50)), "");
    print_ratio(&format!("{rate} runs a second, p99"), pairs.iter().map(|(ours, bare)| (ours.p99, bare.p99)), aim);
    Ok(())
}

/// Begins the table that `compare` fills.
pub fn head(seconds: usize) {
    println!("\n## Lateness: milliseconds, against the bare loop. The due times are spread evenly over {seconds} seconds");
    print_ratio_head();
}

/// Jobs that fire `rate` times a second from `from` on.
pub fn jobs(rate: usize, seconds: usize, from: UnixMs, name: &str, fifo: &Fifo) -> impl Iterator<Item = JobSpec> {
    let command = command(&fifo.path);
    (0..rate).map(move |n| {
        let mut job = JobSpec::new(&format!("{name} {n}"), "@every 1s", &command);
        job.starts_at = Some(from + offset_ms(n, rate));
        job.ends_at = Some(from + (seconds * 1000) as i64);
        job
    })
}

/// The instants of a round, spread over each second.
fn instants(rate: usize, seconds: usize, from: UnixMs) -> impl Iterator<Item = UnixMs> {
    (0..seconds).flat_map(move |second| (0..rate).map(move |n| from + (second * 1000) as i64 + offset_ms(n, rate)))
}

fn offset_ms(n: usize, rate: usize) -> i64 {
    (n * 1000 / rate) as i64
}

pub fn command(fifo: &Path) -> String {
    format!("echo ${VARIABLE} >{}", fifo.display())
}

fn bare_round(rate: usize, seconds: usize) -> Result<Vec<Start>> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    let runtime = bare::runtime()?;
    for instant in instants(rate, seconds, now() + 1_000) {
        let env = (VARIABLE.to_owned(), instant.to_string());
        runtime.spawn(bare::at(UNIX_EPOCH + Duration::from_millis(instant.0 as u64), command(&fifo.path), env));
    }
    fifo.read(rate * seconds)
}

/// The FIFO for the starts of commands, and the thread that reads it.
pub struct Fifo {
    pub path: PathBuf,
    lines: mpsc::Receiver<(SystemTime, String)>,
}

impl Fifo {
    pub fn new(dir: &Path) -> Result<Fifo> {
        let path = dir.join("started");
        mknodat(CWD, &path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
        // Also open for writing, so that the reader does not see an end while there is no writer.
        let file = File::options().read(true).write(true).open(&path)?;
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            let mut file = BufReader::new(file);
            let mut line = String::new();
            while file.read_line(&mut line).is_ok_and(|bytes| bytes > 0) {
                if sender.send((SystemTime::now(), std::mem::take(&mut line))).is_err() {
                    return;
                }
            }
        });
        Ok(Fifo { path, lines })
    }

    /// Waits for `count` starts.
    pub fn read(&self, count: usize) -> Result<Vec<Start>> {
        let mut starts = Vec::with_capacity(count);
        while starts.len() < count {
            let next = self.lines.recv_timeout(PATIENCE);
            let (at, line) = next.with_context(|| format!("only {} of {count} commands started", starts.len()))?;
            let instant: UnixMs = line.trim().parse().map_err(|_| anyhow::anyhow!("`{line}` is no instant"))?;
            starts.push(Start { instant, late_ms: at.duration_since(UNIX_EPOCH)?.as_secs_f64() * 1000.0 - instant.0 as f64 });
        }
        Ok(starts)
    }
}

impl Drop for Fifo {
    /// Wakes the thread, which then notices that nothing waits for it.
    fn drop(&mut self) {
        if let Ok(mut file) = File::options().read(true).write(true).open(&self.path) {
            let _ = writeln!(file);
        }
    }
}

//! Medians, percentiles, and data about processes from /proc.

use std::fs;

use anyhow::{Context, Result};

/// Ticks per second in /proc. Linux always uses this value for programs (proc(5), USER_HZ).
const TICKS_PER_S: f64 = 100.0;
/// With fewer rounds, even the lowest and the highest one don't hold the true median with 95 % confidence.
const ROUNDS_FOR_RANGE: usize = 6;

/// The value of this percentile. The list must not be empty.
pub fn percentile(sorted: &[f64], percent: f64) -> f64 {
    let rank = (sorted.len() as f64 * percent / 100.0).ceil() as usize;
    sorted[rank.clamp(1, sorted.len()) - 1]
}

pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    percentile(&values, 50.0).midpoint(values[values.len() / 2])
}

/// The range that holds the true median with 95 % confidence, by the sign test. The list must not be empty.
pub fn median_range(mut values: Vec<f64>) -> (f64, f64) {
    values.sort_by(f64::total_cmp);
    let margin = 1.96 * 50.0 / (values.len() as f64).sqrt();
    let outside = (values.len() as f64 * (50.0 - margin) / 100.0 - 0.5) as usize;
    (values[outside], values[values.len() - 1 - outside])
}

/// Begins a table for [`print_ratio`].
pub fn print_ratio_head() {
    println!("\n| | this | other | ratio (95 % range) | rounds | aim |\n|---|--:|--:|--:|--:|--:|");
}

/// Prints a row with the medians of both sides of these rounds, and the median of their ratios with its range.
pub fn print_ratio(name: &str, rounds: impl IntoIterator<Item = (f64, f64)>, aim: &str) {
    let (ours, theirs): (Vec<f64>, Vec<f64>) = rounds.into_iter().unzip();
    let ratios: Vec<f64> = ours.iter().zip(&theirs).map(|(ours, theirs)| ours / theirs).collect();
    let rounds = ratios.len();
    println!("| {name} | {} | {} | {} | {rounds} | {aim} |", rounded(median(ours)), rounded(median(theirs)), with_range(ratios));
}

/// The median, and its range of confidence if there are enough rounds.
fn with_range(ratios: Vec<f64>) -> String {
    let (lowest, highest) = median_range(ratios.clone());
    let range = if ratios.len() >= ROUNDS_FOR_RANGE { format!(" ({lowest:.2} to {highest:.2})") } else { String::new() };
    format!("{:.2}{range}", median(ratios))
}

fn rounded(figure: f64) -> String {
    match figure {
        100.0.. => format!("{figure:.0}"),
        10.0.. => format!("{figure:.1}"),
        _ => format!("{figure:.2}"),
    }
}

/// The load averages of the machine.
pub fn load() -> Result<String> {
    let text = fs::read_to_string("/proc/loadavg")?;
    Ok(text.split(' ').take(3).collect::<Vec<_>>().join(" "))
}

/// Processor time in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cpu {
    pub own_ms: f64,
    /// The time of children that have ended.
    pub children_ms: f64,
}

impl Cpu {
    pub fn of(pid: u32) -> Result<Cpu> {
        let fields = stat(pid)?;
        let ms = |number: usize| fields[number - 3].parse::<f64>().map(|ticks| ticks * 1000.0 / TICKS_PER_S);
        Ok(Cpu { own_ms: own_ms(pid)?, children_ms: ms(16)? + ms(17)? })
    }

    /// The time of a guardian and its keepers. Their children are the commands.
    pub fn of_guardian(guardian: u32) -> Result<Cpu> {
        let keepers = children_of(guardian)?.into_iter().filter_map(|pid| Cpu::of(pid).ok());
        let add = |sum: Cpu, one: Cpu| Cpu { own_ms: sum.own_ms + one.own_ms, children_ms: sum.children_ms + one.children_ms };
        Ok(keepers.fold(Cpu::of(guardian)?, add))
    }

    pub fn since(self, before: Cpu) -> Cpu {
        Cpu { own_ms: self.own_ms - before.own_ms, children_ms: self.children_ms - before.children_ms }
    }
}

/// Much finer than the ticks in /proc.
fn own_ms(pid: u32) -> Result<f64> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: both calls only write to the given variables.
    let is_read = unsafe { libc::clock_getcpuclockid(pid as i32, &mut clock) == 0 && libc::clock_gettime(clock, &mut time) == 0 };
    anyhow::ensure!(is_read, "process {pid} has ended");
    Ok(time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6)
}

/// The fields of /proc/<pid>/stat, from the third on.
fn stat(pid: u32) -> Result<Vec<String>> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, rest) = text.rsplit_once(')').context("a stat line has a name")?;
    Ok(rest.split_ascii_whitespace().map(str::to_owned).collect())
}

/// The running children of a process.
pub fn children_of(parent: u32) -> Result<Vec<u32>> {
    let pids = fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    Ok(pids.filter(|pid| stat(*pid).is_ok_and(|fields| fields[1] == parent.to_string())).collect())
}

/// The guardian of a server or worker.
pub fn guardian_of(server: u32) -> Result<u32> {
    children_of(server)?.first().copied().context("it has a guardian")
}

/// The resident memory in bytes.
pub fn resident_bytes(pid: u32) -> Result<f64> {
    memory_bytes(pid, "status", "VmRSS:")
}

/// The resident memory without the pages of the program and of other files.
pub fn anonymous_bytes(pid: u32) -> Result<f64> {
    memory_bytes(pid, "status", "RssAnon:")
}

pub fn peak_bytes(pid: u32) -> Result<f64> {
    memory_bytes(pid, "status", "VmHWM:")
}

/// The resident memory, with its share of the pages that other processes have, too.
pub fn proportional_bytes(pid: u32) -> Result<f64> {
    memory_bytes(pid, "smaps_rollup", "Pss:")
}

fn memory_bytes(pid: u32, file: &str, field: &str) -> Result<f64> {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}"))?;
    let line = text.lines().find_map(|line| line.strip_prefix(field)).context("the process has ended")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? * 1024.0)
}

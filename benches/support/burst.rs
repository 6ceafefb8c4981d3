//! Runs the cheapest command at one instant, more often than the machine can start it. And the same with a simple loop.

use anyhow::Result;
use chrono_flow_model::{JobSpec, UnixMs};

use super::bare;
use super::figures::Cpu;

pub const COMMAND: &str = ":";
pub const SLOTS: u32 = 64;

/// A job that fires once.
pub fn once(name: &str, instant: UnixMs) -> JobSpec {
    let mut job = JobSpec::new(name, "@every 1h", COMMAND);
    job.starts_at = Some(instant);
    job.ends_at = Some(instant + 1);
    job
}

/// The result of the simple loop.
pub struct Bare {
    pub per_s: f64,
    /// The processor time of the loop and of all its commands.
    pub cpu: Cpu,
}

pub fn bare(runs: usize) -> Result<Bare> {
    let before = Cpu::of(std::process::id())?;
    let per_s = bare::runtime()?.block_on(bare::rate(COMMAND, runs, SLOTS as usize))?;
    Ok(Bare { per_s, cpu: Cpu::of(std::process::id())?.since(before) })
}

//! The lateness of live runs beside a backfill that goes as fast as it can.

use anyhow::{Result, ensure};
use chrono_flow_model::{JobSpec, Overlap};
use serde_json::json;

use super::figures::median;
use super::starts::{Fifo, Lateness, jobs};
use super::versus::{Side, send};
use super::{Effort, directory, exe, now};

const RATE: usize = 100;
const SECONDS: usize = 5;
/// From the creation of the live jobs to their first instants.
const AHEAD_MS: i64 = 4_000;
/// The command of each backfill and its `parallel_max`. The last one asks for more slots than the worker has.
const LOADS: [Option<(&str, u32)>; 3] = [None, Some((":", 1)), Some(("sleep 1", 100))];

pub fn run<S: Side>(effort: Effort) -> Result<()> {
    let (mut side, mut results) = (S::launch(exe())?, LOADS.map(|_| Vec::new()));
    for _ in 0..effort.pick(5, 1) {
        for (load, results) in LOADS.into_iter().zip(&mut results) {
            results.push(round(&mut side, load)?);
        }
    }
    println!("\n## Backfill: lateness of {RATE} live runs a second in ms, medians of {} rounds\n", results[0].len());
    println!("| backfill | its runs/s | p50 | p99 |\n|---|--:|--:|--:|");
    for (load, results) in LOADS.into_iter().zip(results) {
        let name = load.map_or("none".into(), |(command, parallel_max)| format!("`{command}`, {parallel_max} at once"));
        let [per_s, p50, p99] = [0, 1, 2].map(|figure| median(results.iter().map(|result| result[figure]).collect()));
        println!("| {name} | {per_s:.0} | {p50:.1} | {p99:.1} |");
    }
    Ok(())
}

/// Returns the rate of the backfill, and p50 and p99 of the live runs.
fn round(side: &mut impl Side, load: Option<(&str, u32)>) -> Result<[f64; 3]> {
    let (dir, begin) = (directory()?, now());
    let (fifo, name) = (Fifo::new(dir.path())?, begin.0.to_string());
    side.add(jobs(RATE, SECONDS, begin + AHEAD_MS, &name, &fifo).collect())?;
    let backfill = load.map(|(command, parallel_max)| {
        let job = send(side, "POST", "/jobs", &json!(JobSpec { overlap: Overlap::Allow, ..JobSpec::new(&name, "@hourly", command) }))?;
        let asked = json!({"from": "2020-01-01T00:00:00Z", "until": "2025-01-01T00:00:00Z", "only": "all", "parallel_max": parallel_max});
        send(side, "POST", &format!("/jobs/{}/backfills", job["id"]), &asked)
    });
    let (backfill, late) = (backfill.transpose()?, Lateness::of(&fifo.read(RATE * SECONDS)?));
    let Some(backfill) = backfill else { return Ok([0.0, late.p50, late.p99]) };
    let progress = send(side, "POST", &format!("/backfills/{}/cancel", backfill["id"].as_str().unwrap_or_default()), &json!({}))?;
    let done = progress["succeeded"].as_f64().unwrap_or_default();
    ensure!(done > 0.0, "the backfill has run nothing: {progress}");
    Ok([done * 1000.0 / now().since(begin) as f64, late.p50, late.p99])
}

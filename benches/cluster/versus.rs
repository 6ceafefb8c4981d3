//! Compares this build with the program in `CHRONO_FLOW_BENCH_PROGRAM`, in runs a second and in lateness.

use anyhow::Result;

use crate::cluster::Cluster;
use crate::support::burst::SLOTS;
use crate::support::figures::median;
use crate::support::starts::Lateness;
use crate::support::{EXE, Effort};
use crate::takeover::ELECTION_TIMEOUT_MS;
use crate::{lateness, throughput};

const FIGURES: [&str; 3] = ["runs/s", "late at 100 runs/s, p50, ms", "late at 100 runs/s, p99, ms"];

pub fn run(effort: Effort) -> Result<()> {
    let Ok(other) = std::env::var("CHRONO_FLOW_BENCH_PROGRAM") else {
        println!("\n## Versus: left out, because CHRONO_FLOW_BENCH_PROGRAM names no other program");
        return Ok(());
    };
    println!("\n## Versus {other}\n");
    let mut pairs = vec![[[0.0; 3]; 2]; effort.pick(9, 5)];
    for (number, pair) in pairs.iter_mut().enumerate() {
        // The speed of a machine drifts, so each program is first in every other pair.
        for side in [number % 2, 1 - number % 2] {
            pair[side] = round([EXE, &other][side])?;
        }
    }
    println!("| | this | other | this by other | lowest | highest |\n|---|--:|--:|--:|--:|--:|");
    for (at, name) in FIGURES.iter().enumerate() {
        let [this, other] = [0, 1].map(|side| median(pairs.iter().map(|pair| pair[side][at]).collect()));
        let mut ratios: Vec<f64> = pairs.iter().map(|[this, other]| this[at] / other[at]).collect();
        ratios.sort_by(f64::total_cmp);
        let (lowest, highest) = (ratios[0], ratios[ratios.len() - 1]);
        println!("| {name} | {this:.2} | {other:.2} | {:.3} | {lowest:.2} | {highest:.2} |", median(ratios));
    }
    Ok(())
}

fn round(program: &str) -> Result<[f64; 3]> {
    let mut cluster = Cluster::start_program(program, SLOTS, ELECTION_TIMEOUT_MS, "info")?;
    let late = Lateness::of(&lateness::round(&mut cluster, 0, 100, 5)?);
    Ok([throughput::round(&mut cluster, 0, 6_000)?.per_s, late.p50, late.p99])
}

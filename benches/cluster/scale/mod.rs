//! The largest sizes: `millions` of jobs and of `timers`, and a `fleet` of `light` workers. Each runs at a tenth of its size and then in
//! full, or with `quick` only at the tenth. `CHRONO_FLOW_BENCH_PERCENT` chooses one size.

pub mod fleet;
pub mod light;
pub mod millions;
pub mod timers;

use anyhow::Result;

use crate::support::Effort;

fn sizes(effort: Effort, whole: usize) -> Result<Vec<usize>> {
    Ok(match std::env::var("CHRONO_FLOW_BENCH_PERCENT") {
        Ok(percent) => vec![whole * percent.parse::<usize>()? / 100],
        Err(_) => effort.pick(vec![whole / 10, whole], vec![whole / 10]),
    })
}

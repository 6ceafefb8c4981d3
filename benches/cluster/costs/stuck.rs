//! The wait of a run at a full worker beside an idle one.

use anyhow::{Result, ensure};
use chrono_flow_model::JobSpec;

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::support::burst::once;
use crate::support::figures::{print_ratio, print_ratio_head};
use crate::support::starts::{Fifo, Lateness, command};
use crate::support::{Effort, now};

/// Not a whole number of seconds, so that the rounds meet every phase of a periodic check.
const APART_MS: i64 = 1_630;

pub fn run(effort: Effort) -> Result<()> {
    let rounds = effort.pick(15, 5);
    println!("\n## A run waits at a full worker beside an idle one, in ms\n");
    let mut cluster = Cluster::start(1, ELECTION_TIMEOUT_MS)?;
    let (_second, fifo) = (cluster.add_worker(2, 1)?, Fifo::new(cluster.dir.path())?);
    cluster.wait_for_workers(2)?;
    let from = now() + 3_500;
    cluster.populate([JobSpec { command: Some("sleep 600".into()), ..once("long", from) }].into_iter())?;
    // Of four runs at one instant, the full worker gets at least one.
    let job = |n: i64| JobSpec { command: Some(command(&fifo.path).into()), ..once(&n.to_string(), from + 500 + n / 4 * APART_MS) };
    cluster.populate((0..4 * rounds).map(job))?;
    let mut starts = fifo.read(4 * rounds as usize)?;
    starts.retain(|start| start.late_ms > 500.0);
    ensure!(!starts.is_empty(), "no run has waited");
    print_ratio_head();
    print_ratio("against the second in the guarantees", starts.iter().map(|start| (start.late_ms, 1_000.0)), "1.2");
    println!("\nat most {:.0}", Lateness::of(&starts).max);
    Ok(())
}

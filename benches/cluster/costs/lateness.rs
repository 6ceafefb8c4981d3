//! How late commands start with three controllers, compared with a simple loop (`support::starts`).

use anyhow::Result;

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::support::starts::{Fifo, Start, compare, head, jobs};
use crate::support::{Effort, directory, now};

const RATES_AND_AIMS: [(usize, &str); 2] = [(100, "at most 1.2"), (1_000, "at most 1.5")];
const SLOTS: u32 = 256;
/// From the creation of the jobs to their first instants.
const AHEAD_MS: i64 = 3_500;

pub fn run(effort: Effort) -> Result<()> {
    let (seconds, rounds) = (3, effort.pick(13, 2));
    head(seconds);
    let mut cluster = Cluster::start(SLOTS, ELECTION_TIMEOUT_MS)?;
    for (rate, aim) in RATES_AND_AIMS {
        let mut number = 0;
        compare(rate, seconds, rounds, aim, || {
            number += 1;
            round(&mut cluster, number, rate, seconds)
        })?;
    }
    Ok(())
}

fn round(cluster: &mut Cluster, number: usize, rate: usize, seconds: usize) -> Result<Vec<Start>> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    cluster.populate(jobs(rate, seconds, now() + AHEAD_MS, &format!("late-{rate}-{number}"), &fifo))?;
    fifo.read(rate * seconds)
}

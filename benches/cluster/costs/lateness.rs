//! How late commands start with three controllers, compared with a simple loop (`support::starts`).

use anyhow::Result;

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::support::starts::{Fifo, Start, compare, head, jobs};
use crate::support::{Effort, directory, now};

const RATES: [usize; 2] = [100, 1_000];
const SLOTS: u32 = 256;
/// From the creation of the jobs to their first instants.
const AHEAD_MS: i64 = 3_500;

pub fn run(effort: Effort) -> Result<()> {
    let (seconds, rounds) = (3, effort.pick(13, 2));
    println!("\n## Lateness: start of the command after its instant, in ms; instants spread over the second, for {seconds} s\n");
    head();
    let mut cluster = Cluster::start(SLOTS, ELECTION_TIMEOUT_MS)?;
    for rate in RATES {
        let mut number = 0;
        compare(rate, seconds, rounds, || {
            number += 1;
            round(&mut cluster, number, rate, seconds)
        })?;
    }
    println!("\naim: 1.2 at 100 fires/s, 1.5 at 1,000");
    Ok(())
}

fn round(cluster: &mut Cluster, number: usize, rate: usize, seconds: usize) -> Result<Vec<Start>> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    cluster.populate(jobs(rate, seconds, now() + AHEAD_MS, &format!("late-{rate}-{number}"), &fifo))?;
    fifo.read(rate * seconds)
}

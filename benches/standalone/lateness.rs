//! How late commands start, compared with a simple loop (`support::starts`).

use anyhow::Result;

use crate::server;
use crate::support::starts::{Fifo, Start, compare, head, jobs};
use crate::support::{Effort, directory, now};

const RATES_AND_AIMS: [(usize, &str); 3] = [(10, ""), (100, "at most 2"), (1_000, "")];
const SLOTS: u32 = 256;
const AHEAD_MS: i64 = 4_000;

pub fn run(effort: Effort) -> Result<()> {
    let seconds = effort.pick(5, 4);
    head(seconds);
    for (rate, aim) in RATES_AND_AIMS {
        compare(rate, seconds, effort.rounds(), aim, || round(rate, seconds))?;
    }
    Ok(())
}

fn round(rate: usize, seconds: usize) -> Result<Vec<Start>> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    server::populate(dir.path(), jobs(rate, seconds, now() + AHEAD_MS, "job", &fifo))?;
    let server = server::Server::start(dir.path(), SLOTS)?;
    let starts = fifo.read(rate * seconds)?;
    server.stop()?;
    Ok(starts)
}

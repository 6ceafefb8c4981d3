//! The memory of millions of waiting timers. They are set through the API of one server, whose ledger is that of a controller.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::api::Api;
use crate::cluster::{one_server, wait_for};
use crate::costs::timers::{JOB, batch, key};
use crate::support::figures::peak_bytes;
use crate::support::{Effort, directory};

use super::millions::{HEAD, at_rest, timed};

const BATCH: usize = 1_000;
const CLIENTS: usize = 4;
const LOOK_AGAIN: Duration = Duration::from_millis(200);

pub fn run(effort: Effort) -> Result<()> {
    for count in super::sizes(effort, 10_000_000)? {
        println!(
            "\n## Many timers: {count} on one server, with keys of {} bytes and no parameters. The aim is 120 bytes\n\n{HEAD}",
            key(0).len()
        );
        let dir = directory()?;
        let (mut server, api) = one_server(dir.path(), &[])?;
        server.start()?;
        wait_for("the server", LOOK_AGAIN, || Ok(api.get("/readyz").is_ok()))?;
        api.post("/jobs", JOB)?;
        timed("setting them", || fill(&api, count))?;
        at_rest(&server, count, "timer")?;
        println!("| peak | {:.0} MB |", peak_bytes(server.pid()?)? / 1e6);

        server.bury();
        server.start()?;
        let has_all = || api.open("/jobs/1/timers?limit=1", None).is_ok_and(|list| list.headers()["x-total-count"] == count.to_string());
        timed("restart", || wait_for("all timers", LOOK_AGAIN, || Ok(has_all())))?;
        at_rest(&server, count, "timer")?;
    }
    Ok(())
}

fn fill(api: &Api, count: usize) -> Result<()> {
    let send = |first: usize| wait_for("the database", LOOK_AGAIN, || is_accepted(api, &batch(first..count.min(first + BATCH))));
    std::thread::scope(|scope| {
        let clients = (0..CLIENTS).map(|client| scope.spawn(move || (client * BATCH..count).step_by(CLIENTS * BATCH).try_for_each(send)));
        Vec::from_iter(clients).into_iter().try_for_each(|client| client.join().expect("no panic"))
    })
}

/// False if the server asks for a retry, because too many timers wait for its database.
fn is_accepted(api: &Api, batch: &str) -> Result<bool> {
    let results = match api.post("/jobs/1/timers", batch) {
        Err(error) if matches!(error.downcast_ref(), Some(ureq::Error::StatusCode(503))) => return Ok(false),
        results => results?,
    };
    let Some(refused) = results["set"].as_array().into_iter().flatten().find(|result| !result["error"].is_null()) else { return Ok(true) };
    ensure!(refused["status"] == 503, "{refused}");
    Ok(false)
}

//! What team `b` notices while team `a` makes the costliest valid use of one feature. Each use has a new cluster.
//!
//! - `uses` has the requests of team `a`. `caller` sends requests with a token.

mod caller;
mod uses;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chrono_flow_model::{JobSpec, Overlap, UnixMs};
use serde_json::{Value, json};

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::support::figures::{anonymous_bytes, percentile};
use crate::support::starts::{Fifo, Lateness, jobs};
use crate::support::versus::Side;
use crate::support::{Effort, directory, now, sleep_until};

use caller::Caller;
use uses::{Prepare, USES};

/// The default of a worker.
const SLOTS: u32 = 64;
const FIRES_PER_S: usize = 20;
/// From the creation of `b`'s jobs to their first instants. Team `a` begins then.
const AHEAD_MS: i64 = 3_000;
const BETWEEN_CALLS: Duration = Duration::from_millis(100);

pub fn run(effort: Effort) -> Result<()> {
    let seconds = effort.pick(30, 15);
    println!(
        "\n## Neighbours: p99 of team b in ms, for {seconds} s beside each use by team a. All {FIRES_PER_S} fires a second have started\n"
    );
    println!("| team a | fires | hook calls | job list | `/healthz` | growth of a controller, MiB |\n|---|--:|--:|--:|--:|--:|");
    let wanted = std::env::var("CHRONO_FLOW_BENCH_USE").unwrap_or_default();
    for (name, prepare) in USES.iter().filter(|(name, _)| name.contains(&wanted)) {
        let Round { fires, calls, growth_bytes } = round(*prepare, seconds).with_context(|| format!("beside {name}"))?;
        let [hook, list, health] = calls.map(|mut times_ms| {
            times_ms.sort_by(f64::total_cmp);
            percentile(&times_ms, 99.0)
        });
        println!("| {name} | {:.0} | {hook:.0} | {list:.0} | {health:.0} | {:.0} |", fires.p99, growth_bytes / f64::from(1 << 20));
    }
    println!("| aim | 100 | 1,000 | 1,000 | 1,000 | 256 |");
    Ok(())
}

struct Round {
    fires: Lateness,
    /// The times of the hook calls, of the lists and of the health checks.
    calls: [Vec<f64>; 3],
    growth_bytes: f64,
}

/// A fire that does not start is an error. Both teams call the leader.
fn round(prepare: Prepare, seconds: usize) -> Result<Round> {
    let mut cluster = Cluster::start(SLOTS, ELECTION_TIMEOUT_MS)?;
    let admin = Caller::admin(&cluster.api(cluster.wait_ready()?).address);
    admin.job(json!({"name": "b/deploy", "command": "true", "overlap": "allow"}))?;
    let hook = admin.send("PUT", "/hooks/b/push", &json!({"job": "b/deploy", "rate_per_minute": 1_000}))?;
    let sender = admin.with_key(hook["key"].as_str().context("the hook has no key")?);
    let viewer = admin.with_role("viewer", "b")?;
    let requests = prepare(&admin)?;
    let team_a = admin.with_role("editor", "a")?;

    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    let begin = now() + AHEAD_MS;
    let end = begin + seconds as i64 * 1_000;
    cluster.add(jobs(FIRES_PER_S, seconds, begin, "b/pulse", &fifo).map(|job| JobSpec { overlap: Overlap::Allow, ..job }).collect())?;
    sleep_until(begin);

    let before = memory(&cluster)?;
    let mut growth_bytes = 0.0_f64;
    let calls = std::thread::scope(|scope| {
        let clients = Vec::from_iter(requests.iter().map(|request| scope.spawn(|| request.send_until(&team_a, end))));
        let timers = [
            scope.spawn(|| time_until(end, |number| sender.send("POST", "/hooks/b/push", &json!({"number": number})))),
            scope.spawn(|| time_until(end, |_| viewer.send("GET", "/jobs", &Value::Null))),
            scope.spawn(|| time_until(end, |_| admin.send("GET", "/healthz", &Value::Null))),
        ];
        while now() < end {
            for (bytes, before) in memory(&cluster)?.into_iter().zip(&before) {
                growth_bytes = growth_bytes.max(bytes - before);
            }
            std::thread::sleep(BETWEEN_CALLS);
        }
        for client in clients {
            client.join().expect("a client does not panic")?;
        }
        let [hook, list, health] = timers.map(|timer| timer.join().expect("a client does not panic"));
        anyhow::Ok([hook?, list?, health?])
    })?;
    let fires = Lateness::of(&fifo.read(FIRES_PER_S * seconds)?);
    ensure!(cluster.controllers.values().all(|controller| controller.is_up()), "a controller has ended");
    Ok(Round { fires, calls, growth_bytes })
}

fn memory(cluster: &Cluster) -> Result<Vec<f64>> {
    cluster.controllers.values().map(|controller| anonymous_bytes(controller.pid()?)).collect()
}

/// Repeats a call, and returns its times in milliseconds.
fn time_until(end: UnixMs, call: impl Fn(usize) -> Result<Value>) -> Result<Vec<f64>> {
    let mut times_ms = Vec::new();
    while now() < end {
        let began = Instant::now();
        call(times_ms.len())?;
        times_ms.push(began.elapsed().as_secs_f64() * 1_000.0);
        std::thread::sleep(BETWEEN_CALLS);
    }
    Ok(times_ms)
}

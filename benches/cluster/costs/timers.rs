//! Timers set a second at the leader, singly and in batches, beside single puts of the same keys and texts at the leader of etcd.

use std::ops::Range;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::Result;
use chrono_flow_model::UnixMs;
use chrono_flow_test_support::random::Random;
use serde_json::json;

use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS, wait_for};
use crate::support::figures::{print_ratio, print_ratio_head};
use crate::support::{Effort, now};

use super::etcd::Etcd;
use super::writes::{CONNECTIONS, rate};

pub const JOB: &str = r#"{"name": "remind", "command": ":"}"#;
const SINGLES: usize = 200 * CONNECTIONS;
const BATCH: usize = 100;
const BATCHED: usize = 10 * BATCH * CONNECTIONS;
const DAY_MS: u64 = 86_400_000;

pub fn run(effort: Effort) -> Result<()> {
    println!(
        "\n## Timers: those set a second over {CONNECTIONS} connections, {SINGLES} singly and {BATCHED} in batches of {BATCH} in each turn\n"
    );
    let etcd = Etcd::start()?;
    let cluster = Cluster::start(4, ELECTION_TIMEOUT_MS)?;
    let api = cluster.api(cluster.wait_ready()?);
    api.post("/jobs", JOB)?;
    // No turn pays for the recording of an earlier one.
    let recorded =
        |count: usize| wait_for("the database", Duration::from_millis(100), || Ok(cluster.database.count("timers")? as usize >= count));
    let mut rounds = Vec::new();
    for first in (0..).step_by(SINGLES + BATCHED).take(effort.pick(9, 3)) {
        let singles = || (first..first + SINGLES).map(|number| (key(number), json!({"at": due(number)}).to_string()));
        let single = rate(&api, singles().map(|(key, body)| (format!("PUT /jobs/1/timers/{key}"), body)))?;
        recorded(first + SINGLES)?;
        let put = rate(&etcd.leader, singles().map(|(key, body)| Etcd::put(&key, &body)))?;

        let starts = (first + SINGLES..).take(BATCHED).step_by(BATCH);
        let batched = BATCH as f64 * rate(&api, starts.map(|start| ("POST /jobs/1/timers".into(), batch(start..start + BATCH))))?;
        let answered = Instant::now();
        recorded(first + SINGLES + BATCHED)?;
        let lasting = BATCHED as f64 / (BATCHED as f64 / batched + answered.elapsed().as_secs_f64());
        rounds.push([single, batched, lasting].map(|ours| (ours, put)));
    }
    print_ratio_head();
    print_ratio("single timers, against etcd's puts", rounds.iter().map(|round| round[0]), "at least 2");
    print_ratio("timers in batches, against etcd's puts", rounds.iter().map(|round| round[1]), "at least 10");
    print_ratio("the same until the database has them", rounds.iter().map(|round| round[2]), "");
    Ok(())
}

pub fn key(number: usize) -> String {
    format!("reminder-{number:08}")
}

/// The times are scattered over 30 days, so they come in no order.
fn due(number: usize) -> UnixMs {
    static BEGAN: LazyLock<UnixMs> = LazyLock::new(now);
    *BEGAN + (DAY_MS + Random(number as u64).below(30 * DAY_MS)) as i64
}

pub fn batch(numbers: Range<usize>) -> String {
    let timers = Vec::from_iter(numbers.map(|number| format!(r#"{{"key":"{}","at":{}}}"#, key(number), json!(due(number)))));
    format!(r#"{{"set":[{}]}}"#, timers.join(","))
}

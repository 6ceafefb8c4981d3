//! A page of occurrences against a page of runs. In the newer half of the history, all jobs share their instants. In the older, none do.

use std::time::Instant;

use anyhow::{Result, ensure};
use chrono_flow_model::JobSpec;

use super::figures::{print_ratio, print_ratio_head};
use super::{Effort, now};

pub const JOBS: i64 = 5_000;
pub const DAY_MS: i64 = 86_400_000;
/// A time in the older half of a history of about a month.
const OLDER_MS: i64 = 20 * DAY_MS;
const PAGE: usize = 100;

pub fn runs(effort: Effort) -> i64 {
    effort.pick(5_000_000, 600_000)
}

/// None of them is due during the bench.
pub fn jobs() -> impl Iterator<Item = JobSpec> {
    (0..JOBS).map(|n| JobSpec::new(&format!("team/job number {n}"), "0 0 29 2 *", ":"))
}

/// `get` returns the body for a path.
pub fn compare(effort: Effort, database: &str, get: impl Fn(&str) -> Result<String>) -> Result<()> {
    println!("\n## A page of {PAGE} occurrences by a page of runs, in ms, with {} runs in {database}\n", runs(effort));
    let timed = |path: String| {
        let began = Instant::now();
        let body = get(&path)?;
        let took_ms = began.elapsed().as_secs_f64() * 1000.0;
        ensure!(serde_json::from_str::<Vec<serde_json::Value>>(&body)?.len() == PAGE, "the page {path} is not full");
        Ok(took_ms)
    };
    let older = format!("&until={}", now() - OLDER_MS);
    print_ratio_head();
    for (name, owner, of_occurrences, of_runs) in [
        ("all jobs, each with its own instant", "", &*older, &*older),
        ("all jobs, thousands at one instant", "", "", ""),
        ("all jobs, only failures", "", "&result=failed", "&state=failed"),
        ("one job", "/jobs/1", "", ""),
    ] {
        let page = |list: &str, filter: &str| timed(format!("{owner}/{list}?limit={PAGE}{filter}"));
        let rounds = (0..effort.pick(300, 100)).map(|_| Ok((page("occurrences", of_occurrences)?, page("runs", of_runs)?)));
        print_ratio(name, rounds.collect::<Result<Vec<_>>>()?, "at most 2");
    }
    Ok(())
}

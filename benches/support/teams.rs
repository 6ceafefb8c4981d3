//! The lateness of nineteen teams while a twentieth floods the cluster with shards, backfills and failing flows.

use anyhow::{Result, ensure};
use chrono_flow::model::{JobSpec, Overlap};
use serde_json::{Value, json};

use super::figures::{median, print_ratio};
use super::starts::{Fifo, Lateness, jobs};
use super::versus::{Side, send};
use super::{EXE, Effort, directory, now, sleep_until};

const TEAMS: usize = 19;
const RATE: usize = 5 * TEAMS;
const SECONDS: usize = 6;
/// From the creation of the live jobs to their first instants. The flood begins in this time.
const AHEAD_MS: i64 = 4_000;
const RUNS_MAX: u32 = 4;
const SHORT: &str = "sleep 0.1";

/// The lateness of the others, and the commands of the flood in a second.
type Round = (Lateness, f64);

pub fn run<S: Side>(effort: Effort) -> Result<()> {
    let mut side = S::launch(EXE)?;
    let mut quiet = Vec::new();
    let mut limited = Vec::new();
    for _ in 0..effort.pick(9, 3) {
        quiet.push(round(&mut side, None)?);
        limited.push(round(&mut side, Some(json!({"runs_max": RUNS_MAX})))?);
    }
    let free = vec![round(&mut side, Some(Value::Null))?];
    println!("\n## Teams: lateness of {RATE} fires a second of {TEAMS} teams in ms. All of them have started\n");
    println!("| flood | its runs/s | p50 | p99 |\n|---|--:|--:|--:|");
    for (name, rounds) in [("none", &quiet), (&*format!("`runs_max: {RUNS_MAX}`"), &limited), ("no policy", &free)] {
        let of = |figure: fn(&Round) -> f64| median(rounds.iter().map(figure).collect());
        println!("| {name} | {:.0} | {:.1} | {:.1} |", of(|it| it.1), of(|it| it.0.p50), of(|it| it.0.p99));
    }
    print_ratio("p99 with `runs_max`, by a quiet cluster", limited.iter().zip(&quiet).map(|(a, b)| (a.0.p99, b.0.p99)), "at most 1.5");
    Ok(())
}

/// `policy` is that of the flooding team. None: no flood. A fire that does not start is an error.
fn round(side: &mut impl Side, policy: Option<Value>) -> Result<Round> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    let begin = now();
    let name = begin.0.to_string();
    let in_team =
        |(n, job): (usize, JobSpec)| JobSpec { name: format!("{}/{}", n % TEAMS, job.name).into(), overlap: Overlap::Allow, ..job };
    side.add(jobs(RATE, SECONDS, begin + AHEAD_MS, &name, &fifo).enumerate().map(in_team).collect())?;
    let Some(policy) = policy else { return Ok((Lateness::of(&fifo.read(RATE * SECONDS)?), 0.0)) };

    let tally = dir.path().join("tally");
    send(side, "PUT", &format!("/folders/{name}"), &json!({"policy": policy}))?;
    let flooding = flood(side, &name, &format!("echo >>{}; {SHORT}", tally.display()))?;
    let late = Lateness::of(&fifo.read(RATE * SECONDS)?);
    let per_s = std::fs::metadata(tally)?.len() as f64 * 1000.0 / now().since(begin) as f64;
    ensure!(per_s > 0.0, "the flood has run nothing");
    for job in flooding.iter().rev() {
        send(side, "DELETE", job, &Value::Null)?;
    }
    // The rows of the remaining shards must not burden the quiet round.
    sleep_until(now() + AHEAD_MS);
    Ok((late, per_s))
}

/// Returns the paths of the jobs.
fn flood(side: &impl Side, folder: &str, command: &str) -> Result<Vec<String>> {
    let create = |job: Value| send(side, "POST", "/jobs", &job).map(|job| format!("/jobs/{}", job["id"]));
    let [bulk, past, root, step] = ["bulk", "past", "root", "step"].map(|name| format!("{folder}/{name}"));
    let bulk = create(json!({"name": bulk, "command": command, "priority": 1, "fan_out": {"shards": 10_000}}))?;
    send(side, "POST", &format!("{bulk}/run"), &json!({}))?;
    let past = create(json!({"name": past, "command": command, "schedule": "@hourly", "overlap": "allow"}))?;
    let years = json!({"from": "2020-01-01T00:00:00Z", "until": "2025-01-01T00:00:00Z", "only": "all", "parallel_max": 100});
    send(side, "POST", &format!("{past}/backfills"), &years)?;
    let first = create(json!({"name": root, "command": command, "priority": 1, "schedule": "@every 1s", "overlap": "allow"}))?;
    let failing = create(json!({"name": step, "command": "false", "priority": 1, "after": [{"job": root}]}))?;
    Ok(vec![bulk, past, first, failing])
}

//! The lateness of nineteen teams while a twentieth floods the cluster with shards, backfills and failing flows.

use std::process::Command;

use anyhow::{Result, ensure};
use chrono_flow_model::{JobSpec, Overlap, UnixMs};
use serde_json::{Value, json};

use super::figures::{median, print_ratio, print_ratio_head};
use super::starts::{Fifo, Lateness, jobs};
use super::versus::{Side, send};
use super::{Effort, directory, exe, now, sleep_until};

const TEAMS: usize = 19;
const RATE: usize = 5 * TEAMS;
const SECONDS: usize = 6;
/// From the creation of the live jobs to their first instants. The flood begins in this time.
const AHEAD_MS: i64 = 4_000;
const SHORT: &str = "sleep 0.1";
/// They take turns. The first one is the base of all ratios.
const FLOODS: [Flood; 5] = [Flood::Quiet, Flood::Limited(1), Flood::Limited(2), Flood::Limited(4), Flood::Bare(4)];

#[derive(Clone, Copy)]
enum Flood {
    Quiet,
    Limited(u32),
    Unlimited,
    /// So many loops run the same command outside of the cluster. That shows the delay that the shared processors cause.
    Bare(u32),
}

impl Flood {
    fn name(self) -> String {
        match self {
            Flood::Quiet => "none".into(),
            Flood::Limited(runs_max) => format!("`runs_max: {runs_max}`"),
            Flood::Unlimited => "no policy".into(),
            Flood::Bare(loops) => format!("{loops} bare loops"),
        }
    }
}

struct Round {
    others: Lateness,
    flood_per_s: f64,
}

pub fn run<S: Side>(effort: Effort) -> Result<()> {
    let mut side = S::launch(exe())?;
    let mut results = FLOODS.map(|flood| (flood, Vec::new()));
    for _ in 0..effort.pick(9, 3) {
        for (flood, rounds) in &mut results {
            rounds.push(round(&mut side, *flood)?);
        }
    }
    let unlimited = (Flood::Unlimited, vec![round(&mut side, Flood::Unlimited)?]);
    println!("\n## Teams: lateness of {RATE} fires a second of {TEAMS} teams in ms. All of them have started\n");
    println!("| flood | its runs/s | p50 | p99 |\n|---|--:|--:|--:|");
    for (flood, rounds) in results.iter().chain([&unlimited]) {
        let of = |figure: fn(&Round) -> f64| median(rounds.iter().map(figure).collect());
        println!("| {} | {:.0} | {:.1} | {:.1} |", flood.name(), of(|it| it.flood_per_s), of(|it| it.others.p50), of(|it| it.others.p99));
    }
    let [(_, quiet), flooded @ ..] = &results;
    print_ratio_head();
    for (flood, rounds) in flooded {
        let pairs = rounds.iter().zip(quiet).map(|(flooded, quiet)| (flooded.others.p99, quiet.others.p99));
        print_ratio(&format!("p99 with {}, against a quiet cluster", flood.name()), pairs, "at most 1.5 with `runs_max`");
    }
    Ok(())
}

/// A fire that does not start is an error.
fn round(side: &mut impl Side, flood: Flood) -> Result<Round> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    let begin = now();
    let name = begin.0.to_string();
    let in_team =
        |(n, job): (usize, JobSpec)| JobSpec { name: format!("{}/{}", n % TEAMS, job.name).into(), overlap: Overlap::Allow, ..job };
    side.add(jobs(RATE, SECONDS, begin + AHEAD_MS, &name, &fifo).enumerate().map(in_team).collect())?;

    let tally = dir.path().join("tally");
    let command = format!("echo >>{}; {SHORT}", tally.display());
    let flooding = match flood {
        Flood::Quiet => return Ok(Round { others: Lateness::of(&fifo.read(RATE * SECONDS)?), flood_per_s: 0.0 }),
        Flood::Limited(runs_max) => start_flood(side, &name, &command, json!({"runs_max": runs_max}))?,
        Flood::Unlimited => start_flood(side, &name, &command, Value::Null)?,
        Flood::Bare(loops) => {
            run_loops(loops, &command, begin + AHEAD_MS + SECONDS as i64 * 1_000);
            Vec::new()
        }
    };
    let others = Lateness::of(&fifo.read(RATE * SECONDS)?);
    let flood_per_s = std::fs::metadata(tally)?.len() as f64 * 1000.0 / now().since(begin) as f64;
    ensure!(flood_per_s > 0.0, "the flood has run nothing");
    for job in flooding.iter().rev() {
        send(side, "DELETE", job, &Value::Null)?;
    }
    if !flooding.is_empty() {
        // The rows of the remaining shards must not burden the next round.
        sleep_until(now() + AHEAD_MS);
    }
    Ok(Round { others, flood_per_s })
}

fn run_loops(loops: u32, command: &str, until: UnixMs) {
    std::thread::scope(|scope| {
        for _ in 0..loops {
            scope.spawn(|| {
                while now() < until {
                    Command::new("/bin/sh").args(["-c", command]).status().expect("the shell starts");
                }
            });
        }
    });
}

/// Returns the paths of the jobs.
fn start_flood(side: &impl Side, folder: &str, command: &str, policy: Value) -> Result<Vec<String>> {
    send(side, "PUT", &format!("/folders/{folder}"), &json!({"policy": policy}))?;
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

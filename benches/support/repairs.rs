//! The plan for the repair of 1,000 failed flows: its time beside a list of the same occurrences, and the lateness of live runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{JobSpec, Overlap, UnixMs};
use serde_json::{Value, json};

use super::figures::median;
use super::starts::{Fifo, Lateness, jobs};
use super::versus::{Side, send};
use super::{Effort, directory, exe, now};

const OCCURRENCES: usize = 1_000;
const RATE: usize = 100;
const SECONDS: usize = 5;
/// From the creation of the live jobs to their first instants.
const AHEAD_MS: i64 = 4_000;

pub fn run<S: Side>(effort: Effort) -> Result<()> {
    let mut side = S::launch(exe())?;
    let root = failed_flows(&side)?;
    let plan_url = side.url(&format!("{root}/repairs"))?;
    let list_url = side.url(&format!("{root}/occurrences?limit={OCCURRENCES}"))?;

    let [mut lists, mut plans, mut quiet, mut beside] = [const { Vec::new() }; 4];
    for _ in 0..effort.pick(6, 1) {
        lists.push(time_ms(|| Ok(ureq::get(&list_url).call()?.body_mut().read_to_string()?))?);
        plans.push(time_ms(|| plan(&plan_url))?);
        quiet.push(lateness_p99(&mut side, None)?);
        beside.push(lateness_p99(&mut side, Some(&plan_url))?);
    }
    let rounds = plans.len();
    let [list, plan, quiet, beside] = [lists, plans, quiet, beside].map(median);
    println!("\n## Repairs: {OCCURRENCES} failed flows of two steps, in ms, medians of {rounds} rounds\n");
    println!("| | without | with plans | ratio |\n|---|--:|--:|--:|");
    println!("| their list, and their plan | {list:.0} | {plan:.0} | {:.2} |", plan / list);
    println!("| p99 lateness of {RATE} live runs a second | {quiet:.1} | {beside:.1} | {:.2} |", beside / quiet);
    Ok(())
}

/// Returns the path of their root.
fn failed_flows(side: &impl Side) -> Result<String> {
    let until = UnixMs(now().0 / HOUR_MS * HOUR_MS);
    let root = JobSpec { overlap: Overlap::Allow, ends_at: Some(until), ..JobSpec::new("extract", "@hourly", ":") };
    let root = format!("/jobs/{}", send(side, "POST", "/jobs", &json!(root))?["id"]);
    send(side, "POST", "/jobs", &json!({"name": "load", "after": ["extract"], "overlap": "allow", "command": "exit 1"}))?;
    let asked = json!({"from": until - OCCURRENCES as i64 * HOUR_MS, "until": until, "parallel_max": 16});
    let backfill = send(side, "POST", &format!("{root}/backfills"), &asked)?;
    let url = side.url(&format!("/backfills/{}", backfill["id"].as_str().unwrap_or_default()))?;
    while serde_json::from_str::<Value>(&ureq::get(&url).call()?.body_mut().read_to_string()?)?["ended_at"].is_null() {
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(root)
}

fn plan(url: &str) -> Result<()> {
    let asked = json!({"all": true, "since": "2020-01-01T00:00:00Z", "dry_run": true}).to_string();
    let answer = ureq::post(url).content_type("application/json").send(asked)?.body_mut().read_to_string()?;
    ensure!(answer.matches("\"planned\"").count() == OCCURRENCES, "the plan lacks occurrences");
    Ok(())
}

fn time_ms<T>(work: impl FnOnce() -> Result<T>) -> Result<f64> {
    let began = Instant::now();
    work()?;
    Ok(began.elapsed().as_secs_f64() * 1_000.0)
}

/// With a URL, one plan follows the other while the live runs start.
fn lateness_p99(side: &mut impl Side, plan_url: Option<&str>) -> Result<f64> {
    let dir = directory()?;
    let fifo = Fifo::new(dir.path())?;
    let begin = now();
    side.add(jobs(RATE, SECONDS, begin + AHEAD_MS, &begin.0.to_string(), &fifo).collect())?;
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let planning = scope.spawn(|| {
            let Some(url) = plan_url else { return Ok(()) };
            while !is_over.load(Ordering::Relaxed) {
                plan(url)?;
            }
            anyhow::Ok(())
        });
        let starts = fifo.read(RATE * SECONDS);
        is_over.store(true, Ordering::Relaxed);
        planning.join().expect("planning does not panic")?;
        Ok(Lateness::of(&starts?).p99)
    })
}

//! Compares this build with the program in `CHRONO_FLOW_BENCH_PROGRAM`, in runs a second and in lateness.
//!
//! The speed of a shared machine changes by a third within a minute. So both programs are up at once, and take turns of one second. Each
//! pair of turns gives a ratio.

use std::sync::LazyLock;

use anyhow::{Result, ensure};
use chrono_flow_model::{JobSpec, Overlap, UnixMs};
use serde_json::{Value, json};

use super::figures::{median, print_ratio, print_ratio_head};
use super::starts::{Fifo, Lateness, Start, command};
use super::{Effort, directory, exe, now, sleep_until};

pub const AIM_OF_COSTS: &str = "at most 1.05";

const TURN_MS: i64 = 1_000;
/// Equal to the look-ahead, so each program decides its next turn in its own one.
const PAIR_MS: i64 = 2 * TURN_MS;
/// The pairs of one round. The first one warms up, and the last one has no next turn to decide, so both don't count.
const PAIRS: usize = 17;
/// From the creation of the jobs to their first instants.
const AHEAD_MS: i64 = 5_000;

/// The runs of one turn, and the time between their instants.
struct Load {
    runs: usize,
    apart_ms: i64,
}

const BURST: Load = Load { runs: 400, apart_ms: 0 };
const STEADY: Load = Load { runs: 100, apart_ms: 10 };

/// A running server or cluster.
pub trait Side: Sized {
    fn launch(program: &str) -> Result<Self>;
    fn url(&self, path: &str) -> Result<String>;
    fn add(&mut self, jobs: Vec<JobSpec>) -> Result<()>;
}

/// Calls the API. An empty answer is null.
pub fn send(side: &impl Side, method: &str, path: &str, body: &Value) -> Result<Value> {
    let request = ureq::http::Request::builder().method(method).uri(side.url(path)?).header("content-type", "application/json");
    let answer = if body.is_null() { ureq::run(request.body(())?) } else { ureq::run(request.body(body.to_string())?) };
    let text = answer?.into_body().read_to_string()?;
    Ok(if text.is_empty() { Value::Null } else { serde_json::from_str(&text)? })
}

/// The request for a job. It has no defaults, because an older program refuses fields that it does not know.
pub fn body(job: &JobSpec) -> String {
    static DEFAULTS: LazyLock<Value> = LazyLock::new(|| json!(JobSpec::new("", "", "")));
    let mut fields = json!(job);
    fields.as_object_mut().into_iter().for_each(|fields| fields.retain(|name, value| DEFAULTS[name] != *value));
    fields.to_string()
}

pub fn other_program() -> Option<String> {
    let named = std::env::var("CHRONO_FLOW_BENCH_PROGRAM");
    named.inspect_err(|_| eprintln!("a section is left out, because CHRONO_FLOW_BENCH_PROGRAM names no other program")).ok()
}

pub fn run<S: Side>(effort: Effort) -> Result<()> {
    let Some(other) = other_program() else { return Ok(()) };
    let (mut bursts, mut steady) = (Vec::new(), Vec::new());
    // New processes in each round, because no two starts of a program are equally fast.
    for round in 0..effort.pick(6, 2) {
        let mut sides = [S::launch(exe())?, S::launch(&other)?];
        steady.extend(take_turns(&mut sides, round, &STEADY)?);
        bursts.extend(take_turns(&mut sides, round, &BURST)?);
    }
    let longest = bursts.iter().map(|[this, other]| this.max.max(other.max));
    ensure!(median(longest.collect()) < TURN_MS as f64, "this machine can't start {} commands in one turn", BURST.runs);
    println!("\n## Under load: both programs are up, and take turns of one second");
    print_ratio_head();
    row("runs a second", &bursts, |late| BURST.runs as f64 * 1000.0 / late.max, "at least 0.95");
    row("ms late at 100 runs a second, p50", &steady, |late| late.p50, AIM_OF_COSTS);
    row("ms late at 100 runs a second, p99", &steady, |late| late.p99, AIM_OF_COSTS);
    Ok(())
}

fn take_turns(sides: &mut [impl Side; 2], round: usize, load: &Load) -> Result<Vec<[Lateness; 2]>> {
    let (dirs, begin) = ([directory()?, directory()?], now() + AHEAD_MS);
    let fifos = [Fifo::new(dirs[0].path())?, Fifo::new(dirs[1].path())?];
    for (number, (side, fifo)) in sides.iter_mut().zip(&fifos).enumerate() {
        side.add(jobs(load, begin + ((round + number) % 2) as i64 * TURN_MS, fifo))?;
    }
    ensure!(now() < begin - PAIR_MS, "the jobs came too late into the ledger");
    // A thread that waits for the starts of one side would take processor time only from that side.
    sleep_until(begin + PAIRS as i64 * PAIR_MS);
    let [this, other] = fifos.map(|fifo| fifo.read(load.runs * PAIRS).map(|starts| by_turn(starts, load)));
    Ok(this?.into_iter().zip(other?).map(Into::into).take(PAIRS - 1).skip(1).collect())
}

fn jobs(load: &Load, from: UnixMs, fifo: &Fifo) -> Vec<JobSpec> {
    let job = |n: usize| {
        let mut job = JobSpec::new(&format!("{} {n}", from.0), &format!("@every {}s", PAIR_MS / 1000), &command(&fifo.path));
        job.starts_at = Some(from + n as i64 * load.apart_ms);
        job.ends_at = Some(from + (PAIRS as i64 * PAIR_MS - 1));
        job.overlap = Overlap::Allow;
        job
    };
    (0..load.runs).map(job).collect()
}

fn by_turn(mut starts: Vec<Start>, load: &Load) -> Vec<Lateness> {
    starts.sort_by_key(|start| start.instant);
    starts.chunks(load.runs).map(Lateness::of).collect()
}

fn row(name: &str, pairs: &[[Lateness; 2]], figure: fn(&Lateness) -> f64, aim: &str) {
    print_ratio(name, pairs.iter().map(|[this, other]| (figure(this), figure(other))), aim);
}

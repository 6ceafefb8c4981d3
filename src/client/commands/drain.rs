//! `chrono-flow worker drain`

use std::thread::sleep;
use std::time::Duration;

use crate::api::{Api, Ask};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, Waiting, listed};
use crate::{progress, times};
use chrono_flow_api::parameters::{LIMIT, STATE};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::summaries::{RunSummary, WorkerSummary};
use chrono_flow_model::text::alike::meant;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{ErrorCode, WorkerState};
use chrono_flow_platform::os::clock::wall_now;

/// The pause between checks of the worker.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// The runs of this worker are sought among this many running runs.
const SEARCHED_RUNS_MAX: u32 = 1_000;

pub fn start(api: &Api, screen: &Screen, typed: &str, no_wait: bool) -> Outcome {
    let names = matching(api, typed)?;
    // All are drained before the first wait, so that none takes the runs of another.
    for name in &names {
        api.call(&Ask::send("POST", format!("/workers/{}/drain", encode(name)), None).repeatable())?;
    }
    if no_wait {
        return say(screen, &names, "takes no new runs. Its running commands continue");
    }
    names.iter().try_for_each(|name| wait_until_idle(api, name))?;
    say(screen, &names, "has no runs left, and takes no new ones")
}

pub fn undo(api: &Api, screen: &Screen, typed: &str) -> Outcome {
    let names = matching(api, typed)?;
    for name in &names {
        api.delete(format!("/workers/{}/drain", encode(name)), ErrorCode::NoSuchWorker)?;
    }
    say(screen, &names, "takes new runs again")
}

/// The workers that a name or a pattern such as `web-*` means.
fn matching(api: &Api, typed: &str) -> Result<Vec<String>, Failure> {
    let Some(beginning) = typed.strip_suffix('*') else { return Ok(vec![typed.to_owned()]) };
    let workers: Vec<WorkerSummary> = api.get("/workers")?.read()?;
    let names = Vec::from_iter(workers.into_iter().map(|worker| worker.id.0).filter(|name| name.starts_with(beginning)));
    if names.is_empty() { Err(Failure::Failed(format!("no worker has a name that starts with `{beginning}`"))) } else { Ok(names) }
}

fn say(screen: &Screen, names: &[String], state: &str) -> Outcome {
    names.iter().filter(|_| !screen.is_json()).try_for_each(|name| screen.line(format_args!("worker {name} {state}"))).map(|()| 0)
}

/// Waits until a worker has no runs, and shows those that are left.
fn wait_until_idle(api: &Api, name: &str) -> Result<(), Failure> {
    let mut waiting = Waiting::default();
    loop {
        let workers: Vec<WorkerSummary> = api.get("/workers")?.read()?;
        let name = meant(name, workers.iter().map(|worker| worker.id.0.as_str()));
        let busy = workers.iter().find(|worker| worker.id.0 == name && worker.running + worker.staged > 0);
        let Some(WorkerSummary { running, staged, state, .. }) = busy else { return Ok(()) };
        // Its machine may be gone, so the wait could last forever.
        if *state == WorkerState::Unreachable || *state == WorkerState::Refused {
            return Err(Failure::Failed(format!(
                "worker {name} takes no new runs, but it is {state}, so its commands may still be running. If its machine is gone for \
                 good: chrono-flow worker forget {}",
                operand(name)
            )));
        }
        // The durations change all the time, so they would flood a log.
        let jobs = if progress::is_shown() { jobs_on(api, name).unwrap_or_default() } else { String::new() };
        waiting.say(format!("waiting: {running} running, {staged} to return{jobs}"));
        sleep(LOOK_AGAIN);
    }
}

/// The jobs that run on a worker, the oldest first, as the end of a sentence.
fn jobs_on(api: &Api, worker: &str) -> Option<String> {
    let ask = Ask::get(format!("/runs?{STATE}=running,unreachable&{LIMIT}={SEARCHED_RUNS_MAX}")).impatient();
    let mut runs: Vec<RunSummary> = api.call(&ask).ok()?.read().ok()?;
    runs.retain(|run| run.worker_id.as_ref().is_some_and(|id| id.0 == worker));
    runs.sort_by_key(|run| run.started_at);
    let now = wall_now();
    let jobs = listed(runs.iter().filter_map(|run| Some(format!("{} for {}", run.job_name, times::age(run.started_at?, now)))));
    (!jobs.is_empty()).then(|| format!(": {jobs}"))
}

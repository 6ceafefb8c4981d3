//! The wait of `chrono-flow worker drain`.

use std::thread::sleep;
use std::time::Duration;

use crate::api::{Api, Ask};
use crate::failure::Failure;
use crate::screen::{Waiting, listed};
use crate::{progress, times};
use chrono_flow_api::views::summaries::{RunSummary, WorkerSummary};
use chrono_flow_model::WorkerState;
use chrono_flow_model::text::alike::meant;
use chrono_flow_model::text::shell::operand;
use chrono_flow_platform::os::clock::wall_now;

/// The pause between checks of the worker.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// The runs of this worker are sought among this many running runs.
const SEARCHED_RUNS_MAX: u32 = 1_000;

/// Waits until a worker has no runs, and shows those that are left.
pub fn wait_until_idle(api: &Api, name: &str) -> Result<(), Failure> {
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
    let ask = Ask::get(format!("/runs?state=running,unreachable&limit={SEARCHED_RUNS_MAX}")).impatient();
    let mut runs: Vec<RunSummary> = api.call(&ask).ok()?.read().ok()?;
    runs.retain(|run| run.worker_id.as_ref().is_some_and(|id| id.0 == worker));
    runs.sort_by_key(|run| run.started_at);
    let now = wall_now();
    let jobs = listed(runs.iter().filter_map(|run| Some(format!("{} for {}", run.job_name, times::age(run.started_at?, now)))));
    (!jobs.is_empty()).then(|| format!(": {jobs}"))
}

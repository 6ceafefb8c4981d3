//! Says on a terminal what a followed run does, or what it waits for.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::api::{Api, ApiResponse, Ask};
use crate::failure::Failure;
use crate::progress::Watch;
use crate::screen::{or_empty, pairs};
use crate::times;
use chrono_flow_api::parameters::{REDONE, STATE};
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::summaries::{OccurrenceSummary, RunSummary, WorkerSummary};
use chrono_flow_model::worker::selects;
use chrono_flow_model::{RunId, RunState, WorkerState};
use chrono_flow_platform::os::clock::wall_now;

/// The longest wait for a change that usually follows at once, and the pause between two checks.
const BRIEF_WAIT: Duration = Duration::from_secs(1);
const BRIEF_PAUSE: Duration = Duration::from_millis(50);

/// The fields of a job that can hold a run back.
#[derive(Deserialize)]
struct Needs {
    worker_selector: BTreeMap<String, String>,
}

pub fn watch(api: &Api, id: &str) -> Option<Watch> {
    let (api, path) = (api.another(), format!("/runs/{id}"));
    Watch::start(move |_| describe(&api, &read(&api, &path)?))
}

/// Reads `path` again until the response has settled, but only briefly. Returns the last response.
pub fn briefly<T: DeserializeOwned>(
    api: &Api,
    path: &str,
    mut answer: ApiResponse,
    has_settled: fn(&T) -> bool,
) -> Result<ApiResponse, Failure> {
    let until = Instant::now() + BRIEF_WAIT;
    while !has_settled(&answer.read()?) && Instant::now() < until {
        std::thread::sleep(BRIEF_PAUSE);
        let Ok(newer) = api.get(path.to_owned()) else { break };
        answer = newer;
    }
    Ok(answer)
}

/// An error only makes the line less exact.
pub fn read<T: DeserializeOwned>(api: &Api, path: &str) -> Option<T> {
    api.call(&Ask::get(path).impatient()).ok()?.read().ok()
}

/// The occurrence of a run. None with an older server.
pub fn occurrence(api: &Api, run: RunId) -> Option<OccurrenceSummary> {
    read(api, &format!("/runs/{run}/occurrence?{REDONE}=true"))
}

fn describe(api: &Api, run: &RunSummary) -> Option<String> {
    let (worker, now) = (or_empty(run.worker_id.as_ref()), wall_now());
    let detail = match (&run.state, &run.error) {
        (Open::Known(RunState::Queued), _) => queued(api, run),
        (Open::Known(RunState::Running), _) if run.worker_id.is_none() => "waiting for its parts".to_owned(),
        (Open::Known(RunState::Staged | RunState::Running), Some(trouble)) => format!("on {worker}, {trouble}"),
        (Open::Known(RunState::Staged), _) if run.scheduled_at > now => {
            format!("{worker} starts it {}", times::distance(run.scheduled_at, now))
        }
        (Open::Known(RunState::Staged), _) => format!("{worker} starts it when it has a free slot"),
        (Open::Known(RunState::Running), _) => format!("on {worker} for {}", times::age(run.started_at?, now)),
        (Open::Known(RunState::Unreachable), _) => format!("{worker} does not respond. The command may still be running"),
        _ => return None,
    };
    Some(format!("{}: {detail}", run.state))
}

fn queued(api: &Api, run: &RunSummary) -> String {
    let retry = || run.retry_of.map(|_| "waiting for the delay before this retry".to_owned());
    no_worker(api, run)
        .or_else(|| run.error.clone())
        .or_else(retry)
        .or_else(|| earlier_run(api, run))
        .unwrap_or_else(|| format!("waiting for {}", run.waits_for.as_ref().map_or("a worker", |wait| &wait.text)))
}

fn no_worker(api: &Api, run: &RunSummary) -> Option<String> {
    let Needs { worker_selector } = read(api, &format!("/jobs/{}", run.job_id))?;
    let fitting = selected(api, &worker_selector)?;
    match fitting.first() {
        None if worker_selector.is_empty() => Some("no worker is connected".to_owned()),
        None => Some(format!("no worker has the labels {}", pairs(&worker_selector))),
        Some(_) if fitting.iter().any(|worker| worker.state == WorkerState::Ready) => None,
        Some(worker) => Some(format!("no worker takes it, because {} is {}", worker.id, worker.state)),
    }
}

/// A warning about a job whose selector matches no worker.
pub fn selects_nobody(api: &Api, job: &ApiResponse) -> Option<String> {
    let selector = Some(job.read::<Needs>().ok()?.worker_selector).filter(|selector| !selector.is_empty())?;
    selected(api, &selector)?.is_empty().then(|| format!("no worker has the labels {} now, so runs would wait", pairs(&selector)))
}

fn selected(api: &Api, selector: &BTreeMap<String, String>) -> Option<Vec<WorkerSummary>> {
    let fits = |worker: &WorkerSummary| selects(selector, &worker.id, &worker.labels);
    Some(read::<Vec<_>>(api, "/workers")?.into_iter().filter(fits).collect())
}

fn earlier_run(api: &Api, run: &RunSummary) -> Option<String> {
    let open: Vec<RunSummary> = read(api, &format!("/jobs/{}/runs?{STATE}=queued,staged,running,unreachable", run.job_id))?;
    let oldest = open.iter().rfind(|other| other.scheduled_at < run.scheduled_at)?;
    Some(format!("waiting for the end of the earlier run {}", oldest.id))
}

//! Finds a run by its id, by the beginning of its id, or by its job.

use uuid::Uuid;

use crate::client::api::Api;
use crate::client::commands::find_job::Found;
use crate::client::failure::Failure;
use crate::client::screen::{Screen, note, or_empty};
use crate::model::{RunState, Trigger, UnixMs};
use crate::views::summaries::RunSummary;

use super::describe::{ending, is_final};

/// How many of the latest runs are searched for the beginning of an id.
const RECENT_RUNS_MAX: u64 = 10_000;
/// How many runs of a job are read to find its latest two. The first few may not be due yet.
const NEWEST_RUNS: u32 = 100;
/// From this length on, a text can be the beginning of an id. If no run matches, it is a job.
const BEGINNING_CHARS_MIN: usize = 4;

/// Selects a run of a job.
#[derive(Clone, Copy, PartialEq)]
pub enum Which {
    Newest,
    /// The latest run. If that is a retry that waits, and so has no output: the attempt that failed.
    Printed,
    /// The run before the latest one.
    Previous,
}

/// Returns the id of a run. If it was found by its job, prints the id on standard error.
pub fn look_up(api: &Api, screen: &Screen, typed: &str, which: Which) -> Result<String, Failure> {
    if let Ok(id) = Uuid::parse_str(typed) {
        return match which {
            Which::Newest | Which::Printed => Ok(id.to_string()),
            Which::Previous => Err(Failure::Usage("--previous needs a job, not the id of a run".to_owned())),
        };
    }
    let may_begin_an_id = typed.len() <= 36 && typed.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') && !typed.is_empty();
    let is_run_first = may_begin_an_id && typed.len() >= BEGINNING_CHARS_MIN && which != Which::Previous;
    let unknown = match is_run_first.then(|| beginning_with(api, typed)) {
        Some(Ok(Some(id))) => return Ok(id),
        Some(Err(failure)) if !matches!(failure, Failure::Incomplete(_)) => return Err(failure),
        Some(Err(incomplete)) => incomplete,
        _ => Failure::Failed(format!("`{typed}` is neither a job nor the id of a recent run. `chrono-flow job list` shows all jobs")),
    };
    match Found::look_up(api, typed) {
        Ok(found) => of_job(api, screen, &found, which),
        Err(failure) if !failure.is("no_such_job") && !may_begin_an_id => Err(failure),
        Err(_) if may_begin_an_id && !is_run_first && which != Which::Previous => beginning_with(api, typed)?.ok_or(unknown),
        Err(Failure::Refused(problem)) if problem.nearest.is_some() && !may_begin_an_id => Err(Failure::Refused(problem)),
        Err(_) => Err(unknown),
    }
}

/// The latest run of a job that is due and was not skipped, or the one before.
fn of_job(api: &Api, screen: &Screen, found: &Found, which: Which) -> Result<String, Failure> {
    let states = RunState::launched().into_iter().map(RunState::name).collect::<Vec<_>>();
    // The server knows which run is the last. Above it, the list may have runs that a wrong clock dated ahead.
    let until = or_empty(found.job.last_run.as_ref().map(|last| format!("&until={}", last.scheduled_at + 1)));
    let runs: Vec<RunSummary> = api.get(format!("{}/runs?limit={NEWEST_RUNS}&state={}{until}", found.path(), states.join(",")))?.read()?;
    let (index, missing) = match which {
        Which::Newest | Which::Printed => (0, "has not run yet"),
        Which::Previous => (1, "has no earlier run"),
    };
    let now = UnixMs(jiff::Timestamp::now().as_millisecond());
    let run = runs.iter().filter(|run| !is_coming(run, now)).nth(index);
    let mut run = run.ok_or_else(|| Failure::Failed(format!("{} {missing}", found.shown())))?;
    let waits = which == Which::Printed && run.started_at.is_none() && !is_final(run);
    let mut retry = String::new();
    if let Some(failed) = runs.iter().find(|failed| waits && Some(failed.id) == run.retry_of) {
        (retry, run) = (format!(". Its retry {} waits", run.id), failed);
    }
    note(format_args!("run {} of {}, {}: {}{retry}", run.id, found.shown(), screen.when(run.scheduled_at), ending(run)));
    Ok(run.id.to_string())
}

/// Whether a run only waits for its time. The list has such runs, because the leader decides ahead.
fn is_coming(run: &RunSummary, now: UnixMs) -> bool {
    run.trigger == Trigger::Schedule && run.started_at.is_none() && run.scheduled_at > now
}

/// The only recent run whose id begins with this text.
fn beginning_with(api: &Api, typed: &str) -> Result<Option<String>, Failure> {
    let beginning = typed.to_lowercase();
    let mut found: Vec<String> = Vec::new();
    let is_from_ledger = api.pages("/runs", &[], RECENT_RUNS_MAX, |page| {
        found.extend(page.read::<Vec<RunSummary>>()?.iter().map(|run| run.id.to_string()).filter(|id| id.starts_with(&beginning)));
        Ok(())
    })?;
    match found.as_slice() {
        [id] => Ok(Some(id.clone())),
        [] if is_from_ledger => Err(Failure::Incomplete(format!(
            "the database is unreachable, and no recent run has an id that starts with `{typed}`. Try again later"
        ))),
        [] => Ok(None),
        several => {
            Err(Failure::Failed(format!("{} recent runs have an id that starts with `{typed}`. Type more characters", several.len())))
        }
    }
}

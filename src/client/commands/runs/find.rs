//! Finds a run by its id, by the beginning of its id, or by its job.

use std::cmp::Reverse;

use uuid::Uuid;

use crate::api::Api;
use crate::commands::find_job::Found;
use crate::failure::Failure;
use crate::screen::{Screen, note};
use chrono_flow_api::parameters::{LIMIT, STATE, UNTIL};
use chrono_flow_api::views::summaries::RunSummary;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{ErrorCode, JobId, RunState, Trigger, UnixMs};
use chrono_flow_platform::os::clock::wall_now;

use super::describe::{ending, is_final};
use super::member::{JobFlow, Member};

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
    /// Any run of the latest flow that the job belongs to.
    InFlow,
}

/// The meaning of the user's input.
pub enum Meant {
    Run(String),
    Job(Box<Found>),
}

/// Returns the id of a run. If it was found by its job, prints the id on standard error.
pub fn look_up(api: &Api, screen: &Screen, typed: &str, which: Which) -> Result<String, Failure> {
    match meant(api, typed, which)? {
        Meant::Run(id) => Ok(id),
        Meant::Job(found) if which == Which::InFlow => {
            newest_in_flow(api, &found)?.ok_or_else(|| Failure::Failed(format!("{} has no recent run in a flow", found.shown())))
        }
        Meant::Job(found) => of_job(api, screen, &found, which),
    }
}

pub fn meant(api: &Api, typed: &str, which: Which) -> Result<Meant, Failure> {
    if let Ok(id) = Uuid::parse_str(typed) {
        return match which {
            Which::Newest | Which::Printed | Which::InFlow => Ok(Meant::Run(id.to_string())),
            Which::Previous => Err(Failure::Usage("--previous needs a job, not the id of a run".to_owned())),
        };
    }
    let may_begin_an_id = typed.len() <= 36 && typed.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') && !typed.is_empty();
    let is_run_first = may_begin_an_id && typed.len() >= BEGINNING_CHARS_MIN && which != Which::Previous;
    let unknown = match is_run_first.then(|| beginning_with(api, typed, which)) {
        Some(Ok(Some(id))) => return Ok(Meant::Run(id)),
        Some(Err(failure)) if !matches!(failure, Failure::Incomplete(_)) => return Err(failure),
        Some(Err(incomplete)) => incomplete,
        _ => Failure::Failed(format!("`{typed}` is neither a job nor the id of a recent run. `chrono-flow job list` shows all jobs")),
    };
    match Found::look_up(api, typed) {
        Ok(found) => Ok(Meant::Job(Box::new(found))),
        Err(failure) if !failure.is(ErrorCode::NoSuchJob) && !may_begin_an_id => Err(failure),
        Err(_) if may_begin_an_id && !is_run_first && which != Which::Previous => {
            beginning_with(api, typed, which)?.map(Meant::Run).ok_or(unknown)
        }
        Err(Failure::Refused(problem)) if problem.nearest.is_some() && !may_begin_an_id => Err(Failure::Refused(problem)),
        Err(_) => Err(unknown),
    }
}

fn deleted_up_to(api: &Api, found: &Found) -> Option<String> {
    let answer = api.get(format!("{}/runs?{LIMIT}=1&{UNTIL}=1970-01-02T00:00:00Z", found.path())).ok()?;
    answer.header(chrono_flow_api::views::runs::DELETED_UP_TO_HEADER).map(str::to_owned)
}

/// The latest run of a job that is due and was not skipped, or the one before.
fn of_job(api: &Api, screen: &Screen, found: &Found, which: Which) -> Result<String, Failure> {
    let runs = newest_runs(api, found)?;
    let (index, missing) = match which {
        Which::Newest | Which::Printed | Which::InFlow => (0, "has not run yet"),
        Which::Previous => (1, "has no earlier run"),
    };
    let now = wall_now();
    let run = runs.iter().filter(|run| !is_coming(run, now)).nth(index);
    let mut run = run.ok_or_else(|| match deleted_up_to(api, found) {
        Some(at) => Failure::Failed(format!("{} has no such run in the history. Runs up to {at} were deleted as old", found.shown())),
        None => Failure::Failed(format!("{} {missing}", found.shown())),
    })?;
    let waits = which == Which::Printed && run.started_at.is_none() && !is_final(run);
    let mut retry = String::new();
    if let Some(failed) = runs.iter().find(|failed| waits && Some(failed.id) == run.retry_of) {
        (retry, run) = (format!(". Its retry {} waits", run.id), failed);
    }
    note(format_args!("run {} of {}, {}: {}{retry}", run.id, found.shown(), screen.when(run.scheduled_at), ending(run)));
    Ok(run.id.to_string())
}

/// A run of the newest flow. That flow may not have reached the job yet, so the runs of its root count too.
pub fn newest_in_flow(api: &Api, found: &Found) -> Result<Option<String>, Failure> {
    let JobFlow { steps } = api.get(format!("{}/flow", found.path()))?.read()?;
    let root: Option<JobId> = steps.first().and_then(|root| root.job_id).filter(|root| *root != found.job.id);
    let mut runs: Vec<Member> = Vec::new();
    let mut is_from_ledger = false;
    for job in root.into_iter().chain([found.job.id]) {
        // A manual run of a root that fans out is a flow without the later steps.
        let counts = |member: &Member| member.flow.as_ref().is_some_and(|flow| flow.steps > 1 || job == found.job.id);
        is_from_ledger |= api.pages_while(&format!("/jobs/{job}/runs"), &[(STATE.name, launched())], NEWEST_RUNS.into(), |page| {
            runs.extend(page.read::<Vec<_>>()?.into_iter().filter(counts));
            Ok(false)
        })?;
    }
    if is_from_ledger {
        note("warning: the database is unreachable, so the newest flow of this job may be missing");
    }
    runs.retain(|member| !is_coming(&member.run, wall_now()));
    Ok(runs.iter().min_by_key(|member| Reverse(member.run.scheduled_at)).map(|member| member.run.id.to_string()))
}

fn launched() -> String {
    RunState::launched().into_iter().map(RunState::name).collect::<Vec<_>>().join(",")
}

/// The latest runs of a job that were not skipped, newest first, without the parts of fan-outs.
fn newest_runs(api: &Api, found: &Found) -> Result<Vec<RunSummary>, Failure> {
    // The server knows which run is the last. Above it, the list may have runs that a wrong clock dated ahead.
    let until = found.job.last_run.as_ref().map(|last| (UNTIL.name, (last.scheduled_at + 1).to_string()));
    let (path, query) = (format!("{}/runs", found.path()), [(STATE.name, launched())].into_iter().chain(until).collect::<Vec<_>>());
    let mut runs: Vec<Member> = Vec::new();
    // All parts have the due time of their fan-out, and can fill many pages.
    for count in [NEWEST_RUNS.into(), 0] {
        runs.clear();
        let mut has_parts = false;
        api.pages_while(&path, &query, count, |page| {
            let page: Vec<Member> = page.read()?;
            let oldest = page.last().map(|member| member.run.scheduled_at);
            has_parts |= page.iter().any(Member::is_part);
            runs.extend(page.into_iter().filter(|member| !member.is_part()));
            Ok(runs.get(1).is_none_or(|second| Some(second.run.scheduled_at) == oldest))
        })?;
        if !has_parts {
            break;
        }
    }
    // The ids of the runs of a step are in no order.
    runs.sort_by_key(|member| Reverse((member.run.scheduled_at, member.flow.as_ref().map(|flow| (flow.resumes, member.attempt)))));
    Ok(runs.into_iter().map(|member| member.run).collect())
}

/// Whether a run only waits for its time. The list has such runs, because the leader decides ahead.
fn is_coming(run: &RunSummary, now: UnixMs) -> bool {
    run.trigger == Trigger::Schedule && run.started_at.is_none() && run.scheduled_at > now
}

/// The only recent run whose id begins with this text.
fn beginning_with(api: &Api, typed: &str, which: Which) -> Result<Option<String>, Failure> {
    let beginning = typed.to_lowercase();
    let mut found: Vec<Member> = Vec::new();
    let is_from_ledger = api.pages("/runs", &[], RECENT_RUNS_MAX, |page| {
        found.extend(page.read::<Vec<Member>>()?.into_iter().filter(|member| member.run.id.to_string().starts_with(&beginning)));
        Ok(())
    })?;
    if which == Which::InFlow {
        // The ids in a flow have the same beginning, and any of them will do.
        found.dedup_by_key(|member| member.flow.as_ref().map_or(member.run.id, |flow| flow.id));
    }
    match found.as_slice() {
        [only] => Ok(Some(only.run.id.to_string())),
        [] if is_from_ledger => Err(Failure::Incomplete(format!(
            "the database is unreachable, and no recent run has an id that starts with `{typed}`. Try again later"
        ))),
        [] => Ok(None),
        several => {
            let runs = some_of(several.iter().map(|Member { run, .. }| format!("{} ({})", run.id, run.job_name)));
            Err(Failure::Failed(format!(
                "{} recent runs have an id that starts with `{typed}`. Type more characters: {runs}",
                several.len()
            )))
        }
    }
}

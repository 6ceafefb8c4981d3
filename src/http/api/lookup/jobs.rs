//! Finds a job, its revisions and its last run.

use std::collections::HashMap;

use crate::context::Context;
use crate::message::problem::Problem;
use chrono_flow_engine::api::EngineError;
use chrono_flow_model::{Job, JobId, JobRecord, Run, UnixMs};
use chrono_flow_store::{RunCursor, StoreError};

use super::history;

/// Returns a job, and whether it is surely up to date.
pub async fn load(context: &Context, id: JobId) -> Result<(Job, bool), Problem> {
    let is_current = context.engine.catch_up().await;
    context.engine.job(id).map(|job| (job, is_current)).ok_or_else(|| absent(is_current))
}

/// Without a leader, it is not certain that the job does not exist.
pub fn absent(is_current: bool) -> Problem {
    if is_current {
        Problem::no_such_job()
    } else {
        EngineError::NoLeader("this controller can't tell whether the job exists".into()).into()
    }
}

/// The revisions of a job, newest first, from the ledger and the database.
pub async fn revisions(context: &Context, id: JobId, limit: u32) -> Result<Vec<JobRecord>, Problem> {
    // Reads the ledger first. A revision that is recorded in between is then in the database.
    let mut records = context.engine.unrecorded_changes(id);
    let oldest = records.last().map(|record| record.revision);
    records.extend(context.store.revisions(id, oldest, limit).await?);
    records.truncate(limit as usize);
    Ok(records)
}

pub struct LastRuns {
    pub newest: HashMap<JobId, Run>,
    /// The database was down, so older runs are missing.
    pub is_from_ledger: bool,
}

/// The latest launch of each job, from the ledger or from the database.
pub async fn last_runs(context: &Context, jobs: &[Job]) -> Result<LastRuns, Problem> {
    let mut found = LastRuns { newest: HashMap::new(), is_from_ledger: false };
    if jobs.is_empty() {
        return Ok(found);
    }
    let ids: Vec<JobId> = jobs.iter().map(|job| job.id).collect();
    // Reads the ledger first. A run that is recorded in between is then in the database.
    let live = context.engine.live_last_runs(&ids).await;
    let horizon = history::horizon(&context.engine, context.now_to_show()).unwrap_or(UnixMs::MAX);
    match recorded_last_runs(context, &ids, horizon).await {
        Ok(runs) => found.newest.extend(runs.into_iter().map(|run| (run.job_id, run))),
        Err(StoreError::Unavailable(_)) => found.is_from_ledger = true,
        Err(error) => return Err(error.into()),
    }
    let place = |run: &Run| (run.scheduled_at < horizon || !run.state.is_final(), RunCursor::of(run));
    for run in live {
        if found.newest.get(&run.job_id).is_none_or(|known| place(known) <= place(&run)) {
            found.newest.insert(run.job_id, run);
        }
    }
    Ok(found)
}

/// The latest launch of each job in the database. A run that a wrong clock dated ahead counts only if the job has no other, because it
/// would hide all runs until that date. Of two runs of a job, the later one in the list counts.
async fn recorded_last_runs(context: &Context, jobs: &[JobId], horizon: UnixMs) -> Result<Vec<Run>, StoreError> {
    let mut runs = context.store.last_runs(jobs).await?;
    let ahead: Vec<JobId> = runs.iter().filter(|run| run.scheduled_at >= horizon).map(|run| run.job_id).collect();
    if !ahead.is_empty() {
        runs.extend(context.store.last_runs_before(&ahead, horizon).await?);
    }
    Ok(runs)
}

//! Finds a job, its revisions and its last run.

use std::collections::HashMap;

use crate::context::Context;
use crate::message::problem::Problem;
use chrono_flow_interface::EngineError;
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::{Job, JobId, JobRecord, JobSpec, Revision, Run, UnixMs};
use chrono_flow_store::{RunCursor, StoreError};

use super::history;

/// A page is read in pieces of this many revisions, because each may have 1 MiB.
const REVISIONS_AT_ONCE: u32 = 16;

/// Returns a job, and whether it is surely up to date.
pub async fn load(context: &Context, id: JobId) -> Result<(Job, bool), Problem> {
    let is_current = context.engine.for_cluster().catch_up().await;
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

/// The newest revisions of a job, as many as fit on a page.
pub async fn revisions(context: &Context, id: JobId, limit: u32) -> Result<Vec<JobRecord>, Problem> {
    Ok(page_of_revisions(context, id, None, limit as usize).await?.0)
}

/// A job as it was in one revision.
pub async fn version(context: &Context, id: JobId, revision: Revision) -> Result<Option<JobSpec>, Problem> {
    let is_wanted = |record: &JobRecord| record.revision == revision;
    // Reads the ledger first. A revision that is recorded in between is then in the database.
    let record = match context.engine.unrecorded_changes(id).into_iter().find(is_wanted) {
        Some(record) => Some(record),
        None => context.store.revisions(id, Some(revision.saturating_add(1)), 1).await?.into_iter().find(is_wanted),
    };
    Ok(record.as_ref().and_then(JobRecord::read_spec))
}

/// A page of revisions, newest first, from the ledger and the database. Also returns the first one of the next page.
pub async fn page_of_revisions(
    context: &Context,
    id: JobId,
    mut before: Option<Revision>,
    limit: usize,
) -> Result<(Vec<JobRecord>, Option<JobRecord>), Problem> {
    // Reads the ledger first. A revision that is recorded in between is then in the database.
    let mut found = context.engine.unrecorded_changes(id);
    found.retain(|record| before.is_none_or(|before| record.revision < before));
    let mut records = Vec::new();
    let mut bytes = 0;
    loop {
        for record in found {
            if records.len() >= limit || bytes >= PAGE_BYTES_MAX {
                return Ok((records, Some(record)));
            }
            bytes += record.spec.as_ref().map_or(0, |spec| spec.as_str().len());
            before = Some(record.revision);
            records.push(record);
        }
        found = context.store.revisions(id, before, REVISIONS_AT_ONCE).await?;
        if found.is_empty() {
            return Ok((records, None));
        }
    }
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

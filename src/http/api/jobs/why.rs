//! `GET /jobs/{id}/explain`: fetches the facts from which `crate::why` explains why a job ran, or did not run.

use std::sync::Arc;

use hyper::StatusCode;

use crate::http::api::lookup::{self, history};
use crate::http::context::Context;
use crate::http::message::problem::Problem;
use crate::http::message::query::not_allowed;
use crate::http::message::reply::{self, Answer};
use crate::http::message::request::Request;
use crate::model::runs::ending;
use crate::model::{AuditRecord, JobId, JobRecord, Run, RunState, UnixMs};
use crate::store::{RunFilter, StoreError};
use crate::views::runs::Explanation;
use crate::why::{self, Facts, MINUTE_MS, Present};

/// How many runs around an instant are read.
const RUNS_MAX: u32 = 1_000;
const REVISIONS_MAX: u32 = 1_000;
/// How far back to search for the run that blocked this one.
const LONG_RUN_MS: i64 = 7 * 86_400_000;

/// `GET /jobs/{id}/explain?at=`
pub async fn explain(context: Arc<Context>, request: Request) -> Answer {
    let id = request.job_id()?;
    let at =
        request.query.instant("at", &context.present())?.ok_or_else(|| not_allowed("at", "", "a time, such as 2026-01-31T12:00:00Z"))?;
    let is_current = context.engine.catch_up().await;
    let explanation = of(&context, id, at).await?.ok_or_else(|| lookup::absent(is_current))?;
    let mut response = reply::json(StatusCode::OK, &explanation)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// Reads only the facts that matter for this instant. None if the job has never existed.
pub async fn of(context: &Context, id: JobId, at: UnixMs) -> Result<Option<Explanation>, Problem> {
    let records = lookup::revisions(context, id, REVISIONS_MAX).await?;
    let Some(newest) = records.first() else { return Ok(None) };
    let paused_by = newest.read_spec().and_then(|spec| context.engine.paused_by(&spec.name));
    let records = back_to(context, records, at).await?;
    let mut facts = Facts::new(records, at, context.now_to_show(), paused_by);
    facts.hold = context.engine.hold();
    let exact = RunFilter { job: Some(id), since: Some(facts.at), until: Some(facts.at + 1), states: Vec::new() };
    let before = RunFilter { job: Some(id), since: Some(at - LONG_RUN_MS), until: Some(facts.at), states: RunState::launched() };
    for filter in [exact, before] {
        facts.runs.extend(history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?.runs);
    }
    if facts.run().is_none() {
        facts.runs.extend(first_skips(context, id, facts.at).await?);
    }
    let fires_again = context.engine.job(id).is_some_and(|job| job.effective_from < facts.at);
    let is_forgiven = context.engine.forgiven_after().is_some_and(|after| after < facts.at);
    if let Some(horizon) = history::horizon(&context.engine, facts.now).filter(|_| fires_again && is_forgiven) {
        facts.drop_forgiven(horizon);
    }
    if facts.run().is_some_and(ending::is_of_outage) {
        let states = vec![RunState::Succeeded, RunState::Failed, RunState::TimedOut];
        let before = RunFilter { job: None, since: Some(at - LONG_RUN_MS), until: Some(facts.at), states };
        let newest = history::page(&context.store, &context.engine, &before, None, 1).await?.runs.pop();
        facts.last_start = newest.and_then(|run| run.started_at);
    }
    let folders = facts.folders_to_read();
    if !folders.is_empty() {
        facts.folder_changes = folder_changes(context, &folders, facts.at).await?;
    }
    if let (Some(job), Ok(now)) = (context.engine.job(id), context.engine.now()) {
        facts.present = Some(Present { job, now, workers: context.engine.workers() });
    }
    Ok(Some(why::explain(&facts)))
}

/// Returns no records while the database is down, because the newest ones alone could name the wrong author.
async fn folder_changes(context: &Context, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>, Problem> {
    match context.store.audit_of_folders(folders, at).await {
        Err(StoreError::Unavailable(_)) => Ok(Vec::new()),
        records => Ok(records?),
    }
}

/// Reads older revisions until one was in force at `at`. Drops those that are too new to matter.
async fn back_to(context: &Context, mut records: Vec<JobRecord>, at: UnixMs) -> Result<Vec<JobRecord>, Problem> {
    while let Some(oldest) = records.last().filter(|oldest| oldest.effective_from >= at) {
        let older = context.store.revisions(oldest.id, Some(oldest.revision), REVISIONS_MAX).await?;
        if older.is_empty() {
            break;
        }
        records.retain(|record| record.effective_from < at + MINUTE_MS);
        records.extend(older);
    }
    Ok(records)
}

/// The first skipped rows from `at` on. A row for several runs has the instant of the last one, so the row for `at` may be much later.
/// The history lists the newest rows first, so this halves the time span until its rows fit on one page.
async fn first_skips(context: &Context, job: JobId, at: UnixMs) -> Result<Vec<Run>, Problem> {
    let mut filter = RunFilter { job: Some(job), since: Some(at), until: None, states: vec![RunState::Skipped] };
    let (mut found, mut empty_until) = (Vec::new(), at);
    loop {
        let page = history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?;
        match filter.until {
            Some(until) if page.runs.is_empty() => empty_until = until,
            _ if page.next.is_none() => return Ok(page.runs),
            _ => found = page.runs,
        }
        let unknown_ms = found.last().map_or(0, |oldest| oldest.scheduled_at.since(empty_until));
        if unknown_ms <= 0 {
            return Ok(found);
        }
        filter.until = Some(empty_until + (unknown_ms + 1) / 2);
    }
}

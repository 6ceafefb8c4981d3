//! `/occurrences`, those of a job or a run, and their repairs.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::LINK;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::grid::WithSteps;
use chrono_flow_api::parameters::{CURSOR, REDONE, RESULT, SINCE, STEPS, UNTIL};
use chrono_flow_api::views::runs::{MarkDone, RepeatRun};
use chrono_flow_interface::{KeyFilter, OccurrenceCursor, OccurrenceQuery};
use chrono_flow_model::{ErrorCode, JobId, Misfit, Occurrence, OccurrenceResult, RepairRequest, Repaired};

use super::flows::step_named;
use super::lookup;
use super::lookup::history::{self, Cursor};
use super::older_repairs::{self, Notes};
use super::runs::selection::{choices, key};

/// `GET /occurrences`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    answer_page(&context, &request.query, None, "/occurrences").await
}

/// `GET /jobs/{id}/occurrences`: also works for deleted jobs.
pub async fn list_of_job(context: Arc<Context>, request: Request) -> Answer {
    let id = request.job_id()?;
    answer_page(&context, &request.query, Some(id), &format!("/jobs/{id}/occurrences")).await
}

/// `GET /runs/{run}/occurrence`
pub async fn of_run(context: Arc<Context>, request: Request) -> Answer {
    let run = history::run(&context.store, &context.engine, request.run_id()?).await?.ok_or_else(Problem::no_such_run)?;
    let own =
        context.engine.for_occurrences().occurrences_with(run.id).await?.into_iter().find(|occurrence| occurrence.job_id == run.job_id);
    let absent = || Problem::new(ErrorCode::NoOccurrence, "the flow that counts for this time has no run of this job");
    let (own, is_asked) = (own.ok_or_else(absent)?, request.query.boolean(REDONE)? == Some(true));
    reply::json(StatusCode::OK, &Occurrence { redone_by: own.redone_by.filter(|_| is_asked), ..own })
}

/// `POST /runs/{run}/repeat`
pub async fn repeat(context: Arc<Context>, mut request: Request) -> Answer {
    let run = request.run_id()?;
    let requester = context.caller.requester(request.key()?);
    let RepeatRun { from, only, rest, guards } = json::read(request.object_or_none().await?, &context.present())?;
    let repair = match (from, only) {
        (None, None) if rest => RepairRequest::RepeatRest,
        _ if rest => return Err(Misfit::value("rest", "`from` or `only` too", "one of `from`, `only` and `rest`").into()),
        (None, None) => RepairRequest::Repeat,
        (Some(name), None) => RepairRequest::RepeatFrom(vec![step_named(&context, &name, "from").await?]),
        (None, Some(name)) => RepairRequest::RepeatOnly(vec![step_named(&context, &name, "only").await?]),
        (Some(_), Some(_)) => return Err(Misfit::value("only", "`from` too", "one of `from` and `only`").into()),
    };
    let Notes { doubts, warnings } = older_repairs::of_repeat(&context, run, &repair).await;
    let repair = match guards {
        Some(guards) => RepairRequest::Guarded(Box::new(repair), guards),
        None => repair,
    };
    let repaired = context.engine.for_occurrences().repair(run, repair, requester).await?;
    reply::json(StatusCode::ACCEPTED, &Repaired { doubts, warnings, ..repaired })
}

/// `POST /runs/{run}/mark-done`
pub async fn mark_done(context: Arc<Context>, mut request: Request) -> Answer {
    let run = request.run_id()?;
    let requester = context.caller.requester(request.key()?);
    let MarkDone { reason, values, all_steps } = json::read(request.object_or_none().await?, &context.present())?;
    let mark = RepairRequest::mark(all_steps, reason, values);
    let Notes { doubts, warnings } = older_repairs::of_mark(&context, run).await;
    let repaired = context.engine.for_occurrences().repair(run, mark, requester).await?;
    reply::json(StatusCode::ACCEPTED, &Repaired { doubts, warnings, ..repaired })
}

/// `POST /jobs/{id}/repeat-timers`
pub async fn repeat_timers(context: Arc<Context>, mut request: Request) -> Answer {
    let job = request.job_id()?;
    let asked = json::read(request.object_or_none().await?, &context.present())?;
    reply::json(StatusCode::ACCEPTED, &context.engine.for_occurrences().repeat_timers(job, asked, context.caller.requester(None)).await?)
}

/// `POST /jobs/{id}/dismiss-timers`
pub async fn dismiss_timers(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_occurrences().dismiss_timers(request.job_id()?, context.caller.requester(request.key()?)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

async fn answer_page(context: &Context, query: &Query, job: Option<JobId>, path: &str) -> Answer {
    let now = context.present();
    let asked = OccurrenceQuery {
        job,
        folder: lookup::folder(context, query).await?,
        within: None,
        key: key(query)?.map_or(KeyFilter::All, KeyFilter::Only),
        results: choices(query, RESULT, &OccurrenceResult::ALL, OccurrenceResult::name)?,
        since: query.instant(SINCE, &now)?,
        until: query.instant(UNTIL, &now)?,
        after: query.one(CURSOR)?.map(read_cursor).transpose()?,
        limit: query.limit()? as usize,
    };
    let is_current = context.engine.for_cluster().catch_up().await;
    let page = context.engine.for_occurrences().occurrences(asked).await?;
    if job.is_some_and(|job| page.occurrences.is_empty() && !context.engine.job_existed(job)) {
        return Err(lookup::absent(is_current));
    }
    let mut response = match query.boolean(STEPS)? {
        Some(true) => reply::json(StatusCode::OK, &Vec::from_iter(page.occurrences.into_iter().map(WithSteps::from)))?,
        _ => reply::json(StatusCode::OK, &page.occurrences)?,
    };
    if let Some(OccurrenceCursor { run, shown }) = page.next {
        let next = query.with_cursor(&format!("o{shown}.{}", Cursor::After(run)));
        reply::set(&mut response, LINK, &format!("<{path}?{next}>; rel=\"next\""));
    }
    reply::mark(&mut response, is_current, page.is_from_ledger);
    Ok(response)
}

fn read_cursor(text: &str) -> Result<OccurrenceCursor, Problem> {
    let read = || {
        let (shown, run) = text.strip_prefix('o')?.split_once('.')?;
        let Cursor::After(run) = history::read_cursor(run).ok()? else { return None };
        Some(OccurrenceCursor { run, shown: shown.parse().ok()? })
    };
    read().ok_or_else(|| not_allowed(CURSOR, text, "a cursor from the `Link` header of this list"))
}

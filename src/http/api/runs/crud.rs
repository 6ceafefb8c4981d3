//! `/runs`, and the runs of one job.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{HeaderName, HeaderValue, LINK, LOCATION};

use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::CURSOR;
use chrono_flow_api::views::runs::{CancelRun, RunNow, SEARCHED_TO_HEADER, StartRun};
use chrono_flow_model::{Job, JobId, form, level};

use super::selection;

/// Says that an earlier request with this Idempotency-Key created the run.
const REPLAYED: HeaderName = HeaderName::from_static("idempotency-replayed");

/// Refuses parameters that none of these jobs declares.
fn check_declared(given: &BTreeMap<String, String>, jobs: &[Job]) -> Result<(), Problem> {
    let known: Vec<&str> = jobs.iter().flat_map(|job| job.spec.parameters.keys()).map(String::as_str).collect();
    match given.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(form::unknown("parameters", name, &known).into()),
        None => Ok(()),
    }
}

/// `POST /jobs/{id}/run`
pub async fn run_now(context: Arc<Context>, mut request: Request) -> Answer {
    let (id, requester) = (request.job_id()?, context.caller.requester(request.key()?));
    let StartRun { run: RunNow { parameters }, flow } = json::read(request.object_or_none().await?, &context.present())?;
    if !parameters.is_empty() {
        let (job, _) = lookup::load(&context, id).await?;
        // An older leader would hand the root the parameters that it does not declare.
        let mut jobs = if flow && context.engine.for_cluster().cluster().level >= level::OCCURRENCES {
            context.engine.for_flows().later_steps(id)
        } else {
            Vec::new()
        };
        jobs.push(job);
        check_declared(&parameters, &jobs)?;
    }
    let triggered = match flow {
        true => context.engine.for_flows().trigger_flow(id, parameters, requester).await?,
        false => context.engine.trigger(id, parameters, requester).await?,
    };
    let mut response = reply::json(StatusCode::ACCEPTED, &triggered.run)?;
    reply::set(&mut response, LOCATION, &format!("/runs/{}", triggered.run.id));
    if !triggered.is_new {
        response.headers_mut().insert(REPLAYED, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// `GET /runs`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    answer_page(&context, &request.query, None, "/runs").await
}

/// `GET /jobs/{id}/runs`: also works for deleted jobs.
pub async fn list_of_job(context: Arc<Context>, request: Request) -> Answer {
    let id = request.job_id()?;
    answer_page(&context, &request.query, Some(id), &format!("/jobs/{id}/runs")).await
}

/// `GET /runs/{id}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let run = history::run(&context.store, &context.engine, request.run_id()?).await?;
    reply::json(StatusCode::OK, &run.ok_or_else(Problem::no_such_run)?)
}

/// `POST /runs/{id}/cancel`: does not change a run that has ended.
pub async fn cancel(context: Arc<Context>, mut request: Request) -> Answer {
    let id = request.run_id()?;
    let CancelRun { flow } = json::read(request.object_or_none().await?, &context.present())?;
    let requester = context.caller.requester(request.key()?);
    let run =
        if flow { context.engine.for_flows().cancel_flow(id, requester).await? } else { context.engine.cancel(id, requester).await? };
    reply::json(StatusCode::ACCEPTED, &run)
}

async fn answer_page(context: &Context, query: &Query, job: Option<JobId>, path: &str) -> Answer {
    let selection = selection::read(context, query, job, &context.present()).await?;
    let cursor = query.one(CURSOR)?.map(history::read_cursor).transpose()?;
    let is_current = context.engine.for_cluster().catch_up().await;
    let (page, next) = history::page_at(&context.store, &context.engine, &selection, cursor, query.limit()?).await?;
    // If the history is empty, checks whether the job exists or has existed.
    if job.is_some_and(|job| page.runs.is_empty() && !context.engine.job_existed(job)) {
        return Err(lookup::absent(is_current));
    }
    let mut response = reply::json(StatusCode::OK, &page.runs)?;
    if let Some(next) = next {
        let next = query.with_cursor(&next.to_string());
        reply::set(&mut response, LINK, &format!("<{path}?{next}>; rel=\"next\""));
    }
    if let Some(job) = job.filter(|_| page.runs.is_empty())
        && let Some(at) = context.store.deleted_up_to(job).await
    {
        reply::set(&mut response, HeaderName::from_static(chrono_flow_api::views::runs::DELETED_UP_TO_HEADER), &at.to_string());
    }
    if let Some(at) = page.searched_to {
        reply::set(&mut response, HeaderName::from_static(SEARCHED_TO_HEADER), &at.to_string());
    }
    // Clients of release 2 don't know pages that stop early, but they warn that runs are missing if they see this mark.
    let is_cut_by_rights = page.searched_to.is_some() && selection.is_indexed();
    reply::mark(&mut response, is_current, page.is_from_ledger || is_cut_by_rights);
    Ok(response)
}

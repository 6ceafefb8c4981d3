//! `POST /jobs/batch`: creates several jobs, with ids in their order. `POST /jobs/check` only finds their warnings.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Map, Value};

use crate::api::jobs::pauses;
use crate::api::lookup;
use crate::auth::guard::AllowedChange;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::message::{job_json, json};
use chrono_flow_api::views::jobs::batch::{BatchResult, BatchResults, BatchWarnings, NewJobs};
use chrono_flow_interface::{EngineError, JobChange};
use chrono_flow_model::{JobId, Warning};

pub async fn create(context: Arc<Context>, mut request: Request) -> Answer {
    let jobs = read_jobs(&context, &mut request).await?;
    let may_warn = jobs.iter().any(|job| ["env", "http", "container", "parameters"].iter().any(|field| job.contains_key(*field)))
        || context.engine.for_workers().workers().iter().any(|worker| worker.only_containers);
    let warnings = |id| {
        let job = may_warn.then(|| context.engine.job(id)).into_iter().flatten();
        job.flat_map(|job| {
            [lookup::warnings::of_workers(&context, &job.spec), context.engine.for_job_changes().warnings_after(None, job.id)].concat()
        })
    };
    let result = |created: Result<JobId, Problem>| match created {
        Ok(id) => BatchResult { id: Some(id), error: None, warnings: warnings(id).collect() },
        Err(problem) => BatchResult { id: None, error: Some(problem.view()), warnings: Default::default() },
    };
    let results = create_all(&context, jobs, request.key()?).await?.into_iter().map(result).collect();
    reply::json(StatusCode::OK, &BatchResults { results })
}

pub async fn check(context: Arc<Context>, mut request: Request) -> Answer {
    let jobs = read_jobs(&context, &mut request).await?;
    context.engine.for_cluster().catch_up().await;
    let mut changes = Vec::new();
    let mut parsed = Vec::new();
    for job in jobs {
        let current = job.get("name").and_then(Value::as_str).and_then(|name| context.engine.job_named(name));
        let spec = job_json::parse(&job, current.as_ref(), context.reading());
        parsed.push(spec.map(|spec| changes.push(JobChange::PutByName { expected: None, spec })));
    }
    let mut allowed = context.engine.for_job_changes().allow_all(changes).await.into_iter();
    let mut answer = BatchWarnings { results: Vec::new(), errors: Vec::new() };
    for parsed in parsed {
        let job = parsed.and_then(|()| Ok(allowed.next().unwrap_or(Err(EngineError::NoSuchJob))?));
        answer.errors.push(job.as_ref().err().map(Problem::view));
        answer.results.push(match job {
            Ok(allowed) => foreseen_warnings(&context, &allowed).await.into_iter().collect(),
            Err(_) => Default::default(),
        });
    }
    reply::json(StatusCode::OK, &answer)
}

async fn foreseen_warnings(context: &Context, allowed: &AllowedChange) -> Vec<Warning> {
    let mut warnings = allowed.spec().map_or(Vec::new(), |spec| lookup::warnings::of_workers(context, spec));
    warnings.extend(lookup::warnings::of_replacing(context, allowed));
    if allowed.spec().is_some_and(|spec| !spec.is_enabled) {
        warnings.extend(pauses::of_replacing(context, allowed).await);
    }
    warnings
}

async fn read_jobs(context: &Context, request: &mut Request) -> Result<Vec<Map<String, Value>>, Problem> {
    let mut body = request.object().await?;
    // Each job has its own error, so the rest of the body is checked without their fields.
    let items = body.get_mut("jobs").and_then(Value::as_array_mut).into_iter().flatten();
    let jobs: Vec<Map<String, Value>> = items.filter_map(Value::as_object_mut).map(std::mem::take).collect();
    json::read::<NewJobs>(body, &context.present())?;
    Ok(jobs)
}

/// Returns one result for each job. With the same `key`, no job is created twice.
pub async fn create_all(
    context: &Arc<Context>,
    jobs: Vec<Map<String, Value>>,
    key: Option<String>,
) -> Result<Vec<Result<JobId, Problem>>, Problem> {
    let mut valid = Vec::new();
    let mut parsed = Vec::new();
    for (place, job) in jobs.into_iter().enumerate() {
        let spec = job_json::parse(&job, None, context.reading());
        let requester = context.caller.requester(key.as_ref().map(|key| format!("{key} {place}")));
        parsed.push(spec.map(|spec| valid.push((spec, requester))));
    }
    let mut created = context.engine.for_job_changes().create_all(valid).await?.into_iter();
    let mut next = || match created.next().unwrap_or(Err(EngineError::NoSuchJob)) {
        // As for `If-None-Match: *`.
        Err(EngineError::NameTaken { .. }) => Err(Problem::stale("a job with this name already exists")),
        created => Ok(created?),
    };
    Ok(parsed.into_iter().map(|parsed| parsed.and_then(|()| next())).collect())
}

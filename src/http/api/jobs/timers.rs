//! `/jobs/{id}/timers` and `/timers`. The engine checks keys, times and parameters.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::{Arc, LazyLock};

use hyper::StatusCode;
use hyper::header::LINK;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::api::lookup;
use crate::auth::guard::TimerCursor;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::message::{job_json, json};
use chrono_flow_api::parameters;
use chrono_flow_api::parameters::TIMERS_OF_JOB;
use chrono_flow_api::views::jobs::timers::{KeyedTimer, SetTimer, TimerBatch, TimerResult, TimerResults, TimerState, TimerView};
use chrono_flow_api::views::open::Open;
use chrono_flow_interface::{EngineError, JobChange, TimerEdited};
use chrono_flow_model::limits::TIMER_EDITS_MAX;
use chrono_flow_model::{ErrorCode, JobId, Misfit, TimerEdit, Trigger, UnixMs, form};

use super::crud::TOTAL_COUNT;

const CURSOR: &str = "a cursor from the `Link` header of this list";

static SET_TIMER: LazyLock<Value> = LazyLock::new(form::schema_of::<SetTimer>);
static KEYED_TIMER: LazyLock<Value> = LazyLock::new(form::schema_of::<KeyedTimer>);
static BATCH: LazyLock<Value> = LazyLock::new(form::schema_of::<TimerBatch>);

/// `PUT /jobs/{id}/timers/{key}`
pub async fn set(context: Arc<Context>, mut request: Request) -> Answer {
    let job = request.job_id()?;
    let SetTimer { at, parameters } = parse(&context, &SET_TIMER, request.object().await?)?;
    let key = key(&request);
    let edited = edit_one(&context, job, TimerEdit::Set { key: key.to_owned(), at, parameters: parameters.clone() }).await?;
    // It may have run by now, or another request may have replaced it.
    let stored =
        context.engine.for_timers().timer(job, key, context.now_to_show()).filter(|timer| timer.at == at && timer.parameters == parameters);
    let view = stored.unwrap_or_else(|| TimerView {
        job_id: job,
        key: key.to_owned(),
        at,
        parameters,
        trigger: Open::Known(Trigger::Timer),
        set_by: context.caller.name.to_string(),
        state: Open::Known(TimerState::Ended),
        run_id: None,
    });
    reply::json(status(edited), &view)
}

/// `DELETE /jobs/{id}/timers/{key}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    edit_one(&context, request.job_id()?, TimerEdit::Delete { key: key(&request).to_owned() }).await.map(status).map(reply::empty)
}

/// `POST /jobs/{id}/timers`
pub async fn batch(context: Arc<Context>, mut request: Request) -> Answer {
    let job = request.job_id()?;
    let mut body = request.object().await?;
    // Each timer has its own error, so the rest of the body is checked without them.
    let set = body.get_mut("set").and_then(Value::as_array_mut).map(std::mem::take).unwrap_or_default();
    // Other lists may be a text with commas, but a key can contain one.
    if body.get("delete").is_some_and(Value::is_string) {
        return Err(Misfit::value("delete", "a text", "a list of keys").into());
    }
    let TimerBatch { delete, .. } = json::read_by(&BATCH, body, &context.present())?;
    check_batch(&set, &delete)?;

    let set_len = set.len();
    let sets = set.into_iter().map(|timer| match timer {
        Value::Object(timer) => {
            parse(&context, &KEYED_TIMER, timer).map(|KeyedTimer { key, at, parameters }| TimerEdit::Set { key, at, parameters })
        }
        other => Err(Misfit::value("set", form::kind(&other), "an object with `key` and `at`").into()),
    });
    let mut valid = Vec::with_capacity(set_len + delete.len());
    let all = sets.chain(delete.into_iter().map(|key| Ok(TimerEdit::Delete { key })));
    let parsed: Vec<Result<(), Problem>> = all.map(|edit| edit.map(|edit| valid.push(edit))).collect();

    let mut edited = context.engine.for_timers().edit_timers(job, valid).await?.into_iter();
    let result = |parsed: Result<(), Problem>| match parsed.and_then(|()| outcome(edited.next())) {
        Ok(edited) => TimerResult { status: status(edited).as_u16(), error: None },
        Err(problem) => TimerResult { status: problem.status.as_u16(), error: Some(Box::new(problem.view())) },
    };
    let mut set = Vec::from_iter(parsed.into_iter().map(result));
    let failed = set.iter().filter(|result| result.error.is_some()).count();
    let delete = set.split_off(set_len);
    reply::json(StatusCode::OK, &TimerResults { failed, set, delete })
}

/// With a key twice, the result would depend on an order that the body does not have.
fn check_batch(set: &[Value], delete: &[String]) -> Result<(), Misfit> {
    let count = set.len() + delete.len();
    if count > TIMER_EDITS_MAX {
        return Err(Misfit::value("set", format!("{count} changes"), format!("{TIMER_EDITS_MAX} in `set` and `delete` together")));
    }
    // A number counts as its text.
    let of_set =
        set.iter().filter_map(|timer| timer.get("key")).map(|key| ("set", key.as_str().map_or_else(|| key.to_string().into(), Cow::from)));
    let mut seen = HashSet::with_capacity(count);
    match of_set.chain(delete.iter().map(|key| ("delete", key.into()))).find(|(_, key)| !seen.insert(key.clone())) {
        Some((field, key)) => Err(Misfit::value(field, format!("the key {} twice", form::shown(&key.into())), "each key once")),
        None => Ok(()),
    }
}

/// `GET /jobs/{id}/timers/{key}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    let timer = match context.engine.for_timers().timer(job.id, key(&request), context.now_to_show()) {
        Some(timer) => timer,
        None if is_current => {
            let detail = "the job has no timer with this key. If it has ended, its run has the key";
            return Err(Problem::new(ErrorCode::NoSuchTimer, detail));
        }
        None => return Err(EngineError::NoLeader("this controller can't tell whether the timer exists".into()).into()),
    };
    let mut response = reply::json(StatusCode::OK, &timer)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /jobs/{id}/timers`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    let query = &request.query;
    let (timers, next) = context.engine.for_timers().timers(job.id, read_cursor(query)?, query.limit()? as usize, context.now_to_show());
    let mut response = reply::json(StatusCode::OK, &timers)?;
    let total = context.engine.for_timers().timer_queue(job.id).map_or(0, |queue| queue.timers + queue.deliveries);
    response.headers_mut().insert(TOTAL_COUNT, total.into());
    if let Some(next) = next {
        reply::set(&mut response, LINK, &format!("</jobs/{}/timers?{}>; rel=\"next\"", job.id, query.with_cursor(&cursor(next))));
    }
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /timers`
pub async fn queues(context: Arc<Context>, request: Request) -> Answer {
    let query = &request.query;
    let after = query.value(parameters::CURSOR, CURSOR)?.map(JobId);
    let limit = query.limit()? as usize;
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut queues = context.engine.for_timers().timer_queues(query.value(TIMERS_OF_JOB, "the id of a job")?.map(JobId));
    queues.retain(|queue| Some(queue.job_id) > after);
    let (page, rest) = queues.split_at(limit.min(queues.len()));
    let mut response = reply::json(StatusCode::OK, &page)?;
    if let Some(last) = page.last().filter(|_| !rest.is_empty()) {
        reply::set(&mut response, LINK, &format!("</timers?{}>; rel=\"next\"", query.with_cursor(&last.job_id.to_string())));
    }
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `POST /jobs/{id}/preview`
pub async fn preview(context: Arc<Context>, mut request: Request) -> Answer {
    let object = request.object().await?;
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    let spec = job_json::parse(&object, Some(&job), context.reading())?;
    let allowed = context.engine.for_job_changes().allow(JobChange::Replace { id: job.id, expected: None, spec }).await?;
    context.engine.for_job_changes().check_timers(&allowed).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

pub async fn edit_one(context: &Context, job: JobId, edit: TimerEdit) -> Result<TimerEdited, Problem> {
    outcome(context.engine.for_timers().edit_timers(job, vec![edit]).await?.pop())
}

fn outcome(edited: Option<Result<TimerEdited, EngineError>>) -> Result<TimerEdited, Problem> {
    Ok(edited.ok_or_else(|| Problem::internal("the change of a timer has no result"))??)
}

/// Programs send RFC 3339 and texts, which need no walk through the schema. That walk reads all other forms, and names each mistake.
fn parse<T: DeserializeOwned>(context: &Context, schema: &Value, timer: Map<String, Value>) -> Result<T, Problem> {
    T::deserialize(&timer).or_else(|_| json::read_by(schema, timer, &context.present()))
}

fn key(request: &Request) -> &str {
    request.path_values.get(1).map_or("", String::as_str)
}

fn status(edited: TimerEdited) -> StatusCode {
    match edited {
        TimerEdited::Created => StatusCode::CREATED,
        TimerEdited::Replaced | TimerEdited::Repeated => StatusCode::OK,
        TimerEdited::Deleted => StatusCode::NO_CONTENT,
    }
}

pub fn cursor((at, number): TimerCursor) -> String {
    format!("t{}.{number}", at.0)
}

pub fn read_cursor(query: &Query) -> Result<Option<TimerCursor>, Problem> {
    let read = |text: &str| {
        let (at, number) = text.strip_prefix('t')?.split_once('.')?;
        Some((UnixMs(at.parse().ok()?).clamp(UnixMs(0), UnixMs::MAX), number.parse().ok()?))
    };
    query.one(parameters::CURSOR)?.map(|text| read(text).ok_or_else(|| not_allowed(parameters::CURSOR, text, CURSOR))).transpose()
}

//! `GET /jobs/{id}/revisions`: the revisions of a job, with author and start time.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::LINK;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::api::lookup;
use crate::context::Context;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::CURSOR;
use chrono_flow_model::{JobRecord, JobSpec, Revision, UnixMs};

/// A version of a job.
#[derive(Serialize, JsonSchema)]
pub struct RevisionView {
    /// The number of the version.
    pub revision: Revision,
    /// The author of the version.
    pub author: String,
    /// When the version was saved.
    pub written_at: UnixMs,
    /// This version applies to runs that are due after this time. Earlier runs use the previous version.
    pub effective_from: UnixMs,
    /// The fields that differ from the previous version.
    pub changed: Vec<String>,
    /// The fields of the job. null: this version deleted the job.
    pub job: Option<JobSpec>,
}

/// `GET /jobs/{id}/revisions`: also works for deleted jobs.
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let (id, query) = (request.job_id()?, &request.query);
    let before = query.value(CURSOR, "a cursor from the `Link` header of this list")?;
    let is_current = context.engine.for_cluster().catch_up().await;
    let (records, older) = lookup::page_of_revisions(&context, id, before, query.limit()? as usize).await?;
    if records.is_empty() && !context.engine.job_existed(id) {
        return Err(lookup::absent(is_current));
    }
    let next = older.as_ref().and(records.last()).map(|last| last.revision);
    // The oldest one on the page is compared with the one before it.
    let shown = records.len();
    let mut response = reply::json(StatusCode::OK, &views(&Vec::from_iter(records.into_iter().chain(older)), shown))?;
    if let Some(next) = next {
        reply::set(&mut response, LINK, &format!("</jobs/{id}/revisions?{}>; rel=\"next\"", query.with_cursor(&next.to_string())));
    }
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

pub fn views(records: &[JobRecord], limit: usize) -> Vec<RevisionView> {
    let fields = |record: Option<&JobRecord>| record.and_then(JobRecord::read_spec).and_then(|spec| serde_json::to_value(spec).ok());
    let view = |(index, record): (usize, &JobRecord)| RevisionView {
        revision: record.revision,
        author: record.author.to_string(),
        written_at: record.updated_at,
        effective_from: record.effective_from,
        changed: changed(fields(Some(record)), fields(records.get(index + 1))),
        job: record.read_spec(),
    };
    records.iter().enumerate().take(limit).map(view).collect()
}

fn changed(new: Option<Value>, old: Option<Value>) -> Vec<String> {
    let (Some(Value::Object(new)), Some(Value::Object(old))) = (new, old) else { return Vec::new() };
    let differs = |(name, value): &(String, Value)| old.get(name) != Some(value);
    Map::into_iter(new).filter(differs).map(|(name, _)| name).collect()
}

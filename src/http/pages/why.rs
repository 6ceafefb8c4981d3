//! `/ui/why`: asks why a job ran, or did not run.

use std::sync::Arc;

use maud::Markup;

use crate::http::api::jobs::why;
use crate::http::context::Context;
use crate::http::message::problem::Problem;
use crate::http::message::query::{self, Query};
use crate::http::message::reply::Answer;
use crate::http::message::request::Request;
use crate::model::JobId;
use crate::store::RunFilter;
use crate::ui;

use super::visit::Visit;

/// `GET /ui/why`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let mut visit = Visit::of(&context, &request.headers);
    let main = content(&mut visit, &request.query).await?;
    visit.show("why", "Why?", &main)
}

async fn content(visit: &mut Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let engine = &visit.context.engine;
    let (typed, at) = (query.one("job")?.unwrap_or_default().trim(), query.one("at")?.unwrap_or_default().trim());
    if typed.is_empty() {
        return Ok(ui::why("", at, None, None, &visit.clock));
    }
    let by_id = typed.parse().ok().and_then(|id| engine.job(JobId(id)));
    let name = engine.job_meant(typed).await;
    let Some(job) = by_id.or_else(|| engine.job_named(&name)) else {
        return Ok(ui::why(typed, at, None, Some("There is no job with this name or id."), &visit.clock));
    };
    visit.offer_zone(&job.spec.time_zone);
    // Without a time, explains the latest run.
    let newest = RunFilter { job: Some(job.id), until: Some(visit.now() + 1), ..RunFilter::default() };
    let newest = if at.is_empty() { visit.runs(&newest, 1).await?.first().map(|run| run.scheduled_at) } else { None };
    let instant = if at.is_empty() { Ok(newest.unwrap_or(visit.now())) } else { query::instant(at, &visit.clock.present()) };
    let at = &newest.map_or(at.to_owned(), |at| at.to_string());
    let told = match instant {
        Ok(at) => why::of(visit.context, job.id, at).await?,
        Err(error) => return Ok(ui::why(typed, at, None, Some(error.as_str()), &visit.clock)),
    };
    let told = told.as_ref().map(|told| ui::Explained {
        answer: &told.answer,
        evidence: &told.evidence,
        advice: &told.advice,
        run: told.run.as_ref(),
        blocked_by: told.blocked_by.as_ref(),
    });
    Ok(ui::why(&job.spec.name, at, told.as_ref(), None, &visit.clock))
}

//! `/ui/why`: asks why a job ran, or did not run.

use std::sync::Arc;

use maud::Markup;

use crate::api::jobs::why;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{self, Query};
use crate::message::reply::Answer;
use crate::message::request::Request;
use chrono_flow_interface::OccurrenceQuery;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{JobId, RunState};
use chrono_flow_store::{JobFilter, RunFilter};
use chrono_flow_ui as ui;
use chrono_flow_ui::pages::why::{WhyPage, page};

use super::visit::Visit;

/// The most names of jobs in the list, and in the suggestion of an error.
const NAMES_MAX: u32 = 500;
const SIMILAR_MAX: usize = 3;
/// The number and the greatest age of the listed skipped runs.
const SKIPS_MAX: u32 = 6;
const SKIPS_MS: i64 = 7 * DAY_MS;

/// `GET /ui/why`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let mut visit = Visit::of(&context, &request.headers);
    let main = content(&mut visit, &request.query).await?;
    visit.show("why", "Why?", &main)
}

async fn content(visit: &mut Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let engine = &visit.context.engine;
    let (typed, at) = (query.one("job")?.unwrap_or_default().trim(), query.one("at")?.unwrap_or_default().trim());
    let by_id = typed.parse().ok().and_then(|id| engine.job(JobId(id)));
    let name = engine.job_meant(typed).await;
    let Some(job) = by_id.or_else(|| engine.job_named(&name)) else {
        let similar = if typed.is_empty() { Vec::new() } else { names(visit, Some(typed)).await };
        let some = similar.iter().take(SIMILAR_MAX).map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        let hint = if some.is_empty() { some } else { format!(" Similar names: {some}.") };
        let trouble = (!typed.is_empty()).then(|| format!("There is no job with this name or id.{hint}"));
        let names = if similar.is_empty() { names(visit, None).await } else { similar };
        return Ok(page(&WhyPage { job: typed, at, names: &names, trouble: trouble.as_deref(), ..WhyPage::default() }, &visit.clock));
    };
    visit.offer_zone(&job.spec.time_zone);
    let names = names(visit, None).await;
    let asked = WhyPage { job: &job.spec.name, at, names: &names, id: Some(job.id), ..WhyPage::default() };
    // Without a time, explains the latest run.
    let past = RunFilter { job: Some(job.id), until: Some(visit.now() + 1), ..RunFilter::default() };
    let mut newest = if at.is_empty() { visit.runs(&past, 1).await?.first().map(|run| run.scheduled_at) } else { None };
    // A step has no run if its root was skipped.
    if at.is_empty() && !job.spec.after.is_empty() {
        let last = OccurrenceQuery { job: Some(job.id), limit: 1, ..OccurrenceQuery::default() };
        newest = newest.max(visit.context.engine.for_occurrences().occurrences(last).await?.occurrences.first().map(|it| it.due_at));
    }
    let instant = if at.is_empty() { Ok(newest.unwrap_or(visit.now())) } else { query::instant(at, &visit.clock.present()) };
    let instant = match instant {
        Ok(instant) => instant,
        Err(error) => return Ok(page(&WhyPage { trouble: Some(&error), ..asked }, &visit.clock)),
    };
    let told = why::of(visit.context, job.id, instant).await?;
    let backfill = told.as_ref().and_then(|told| told.backfill.as_ref()).map(|offer| (offer.from, offer.until));
    let occurrence = told.as_ref().and_then(|told| told.occurrence.as_ref());
    let told = told.as_ref().map(|told| ui::Explained {
        answer: &told.answer,
        evidence: &told.evidence,
        advice: &told.advice,
        run: told.run.as_ref(),
        blocked_by: told.blocked_by.as_ref(),
    });
    let skips = RunFilter { states: vec![RunState::Skipped], since: Some(visit.now() - SKIPS_MS), ..past };
    let mut skipped = visit.runs(&skips, SKIPS_MAX).await?;
    skipped.retain(|run| !run.is_part() && told.as_ref().and_then(|told| told.run).is_none_or(|explained| explained.id != run.id));
    // The field shows local time, unless asking again would then mean another instant.
    let local = visit.clock.field_value(instant).replace('T', " ");
    let is_exact = query::instant(&local, &visit.clock.present()) == Ok(instant);
    let at = newest.map_or(at.to_owned(), |at| at.to_string());
    let at = if is_exact && at.ends_with('Z') { &local } else { &at };
    Ok(page(&WhyPage { at, told: told.as_ref(), backfill, occurrence, skipped: &skipped, ..asked }, &visit.clock))
}

/// The names of some jobs that contain this text. The page also works without them.
async fn names(visit: &Visit<'_>, part: Option<&str>) -> Vec<String> {
    let filter = JobFilter { name: part.map(str::to_owned), ..JobFilter::default() };
    let jobs = visit.context.engine.jobs(&filter, None, NAMES_MAX).await.map(|list| list.jobs).unwrap_or_default();
    let mut names: Vec<String> = jobs.into_iter().map(|job| job.spec.name.to_string()).collect();
    names.sort_unstable();
    names
}

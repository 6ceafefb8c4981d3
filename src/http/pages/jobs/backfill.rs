//! Previews, starts and steers the backfills of a job.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Map, Value};

use crate::api::lookup;
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::message::{json, query};
use crate::pages::visit::Visit;
use chrono_flow_model::{BackfillAction, BackfillRequest, JobId, RunId};
use chrono_flow_ui::Clock;
use chrono_flow_ui::pages::backfills::{preview_link, runs_link};
use chrono_flow_ui::pages::job::{BackfillPage, backfill};

pub const FIELDS: [&str; 4] = ["from", "until", "only", "parallel_max"];
const BACKFILLS_SHOWN: usize = 100;

/// `GET /ui/jobs/{id}/backfill`: the form, and the preview for its fields.
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    let visit = Visit::of(&context, &request.headers).about(&job.spec);
    let mut typed: [String; 4] = Default::default();
    for (text, name) in typed.iter_mut().zip(FIELDS) {
        *text = visit.clock.as_typed(request.query.one(name)?.unwrap_or_default().trim());
    }
    // A periodic refresh only renews the progress, so it must not read the history again.
    let preview = match asked(typed.each_ref().map(String::as_str), &visit.clock) {
        _ if typed.iter().all(String::is_empty) || visit.refresh_key(&request).is_some() => None,
        Ok(asked) => {
            Some(context.engine.for_calendars().preview_backfill(job.id, asked).await.map(|found| (asked, found)).map_err(Problem::from))
        }
        Err(problem) => Some(Err(problem)),
    };
    let status = preview.as_ref().and_then(|preview| preview.as_ref().err()).map_or(StatusCode::OK, |problem| problem.status);
    let preview = preview.as_ref().map(|preview| preview.as_ref().map_err(|problem| problem.detail.as_str()));
    let mut backfills = context.engine.for_calendars().backfills(Some(job.id));
    backfills.truncate(BACKFILLS_SHOWN);
    let page = BackfillPage { job: &job, typed: &typed, preview, backfills: &backfills };
    visit.answer(status, "jobs", &job.spec.name, &backfill(&page, &visit.clock))
}

fn asked([from, until, only, parallel_max]: [&str; 4], clock: &Clock) -> Result<BackfillRequest, Problem> {
    let time = |name: &str, text: &str| {
        query::instant(text, &clock.present()).map_err(|why| Problem::invalid_parameter(name, format!("`{name}`: {why}")))
    };
    let (from, until) = (time("from", from)?, if until.is_empty() { clock.now() } else { time("until", until)? });
    let texts = FIELDS.into_iter().zip([from.to_string(), until.to_string(), only.into(), parallel_max.into()]);
    let fields: Map<String, Value> = texts.filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name.into(), text.into())).collect();
    json::read(fields, &clock.present())
}

/// Starts a backfill, and leads to its runs. One click on work that may be done leads to the preview, which warns.
pub async fn start(visit: &Visit<'_>, job: JobId, form: &Form) -> Answer {
    let (context, asked) = (visit.context, asked(FIELDS.map(|name| form.text(name)), &visit.clock)?);
    if form.get("sure").is_none() {
        let families = context.engine.for_occurrences().families_at(&[(job, asked.from)]).await.unwrap_or_default();
        for run in Vec::from_iter(families.iter().filter_map(|family| Some(family.of(job)?.run_id))) {
            let root = context.engine.for_occurrences().occurrences_with(run).await?.into_iter().find(|it| it.job_id == job);
            if root.is_some_and(|it| it.may_be_repaired || it.redone_by.is_some() || !it.lost_steps().is_empty()) {
                return Ok(reply::redirect(&preview_link(job, asked.from, asked.until, asked.only)));
            }
        }
    }
    Ok(reply::redirect(&runs_link(context.engine.for_calendars().start_backfill(job, asked, context.caller.requester(None)).await?.id)))
}

pub async fn steer(context: &Context, form: &Form, action: BackfillAction) -> Result<(), Problem> {
    let id = form.text("backfill").parse().map_err(|_| Problem::malformed("the form names no backfill. Reload the page"))?;
    context.engine.for_calendars().steer_backfill(RunId(id), action, context.caller.requester(None)).await?;
    Ok(())
}

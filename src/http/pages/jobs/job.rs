//! `/ui/jobs/{id}`: a job, with tabs for its runs, its definition and its changes.

use std::sync::Arc;

use maud::Markup;
use serde_json::{Map, Value};

use crate::http::api::jobs::schedules;
use crate::http::api::lookup;
use crate::http::context::Context;
use crate::http::message::problem::Problem;
use crate::http::message::reply::Answer;
use crate::http::message::request::Request;
use crate::http::pages::visit::Visit;
use crate::model::text::visible_json;
use crate::model::{Job, JobSpec};
use crate::store::RunFilter;
use crate::ui::{self, JobPage, Tab};
use crate::views::jobs::{after_pause, next_fires};

/// How many runs the page of a job reads.
const RUNS_OF_WEEK: u32 = 2_000;
const CHANGES_SHOWN: usize = 50;

/// `GET /ui/jobs/{id}` and its tabs.
pub async fn runs(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Runs).await
}

pub async fn definition(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Definition).await
}

pub async fn changes(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Changes).await
}

async fn job_tab(context: &Arc<Context>, request: Request, tab: Tab) -> Answer {
    let (job, _) = lookup::load(context, request.job_id()?).await?;
    let visit = Visit::of(context, &request.headers).about(&job.spec);
    visit.show("jobs", &job.spec.name, &context.refreshes.share(visit.refresh_key(&request), content(&visit, &job, tab)).await?)
}

async fn content(visit: &Visit<'_>, job: &Job, tab: Tab) -> Result<Markup, Problem> {
    let context = visit.context;
    let filter = RunFilter { job: Some(job.id), since: Some(visit.clock.day(6)), ..RunFilter::default() };
    let runs = visit.runs(&filter, if tab == Tab::Runs { RUNS_OF_WEEK } else { 10 }).await?;
    let paused_by = context.engine.paused_by(&job.spec.name);
    let next = next_fires(job, after_pause(visit.now(), paused_by.as_ref()), 4);
    let ahead = schedules::of_job(context, job, 1);
    let clock_changes = ahead.clock_changes.into_iter().map(|change| change.in_words).collect();
    let page = JobPage { job, in_words: ahead.in_words, next, clock_changes, paused_by, runs: &runs };
    Ok(match tab {
        Tab::Runs => ui::job(&page, &visit.clock),
        Tab::Definition => {
            let text = serde_json::to_string_pretty(&written(&job.spec)?).map_err(Problem::internal)?;
            ui::definition(&page, &visible_json(&text), &visit.clock)
        }
        Tab::Changes => ui::changes(&page, &lookup::revisions(context, job.id, CHANGES_SHOWN as u32).await?, &visit.clock),
    })
}

/// The fields that differ from their defaults.
pub fn written(spec: &JobSpec) -> Result<Map<String, Value>, Problem> {
    let (spec, default) = (serde_json::to_value(spec), serde_json::to_value(JobSpec::default()));
    let (Ok(Value::Object(mut spec)), Ok(default)) = (spec, default) else { return Err(Problem::internal("a job is not a JSON object")) };
    spec.retain(|name, value| name == "time_zone" || default.get(name.as_str()) != Some(value));
    Ok(spec)
}

//! `/ui/jobs/{id}/run`: runs a job with values for its parameters.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use serde_json::Map;

use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_api::views::runs::RunNow;
use chrono_flow_interface::EngineError;
use chrono_flow_model::jobs::parameters::{Parameter, Refusal};
use chrono_flow_model::{ErrorCode, Job, JobId, Permit, Run, RunId, Values};
use chrono_flow_ui::pages::job::{LaterSteps, StartPage, UNSET, VALUE, has_later_steps, start};

use super::grid;

/// `GET /ui/jobs/{id}/run`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let job = job_to_start(&context, request.job_id()?).await?;
    let mut from = None;
    if let Some(id) = request.query.value("from", "the id of a run")?.map(RunId) {
        from = Some(history::run(&context.store, &context.engine, id).await?.ok_or_else(Problem::no_such_run)?);
    }
    if from.as_ref().is_some_and(|run| run.job_id != job.id) {
        return Err(Problem::invalid_parameter("from", "`from` is a run of another job"));
    }
    show(Visit::of(&context, &request.headers), &job, from.as_ref(), &BTreeMap::new()).await
}

pub(super) async fn job_to_start(context: &Context, id: JobId) -> Result<Job, Problem> {
    let (job, _) = lookup::load(context, id).await?;
    if !context.caller.rights.over_job(&job.spec.name).has(Permit::Start) {
        return Err(Problem::forbidden(format!("this needs the role `runner` or `operator` on the job `{}`", job.spec.name)));
    }
    Ok(job)
}

async fn show(visit: Visit<'_>, job: &Job, from: Option<&Run>, mistakes: &BTreeMap<String, String>) -> Answer {
    let visit = visit.about(&job.spec);
    let engine = &visit.context.engine;
    let later_steps = match has_later_steps(&engine.for_flows().job_flow(job.id), job.id) {
        true if matches!(engine.for_flows().need_flow(job.id, Permit::Start).await, Err(EngineError::Forbidden(_))) => {
            LaterSteps::Forbidden
        }
        true => LaterSteps::Allowed,
        false => LaterSteps::None,
    };
    let status = if mistakes.is_empty() { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY };
    let undone_due = grid::undone_due(visit.context, job).await;
    let page = StartPage { job, from, later_steps, undone_due: undone_due.as_ref(), mistakes };
    visit.answer(status, "jobs", &format!("Run {}", job.spec.name), &start(&page, &visit.clock))
}

/// Starts the run that the form describes, and leads to its page.
pub async fn submit(visit: Visit<'_>, job: JobId, form: &Form) -> Answer {
    let context = visit.context;
    let job = job_to_start(context, job).await?;
    let from = match form.text("from").parse() {
        Ok(id) => history::run(&context.store, &context.engine, RunId(id)).await.ok().flatten(),
        Err(_) => None,
    };
    let (parameters, mistakes) = values(context, &job, form, from.as_ref())?;
    if !mistakes.is_empty() {
        return show(visit, &job, from.as_ref(), &mistakes).await;
    }
    let run = match form.text("do") {
        "start_flow" => context.engine.for_flows().trigger_flow(job.id, parameters, context.caller.requester(None)).await?.run,
        _ => context.engine.trigger(job.id, parameters, context.caller.requester(None)).await?.run,
    };
    Ok(reply::redirect(&format!("/ui/runs/{}", run.id)))
}

/// The values in the form, and a sentence for each parameter whose value is refused.
pub(super) fn values(context: &Context, job: &Job, form: &Form, from: Option<&Run>) -> Result<(Values, BTreeMap<String, String>), Problem> {
    let mut names = form.fields.iter().filter_map(|(field, _)| field.strip_prefix(VALUE));
    if let Some(name) = names.find(|name| !job.spec.parameters.contains_key(*name)) {
        return Err(Problem::new(ErrorCode::InvalidValue, format!("The job no longer declares `{name}`. Open the form again.")));
    }
    let mut given = Map::new();
    let mut mistakes = BTreeMap::new();
    for parameter in job.spec.declared().iter() {
        match value_of(parameter, form, from) {
            Ok(value) => given.extend(value.map(|value| (parameter.name.to_owned(), value.into()))),
            Err(why) => drop(mistakes.insert(parameter.name.to_owned(), why)),
        }
    }
    let RunNow { parameters } = json::read(Map::from_iter([("parameters".to_owned(), given.into())]), &context.present())?;
    Ok((parameters, mistakes))
}

/// None if the run gets no value. The error stands beside the field.
fn value_of(parameter: Parameter, form: &Form, from: Option<&Run>) -> Result<Option<String>, String> {
    let Parameter { name, default, rule } = parameter;
    let shown = from.and_then(|run| run.parameters.get(name)).map(String::as_str).or(default);
    let value = form.get(&format!("{VALUE}{name}")).map(|sent| typed(sent, shown)).filter(|value| default.is_some() || !value.is_empty());
    let is_unset = form.all(UNSET).any(|unset| unset == name);
    if value.is_some() && is_unset {
        return Err(format!("`{name}` has a value, but you chose to run without it. Remove one of the two."));
    } else if value.is_none() && default.is_none() && rule.is_none() && !is_unset {
        return Err(format!("`{name}` needs a value. Enter one, or choose to run without it."));
    }
    match parameter.check(value.as_deref()) {
        Ok(()) => Ok(value),
        Err(Refusal { found: None, .. }) => Err(format!("`{name}` needs a value.")),
        Err(Refusal { found: Some(found), allowed, .. }) => Err(format!("`{name}` does not take {found}. Allowed: {allowed}.")),
    }
}

/// Browsers send each line break as CRLF. A value that the user has not changed keeps its own line breaks.
fn typed(sent: &str, shown: Option<&str>) -> String {
    let plain = |text: &str| text.replace("\r\n", "\n").replace('\r', "\n");
    shown.filter(|shown| plain(shown) == plain(sent)).map_or_else(|| plain(sent), str::to_owned)
}

/// Refuses to run a job without the form if one of its parameters has no default.
pub fn check_defaults(job: &Job) -> Result<(), Problem> {
    match job.spec.declared().iter().find(|parameter| parameter.default.is_none() && !parameter.is_optional()) {
        Some(Parameter { name, .. }) => {
            let why = format!("the parameter `{name}` has no default. Use “Run now…” on the page of the job");
            Err(Problem::new(ErrorCode::InvalidValue, why))
        }
        None => Ok(()),
    }
}

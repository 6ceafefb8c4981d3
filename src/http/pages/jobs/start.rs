//! `/ui/jobs/{id}/run`: runs a job with values for its parameters.

use std::sync::Arc;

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
use chrono_flow_model::{Job, JobId, Role, RunId};
use chrono_flow_ui::pages::job::{StartPage, UNSET, VALUE, has_later_steps, start};

/// `GET /ui/jobs/{id}/run`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    if context.caller.rights.on_job(&job.spec.name) < Some(Role::Operator) {
        return Err(Problem::forbidden(format!("this needs the role `operator` on the job `{}`", job.spec.name)));
    }
    let mut from = None;
    if let Some(id) = request.query.value("from", "the id of a run")?.map(RunId) {
        from = Some(history::run(&context.store, &context.engine, id).await?.ok_or_else(Problem::no_such_run)?);
    }
    if from.as_ref().is_some_and(|run| run.job_id != job.id) {
        return Err(Problem::invalid_parameter("from", "`from` is a run of another job"));
    }
    let visit = Visit::of(&context, &request.headers).about(&job.spec);
    let page = StartPage { job: &job, from: from.as_ref(), has_later_steps: has_later_steps(&context.engine.job_flow(job.id), job.id) };
    visit.show("jobs", &format!("Run {}", job.spec.name), &start(&page, &visit.clock))
}

/// Starts the run that the form describes, and leads to its page.
pub async fn submit(context: &Context, form: &Form) -> Answer {
    let (job, _) = lookup::load(context, form.text("job").parse().map(JobId).map_err(|_| Problem::no_such_job())?).await?;
    let declared = &job.spec.parameters;
    let mut wrong: Vec<String> = Vec::new();
    for name in form.fields.iter().filter_map(|(field, _)| field.strip_prefix(VALUE)).filter(|name| !declared.contains_key(*name)) {
        wrong.push(format!("The job no longer declares `{name}`. Open the form again."));
    }
    let from = match form.text("from").parse() {
        Ok(id) => history::run(&context.store, &context.engine, RunId(id)).await.ok().flatten(),
        Err(_) => None,
    };
    let mut given = Map::new();
    for (name, default) in declared {
        let shown = from.as_ref().and_then(|run| run.parameters.get(name)).or(default.as_ref());
        let value = form.get(&format!("{VALUE}{name}")).map(|sent| typed(sent, shown));
        let value = value.filter(|value| default.is_some() || !value.is_empty());
        match (value, default, form.all(UNSET).any(|unset| unset == name)) {
            (None, None, false) => wrong.push(format!("`{name}` needs a value. Enter one, or choose to run without it.")),
            (Some(_), _, true) => wrong.push(format!("`{name}` has a value, but you chose to run without it. Remove one of the two.")),
            (Some(value), ..) => drop(given.insert(name.clone(), value.into())),
            (None, ..) => {}
        }
    }
    if !wrong.is_empty() {
        return Err(Problem::unprocessable("invalid_value", wrong.join(" ")));
    }
    let RunNow { parameters } = json::read(Map::from_iter([("parameters".to_owned(), given.into())]), &context.present())?;
    let run = match form.text("do") {
        "start_flow" => context.engine.trigger_flow(job.id, parameters, context.caller.requester(None)).await?.run,
        _ => context.engine.trigger(job.id, parameters, context.caller.requester(None)).await?.run,
    };
    Ok(reply::redirect(&format!("/ui/runs/{}", run.id)))
}

/// Browsers send each line break as CRLF. A value that the user has not changed keeps its own line breaks.
fn typed(sent: &str, shown: Option<&String>) -> String {
    let plain = |text: &str| text.replace("\r\n", "\n").replace('\r', "\n");
    shown.filter(|shown| plain(shown) == plain(sent)).cloned().unwrap_or_else(|| plain(sent))
}

/// Refuses to run a job without the form if one of its parameters has no default.
pub fn check_defaults(job: &Job) -> Result<(), Problem> {
    match job.spec.parameters.iter().find(|(_, default)| default.is_none()) {
        Some((name, _)) => {
            let why = format!("the parameter `{name}` has no default. Use “Run now…” on the page of the job");
            Err(Problem::unprocessable("invalid_value", why))
        }
        None => Ok(()),
    }
}

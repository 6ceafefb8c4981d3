//! `/ui/jobs/{id}/repair` and `/ui/runs/{run}/repair`: show the planner's dry run, and start what it has planned.

use std::sync::Arc;

use uuid::Uuid;

use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::assets::hash;
use crate::pages::visit::Visit;
use chrono_flow_api::grid::COLUMNS_MAX;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairState, Repairs};
use chrono_flow_model::{ErrorCode, Job, JobId, Permit, RunId};
use chrono_flow_ui::pages::repair::{RepairPage, Visited, repair};

/// They mean the same as the fields of `POST /jobs/{id}/repairs`.
pub const PARAMETERS: &[&str] = &["run", "all", "since", "from", "again", "force"];

/// `GET /ui/jobs/{id}/repair`
pub async fn of_job(context: Arc<Context>, request: Request) -> Answer {
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    let visit = Visit::of(&context, &request.headers).about(&job.spec);
    let asked = asked_in(&request.query, &visit)?;
    plan(&visit, &job, asked, Visited::ByLink).await
}

/// `GET /ui/runs/{run}/repair`
pub async fn of_run(context: Arc<Context>, request: Request) -> Answer {
    let run = history::run(&context.store, &context.engine, request.run_id()?).await?.ok_or_else(Problem::no_such_run)?;
    let mut job = run.job_id;
    // The flow of a deleted step can still be repaired.
    if context.engine.job(job).is_none() {
        job = context.engine.for_occurrences().occurrences_with(run.id).await?.first().map_or(job, |root| root.job_id);
    }
    let (job, _) = lookup::load(&context, job).await?;
    let visit = Visit::of(&context, &request.headers).about(&job.spec);
    let asked = RepairJob { run: vec![run.id], ..asked_in(&request.query, &visit)? };
    plan(&visit, &job, asked, Visited::ByLink).await
}

/// Starts the occurrences that the form names. If all of them start, leads to their progress.
pub async fn submit(visit: Visit<'_>, job: JobId, form: &Form) -> Answer {
    let context = visit.context;
    let (job, _) = lookup::load(context, job).await?;
    let visit = visit.about(&job.spec);
    let asked = RepairJob {
        run: run_ids(form.all("run"))?,
        from: form.get("from").map(str::to_owned),
        again: form.get("again").is_some(),
        force: form.get("force").is_some(),
        ..RepairJob::default()
    };
    if asked.run.is_empty() {
        return Err(Problem::malformed("the form names no run. Reload the page"));
    }
    // The planner can't know that the page is old. It would run work that a colleague has just run again, or tried in vain.
    if let Some(seen) = form.get("seen")
        && seen != version(context, &asked.run).await
    {
        return plan(&visit, &job, asked, Visited::ByButton).await;
    }
    let key = form.get("request_key").map(|key| format!("POST /ui/jobs/{}/repair {key}", job.id));
    let repairs = context.engine.for_occurrences().repairs(job.id, asked.clone(), context.caller.requester(key)).await?;
    if repairs.occurrences.iter().any(|it| it.state != RepairState::Started) {
        return show(&visit, &job, &asked, &repairs, Visited::ByButton, None);
    }
    let run = match repairs.occurrences.as_slice() {
        [only] => first_run(context, only).await,
        _ => None,
    };
    let root = repairs.occurrences.first().map_or(job.id, |it| it.job_id);
    Ok(reply::redirect(&run.map_or_else(|| format!("/ui/jobs/{root}"), |run| format!("/ui/runs/{run}"))))
}

fn asked_in(query: &Query, visit: &Visit) -> Result<RepairJob, Problem> {
    let is_set = |name: &str| query.boolean(name).map(Option::unwrap_or_default);
    // A form sends its empty field too.
    let has_since = query.one("since")?.is_some_and(|typed| !typed.trim().is_empty());
    Ok(RepairJob {
        run: run_ids(query.all("run"))?,
        all: is_set("all")?,
        since: if has_since { query.instant("since", &visit.clock.present())? } else { None },
        from: query.one("from")?.map(str::to_owned),
        again: is_set("again")?,
        force: is_set("force")?,
        ..RepairJob::default()
    })
}

fn run_ids<'a>(texts: impl Iterator<Item = &'a str>) -> Result<Vec<RunId>, Problem> {
    texts.map(|text| text.parse().map(RunId).map_err(|_| Problem::no_such_run())).collect()
}

async fn plan(visit: &Visit<'_>, job: &Job, asked: RepairJob, visited: Visited) -> Answer {
    let context = visit.context;
    if !context.caller.rights.over_job(&job.spec.name).has(Permit::Operate) {
        return Err(Problem::forbidden(format!("this needs the role `operator` on the job `{}`", job.spec.name)));
    }
    let dry_run = RepairJob { dry_run: true, ..asked.clone() };
    let repairs =
        match context.engine.for_occurrences().repairs(job.id, dry_run, context.caller.requester(None)).await.map_err(Problem::from) {
            Ok(repairs) => repairs,
            // The job has not been due yet.
            Err(problem) if problem.is(ErrorCode::NoOccurrence) => Repairs::default(),
            // If there is too much undone work, the page has the field that narrows it.
            Err(problem) if problem.is(ErrorCode::LimitReached) => {
                return show(visit, job, &asked, &Repairs::default(), Visited::OverLimit(problem.detail), None);
            }
            Err(problem) => return Err(problem),
        };
    let planned = Vec::from_iter(repairs.in_state(RepairState::Planned).map(|it| it.run_id));
    // Each occurrence costs a read. No link asks to run more than those of a grid again, or despite a doubt.
    let seen = if planned.len() <= COLUMNS_MAX { Some(version(context, &planned).await) } else { None };
    show(visit, job, &asked, &repairs, visited, seen.as_deref())
}

fn show(visit: &Visit, job: &Job, asked: &RepairJob, repairs: &Repairs, visited: Visited, seen: Option<&str>) -> Answer {
    let flow = visit.context.engine.for_flows().job_flow(job.id);
    let page = RepairPage { job, flow: &flow, asked, repairs, visited, request_key: &Uuid::new_v4().to_string(), seen };
    let verb = if asked.again { "Run again:" } else { "Repair" };
    visit.show("jobs", &format!("{verb} {}", job.spec.name), &repair(&page, &visit.clock))
}

/// It changes when a repair of one of these occurrences begins or ends.
async fn version(context: &Context, runs: &[RunId]) -> String {
    let mut ends = Vec::new();
    for run in runs {
        // The history has no run for one of several times that were skipped together.
        let occurrences = context.engine.for_occurrences().occurrences_with(*run).await.unwrap_or_default();
        ends.push(occurrences.first().map(|it| (it.run_id, it.finished_at)));
    }
    hash(&format!("{ends:?}"))
}

/// The run of the first step that the repair runs.
async fn first_run(context: &Context, started: &OccurrenceRepair) -> Option<RunId> {
    // The repair has started, so a failure to read it must not look like a refusal.
    let steps = context.engine.for_occurrences().occurrences_with(started.run_id).await.ok()?;
    steps.iter().find(|step| started.run.contains(&step.job_name)).map(|step| step.run_id)
}

//! `POST /ui/do`: the buttons for jobs, runs, backfills and folders.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, json};

use crate::api::jobs::{folders, pauses};
use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::query::folder_path;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_interface::JobChange;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{BackfillAction, ErrorCode, Folder, JobId, JobSpec, Pause, Permit, Revision, Run, RunId, RunState};

use super::{backfill, confirm, repair, start, timers};

/// The buttons of a runner.
const STARTS: [&str; 6] = ["run", "run_flow", "start", "start_flow", "again", "again_flow"];

/// `POST /ui/do`
pub async fn act(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let one = |name: &str| Some(form.text(name)).filter(|value| !value.is_empty());
    let run = || one("run").and_then(|id| uuid::Uuid::parse_str(id).ok()).map(RunId).ok_or_else(Problem::no_such_run);
    let job = || form.text("job").parse().map(JobId).map_err(|_| Problem::no_such_job());
    let (visit, back) = (Visit::of(&context, &request.headers), &form.back);
    if !STARTS.contains(&form.text("do")) {
        context.caller.check(Permit::Operate)?;
    }
    // The name of a folder may end with a space.
    let folder = form.get("folder");
    match (one("do").unwrap_or_default(), folder) {
        ("pause", Some(path)) => {
            let pause = pause(&context, one("reason"), one("until"), one("zone"))?;
            let warnings = pauses::of_folder(&context, path).await;
            if !warnings.is_empty() && one("sure").is_none() {
                return confirm::pause(&visit, form, &warnings);
            }
            pause_folder(&context, path, pause).await?
        }
        ("resume", Some(path)) => pause_folder(&context, path, None).await?,
        ("cancel", None) => drop(context.engine.cancel(run()?, context.caller.requester(None)).await?),
        (action @ ("again" | "again_flow"), None) => return run_again(&context, run()?, action == "again_flow").await,
        ("cancel_flow", None) => drop(context.engine.for_flows().cancel_flow(run()?, context.caller.requester(None)).await?),
        ("repair", None) => return repair::plan::submit(visit, job()?, form).await,
        ("mark_done", None) => return repair::mark::submit(&context, run()?, form).await,
        ("cells_repair", None) => return repair::cells::repair(&context, job()?, form),
        ("cells_mark", None) => return repair::cells::mark(visit, job()?, form).await,
        ("start" | "start_flow", None) => return start::submit(visit, job()?, form).await,
        (action @ ("skip" | "undo_skip"), None) => {
            let at = visit.clock.read_typed(form.text("at")).map_err(|why| Problem::invalid_parameter("at", why))?;
            context.engine.for_calendars().skip(job()?, Some(at), action == "undo_skip", context.caller.requester(None)).await?;
        }
        ("dismiss_timers", None) => return timers::undone::dismiss(&visit, job()?, form).await,
        ("backfill", None) => return backfill::start(&visit, job()?, form).await,
        ("pause_backfill", None) => backfill::steer(&context, form, BackfillAction::Pause).await?,
        ("resume_backfill", None) => backfill::steer(&context, form, BackfillAction::Resume).await?,
        ("cancel_backfill", None) => backfill::steer(&context, form, BackfillAction::Cancel).await?,
        (action, _) => {
            let jobs: Vec<JobId> = form.all("job").filter_map(|id| id.trim().parse().ok().map(JobId)).collect();
            if jobs.is_empty() {
                return Err(Problem::malformed("no job is selected. Select at least one"));
            }
            if let ("run" | "run_flow", [id]) = (action, jobs.as_slice())
                && visit.job(*id).is_some_and(|job| !job.spec.parameters.is_empty())
            {
                return Ok(reply::redirect(&format!("/ui/jobs/{id}/run")));
            }
            let mut dropped = Vec::new();
            for job in jobs.iter().filter(|_| action == "pause" && one("sure").is_none()) {
                dropped.extend(pauses::of_job(&context, *job).await);
            }
            if (jobs.len() > 1 || action == "delete" || !dropped.is_empty()) && one("sure").is_none() {
                return confirm::ask(&visit, action, &jobs, back, false, &dropped);
            }
            return act_on_all(&context, &visit, &jobs, form).await;
        }
    }
    Ok(reply::redirect(back))
}

/// `zone` is the one that the form has shown, because another tab may have changed the cookie since.
fn pause(context: &Context, reason: Option<&str>, until: Option<&str>, zone: Option<&str>) -> Result<Option<Pause>, Problem> {
    let until = until.map(|typed| context.clock(zone).read_typed(typed)).transpose();
    let until = until.map_err(|why| Problem::invalid_parameter("until", why))?;
    Ok(folders::checked(context, Map::from_iter([("pause".to_owned(), json!({"reason": reason, "until": until}))]))?.folder.pause)
}

async fn pause_folder(context: &Context, path: &str, pause: Option<Pause>) -> Result<(), Problem> {
    let path = context.engine.folder_meant(&folder_path(path, "folder")?).await;
    let folder = Folder { is_paused_by_hand: pause.is_some(), pause, ..folders::set_on(context, &path).await? };
    Ok(context.engine.set_folder(path, folder, context.caller.requester(None)).await?)
}

/// Runs the job of a run with the parameters of that run, and leads to the new run.
async fn run_again(context: &Context, id: RunId, is_flow: bool) -> Answer {
    let run = history::run(&context.store, &context.engine, id).await?.ok_or_else(Problem::no_such_run)?;
    let (job, _) = lookup::load(context, run.job_id).await?;
    // The root of a manual flow also has the values for later steps. An older leader would hand it those.
    let later = if context.engine.for_cluster().cluster().level >= OCCURRENCES {
        context.engine.for_flows().later_steps(job.id)
    } else {
        Vec::new()
    };
    if let Some(name) = run.parameters.keys().find(|name| later.iter().chain([&job]).all(|it| !it.spec.parameters.contains_key(*name))) {
        let why = format!(
            "this run had the parameter `{name}`, which the job no longer declares. Declare it again, or use “Run now…” on the page of the job"
        );
        return Err(Problem::new(ErrorCode::UnknownField, why));
    }
    let started = match is_flow {
        true => context.engine.for_flows().trigger_flow(job.id, run.parameters, context.caller.requester(None)).await?,
        false => {
            let own = run.parameters.into_iter().filter(|(name, _)| job.spec.parameters.contains_key(name));
            context.engine.trigger(job.id, own.collect(), context.caller.requester(None)).await?
        }
    };
    Ok(reply::redirect(&format!("/ui/runs/{}", started.run.id)))
}

async fn act_on_all(context: &Context, visit: &Visit<'_>, jobs: &[JobId], form: &Form) -> Answer {
    let (action, back) = (form.text("do"), form.back.as_str());
    let mut started = Vec::new();
    let mut failed: Vec<(JobId, Problem)> = Vec::new();
    for id in jobs {
        let result = match failed.last() {
            // Without a leader, each further job would wait for seconds and then fail, too.
            Some((_, problem)) if problem.is(ErrorCode::NoLeader) => Err(problem.clone()),
            _ => act_on(context, *id, form).await,
        };
        match result {
            Ok(run) => started.extend(run),
            Err(problem) => failed.push((*id, problem)),
        }
    }
    // The question did not know of these children or timers: they are new, or in another folder.
    let can_be_forced = |problem: &Problem| problem.is(ErrorCode::HasChildren) || problem.is(ErrorCode::HasTimers);
    if !failed.is_empty() && failed.iter().all(|(_, problem)| can_be_forced(problem)) && action == "delete" {
        let are_parents = failed.iter().any(|(_, problem)| problem.is(ErrorCode::HasChildren));
        return confirm::ask(visit, action, &failed.iter().map(|(id, _)| *id).collect::<Vec<_>>(), back, are_parents, &[]);
    }
    // The page of a single run says if it is skipped or waits.
    if let ([_], [run]) = (jobs, started.as_slice()) {
        return Ok(reply::redirect(&format!("/ui/runs/{}", run.id)));
    }
    started.retain(|run| run.state == RunState::Skipped || run.state == RunState::Queued && run.error.is_some());
    if !failed.is_empty() || !started.is_empty() {
        return confirm::report(visit, &failed, &started, jobs.len(), back);
    }
    Ok(reply::redirect(if action == "delete" { "/ui/jobs" } else { back }))
}

/// Returns the started run, if there is one.
async fn act_on(context: &Context, id: JobId, form: &Form) -> Result<Option<Run>, Problem> {
    let (engine, requester, action) = (&context.engine, context.caller.requester(None), form.text("do"));
    let change = match action {
        "run" => {
            engine.job(id).iter().try_for_each(start::check_defaults)?;
            return Ok(Some(engine.trigger(id, BTreeMap::new(), requester).await?.run));
        }
        "run_flow" => {
            engine.job(id).iter().try_for_each(start::check_defaults)?;
            return Ok(Some(engine.for_flows().trigger_flow(id, BTreeMap::new(), requester).await?.run));
        }
        "delete" if form.all("force").any(|forced| forced.parse() == Ok(id.0)) => JobChange::ForceDelete { id, expected: None },
        "delete" => JobChange::Delete { id, expected: None },
        "pause" | "resume" => {
            let (job, _) = lookup::load(context, id).await?;
            JobChange::Replace { id, expected: Some(job.revision), spec: JobSpec { is_enabled: action == "resume", ..job.spec } }
        }
        "restore" => restoration(context, id, form.text("version").parse().unwrap_or_default()).await?,
        _ => return Err(Problem::malformed("the action of this form is unknown. Reload the page")),
    };
    engine.for_job_changes().change(change, requester).await?;
    Ok(None)
}

/// Writes the old revision as a new one. Whether the job is paused does not change.
async fn restoration(context: &Context, id: JobId, version: Revision) -> Result<JobChange, Problem> {
    let (job, _) = lookup::load(context, id).await?;
    // The guard lets operators write what looks unchanged to them, so its answer would depend on the versions.
    if !context.caller.rights.over_job(&job.spec.name).has(Permit::Edit) {
        return Err(Problem::forbidden(format!("this needs the role `editor` on the job `{}`", job.spec.name)));
    }
    let old = lookup::version(context, id, version).await?;
    let old = old.ok_or_else(|| Problem::malformed("this version of the job is no longer available"))?;
    Ok(JobChange::Replace { id, expected: Some(job.revision), spec: JobSpec { is_enabled: job.spec.is_enabled, ..old } })
}

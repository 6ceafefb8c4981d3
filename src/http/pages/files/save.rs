//! Takes the steps of a plan, with the checks and the audit of the API.

use std::sync::Arc;

use futures::StreamExt;
use tokio::time::Instant;

use crate::api::jobs::{batch, folders};
use crate::api::rights::access;
use crate::api::{hooks, targets};
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::{job_json, json};
use chrono_flow_api::views::calendars::CalendarView;
use chrono_flow_api::views::fields::field;
use chrono_flow_documents::apply::StepResult;
use chrono_flow_documents::kinds::{CALENDAR, HOOK, LOCK};
use chrono_flow_documents::plan::Step;
use chrono_flow_interface::{CalendarChange, CalendarEffects, EngineError, JobChange};
use chrono_flow_model::{AccessRule, Folder, JobId};

const STEPS_AT_ONCE: usize = 64;

/// The id of a saved job, or the key that the server has created for a webhook or a hook.
pub struct Saved {
    pub job: Option<JobId>,
    pub signing_key: Option<String>,
}

impl Saved {
    fn job(id: JobId) -> Saved {
        Saved { job: Some(id), signing_key: None }
    }
}

/// Takes the steps of one turn: new jobs in one batch, all others in parallel. No step begins after `until`.
pub async fn turn(context: &Arc<Context>, steps: &[&Step], until: Instant) -> Vec<StepResult<Saved, Problem>> {
    if steps[0].creates_job() && Instant::now() < until {
        let created = batch::create_all(context, steps.iter().map(|step| step.named_fields()).collect(), None).await;
        let created = created.unwrap_or_else(|problem| vec![Err(problem); steps.len()]);
        return created.into_iter().map(|id| id.map(Saved::job).into()).collect();
    }
    let mut taking = Vec::new();
    for step in steps {
        taking.push(async move { if Instant::now() < until { one(context, step).await.into() } else { StepResult::Untried } });
    }
    futures::stream::iter(taking).buffered(STEPS_AT_ONCE).collect().await
}

async fn one(context: &Context, step: &Step) -> Result<Saved, Problem> {
    let (name, fields, now, mut signing_key) = (step.name.as_str(), step.fields.clone(), context.present(), None);
    match step.kind.key {
        "target" => signing_key = targets::set(context, name, json::read(fields, &now)?).await?.1,
        "notifications" => drop(targets::set_announcements(context, json::read(fields, &now)?).await?),
        "access" => drop(access::keep(context, AccessRule { name: name.into(), ..json::read(fields, &now)? }).await?),
        LOCK => {
            context.engine.for_flows().set_lock(name.to_owned(), Some(json::read(fields, &now)?), context.caller.requester(None)).await?
        }
        HOOK => signing_key = hooks::save(context, name, json::read(fields, &now)?).await?.1.key,
        CALENDAR => drop(set_calendar(context, step, false).await?),
        "folder" => {
            let (path, folder) = (context.engine.folder_meant(name).await, folders::checked(context, fields)?.folder);
            let old = folders::set_on(context, &path).await?;
            let old = if step.patch_beside_pause().is_some() { old } else { old.with_pause(folder.pause, false) };
            folders::save(context, &path, Folder { notify: folder.notify, ..old }, step.policy(), context.caller.requester(None)).await?;
        }
        _ => return change_job(context, step).await.map(Saved::job),
    }
    Ok(Saved { job: None, signing_key })
}

pub async fn set_calendar(context: &Context, step: &Step, is_dry_run: bool) -> Result<CalendarEffects, Problem> {
    let expected = Some(step.there[field!(CalendarView, revision)].as_u64().unwrap_or(0));
    let calendar = Some(json::read(step.fields.clone(), &context.present())?);
    let change = CalendarChange { name: step.name.clone(), calendar, expected, is_dry_run };
    Ok(context.engine.for_calendars().set_calendar(change, context.caller.requester(None)).await?)
}

async fn change_job(context: &Context, step: &Step) -> Result<JobId, Problem> {
    // The plan has no id for a job that an earlier step has created.
    let created = || Some((context.engine.job_named(&step.name)?.id, 1));
    let (id, revision) = step.known_job().or_else(created).ok_or_else(Problem::no_such_job)?;
    let current = context.engine.job(id).ok_or_else(Problem::no_such_job)?;
    let spec = job_json::parse(&step.named_fields(), Some(&current), context.reading())?;
    match context
        .engine
        .for_job_changes()
        .change(JobChange::Replace { id, expected: Some(revision), spec }, context.caller.requester(None))
        .await
    {
        Err(EngineError::Stale { .. }) => Err(Problem::stale("somebody has just changed this job. Show the plan again")),
        changed => Ok(changed.map(|_| id)?),
    }
}

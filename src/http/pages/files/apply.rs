//! Takes the steps of a plan, with the checks and the audit of the API.

use std::sync::Arc;
use std::time::Duration;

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
use chrono_flow_documents::kinds::{CALENDAR, HOOK, LOCK};
use chrono_flow_documents::plan::Step;
use chrono_flow_documents::preview::Outcome;
use chrono_flow_documents::turns::{self, Obstacles};
use chrono_flow_interface::{CalendarChange, CalendarEffects, EngineError, JobChange};
use chrono_flow_model::{AccessRule, Folder, JobId};

/// After this time, no further step begins. Proxies often give up after a minute.
const APPLYING_MAX: Duration = Duration::from_secs(30);
const STEPS_AT_ONCE: usize = 64;

/// Returns one outcome for each step. The steps are in the order of their turns.
pub async fn all(context: &Arc<Context>, steps: &mut [Step]) -> Vec<Outcome> {
    let (until, mut obstacles, mut outcomes) = (Instant::now() + APPLYING_MAX, Obstacles::new(Vec::new()), Vec::new());
    let turns: Vec<&[Step]> = turns::of(steps).collect();
    for turn in turns {
        let checks: Vec<_> = turn.iter().map(|step| obstacles.check(step)).collect();
        let free: Vec<&Step> = turn.iter().zip(&checks).filter(|(_, check)| check.is_ok()).map(|(step, _)| step).collect();
        let mut taken = take(context, &free, until).await.into_iter();
        for (step, check) in turn.iter().zip(checks) {
            let outcome = check.map_or_else(Outcome::Failed, |()| taken.next().unwrap_or(Outcome::Untried));
            if !matches!(outcome, Outcome::Done { .. }) {
                obstacles.note_failure(step);
            }
            outcomes.push(outcome);
        }
    }
    outcomes
}

/// Takes the steps of one turn.
async fn take(context: &Arc<Context>, steps: &[&Step], until: Instant) -> Vec<Outcome> {
    let failed = |problem: Problem| Outcome::Failed(problem.detail);
    if steps.first().is_some_and(|step| step.creates_job()) && Instant::now() < until {
        let created = batch::create_all(context, steps.iter().map(|step| step.named_fields()).collect(), None).await;
        let created = created.unwrap_or_else(|problem| vec![Err(problem); steps.len()]);
        return created.into_iter().map(|id| id.map_or_else(failed, job_done)).collect();
    }
    let mut taking = Vec::new();
    for step in steps {
        taking.push(async move { if Instant::now() < until { one(context, step).await.unwrap_or_else(failed) } else { Outcome::Untried } });
    }
    futures::stream::iter(taking).buffered(STEPS_AT_ONCE).collect().await
}

fn job_done(id: JobId) -> Outcome {
    Outcome::Done { job: Some(id), signing_key: None }
}

async fn one(context: &Context, step: &Step) -> Result<Outcome, Problem> {
    let (name, fields, now, mut signing_key) = (step.name.as_str(), step.fields.clone(), context.present(), None);
    match step.kind.key {
        "target" => signing_key = targets::set(context, name, json::read(fields, &now)?).await?.1,
        "notifications" => drop(targets::set_announcements(context, json::read(fields, &now)?).await?),
        "access" => drop(access::keep(context, AccessRule { name: name.into(), ..json::read(fields, &now)? }).await?),
        LOCK => context.engine.set_lock(name.to_owned(), Some(json::read(fields, &now)?), context.caller.requester(None)).await?,
        HOOK => signing_key = hooks::save(context, name, json::read(fields, &now)?).await?.1.key,
        CALENDAR => drop(set_calendar(context, step, false).await?),
        "folder" => {
            let (path, folder) = (context.engine.folder_meant(name).await, folders::checked(context, fields)?.folder);
            let old = folders::set_on(context, &path).await?;
            let old = if step.patch_beside_pause().is_some() { old } else { old.with_pause(folder.pause, false) };
            folders::save(context, &path, Folder { notify: folder.notify, ..old }, step.policy(), context.caller.requester(None)).await?;
        }
        _ => return change_job(context, step).await.map(job_done),
    }
    Ok(Outcome::Done { job: None, signing_key })
}

pub async fn set_calendar(context: &Context, step: &Step, is_dry_run: bool) -> Result<CalendarEffects, Problem> {
    let expected = Some(step.there[field!(CalendarView, revision)].as_u64().unwrap_or(0));
    let calendar = Some(json::read(step.fields.clone(), &context.present())?);
    let change = CalendarChange { name: step.name.clone(), calendar, expected, is_dry_run };
    Ok(context.engine.set_calendar(change, context.caller.requester(None)).await?)
}

async fn change_job(context: &Context, step: &Step) -> Result<JobId, Problem> {
    // The plan has no id for a job that an earlier step has created.
    let created = || Some((context.engine.job_named(&step.name)?.id, 1));
    let (id, revision) = step.known_job().or_else(created).ok_or_else(Problem::no_such_job)?;
    let current = context.engine.job(id).ok_or_else(Problem::no_such_job)?;
    let spec = job_json::parse(&step.named_fields(), Some(&current), context.reading())?;
    match context.engine.change(JobChange::Replace { id, expected: Some(revision), spec }, context.caller.requester(None)).await {
        Err(EngineError::Stale { .. }) => Err(Problem::stale("somebody has just changed this job. Show the plan again")),
        changed => Ok(changed.map(|_| id)?),
    }
}

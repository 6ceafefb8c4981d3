//! The counts of scheduled runs: how many were due, and how they ended.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, folder_path, not_allowed};
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters;
use chrono_flow_api::parameters::{FATES_FROM, FATES_TO, FOLDER, JOB};
use chrono_flow_model::fates::{STEP_MS, start_of, step_of};
use chrono_flow_model::time::{DAY_MS, SECOND_MS};
use chrono_flow_model::{Fates, JobId, Scope, Unexplained, UnixMs};

const STEP_S: u32 = (STEP_MS / SECOND_MS) as u32;
/// Maximum number of steps in one response. Five-minute steps for 30 days fit.
const STEPS_MAX: i32 = 10_000;
/// The longest step.
const STEP_S_MAX: u32 = STEP_S * STEPS_MAX as u32;
/// How many runs without a record are named.
pub const UNEXPLAINED_MAX: u32 = 100;

/// Counts of scheduled runs.
#[derive(Serialize, JsonSchema)]
pub struct FatesView {
    /// Runs that were due up to this time are counted. null: no runs are counted yet.
    counted_to: Option<UnixMs>,
    /// The sum of all steps.
    total: Fates,
    /// The counts per interval. Intervals without runs are missing.
    steps: Vec<StepView>,
    /// The newest 100 runs that were due, but are missing in the history. Normally, there are none.
    unexplained: Vec<Unexplained>,
}

#[derive(Serialize, JsonSchema)]
pub struct StepView {
    /// The start of the interval.
    at: UnixMs,
    #[serde(flatten)]
    fates: Fates,
}

/// `GET /fates`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let query = &request.query;
    let to = query.instant(FATES_TO, &context.present())?.unwrap_or_else(|| context.now_to_show());
    let from = query.instant(FATES_FROM, &context.present())?.unwrap_or(to - DAY_MS);
    let width = width(query)?;
    let (first, end) = (step_of(from), step_of(to - 1).saturating_add(1));
    if end.saturating_sub(first) > STEPS_MAX {
        return Err(not_allowed(FATES_FROM, &from.to_string(), "at most 34 days before `to`"));
    }
    let scope = match scope(query)? {
        Scope::Folder(typed) => Scope::Folder(context.engine.folder_meant(&typed).await),
        other => other,
    };
    // Read first, so that the counts cover at least this time.
    let counted_to = context.store.due_up_to().await?;
    let rows = context.store.fates(std::slice::from_ref(&scope), first, end).await?;
    let (mut total, mut steps) = (Fates::default(), BTreeMap::<i32, Fates>::new());
    for (_, step, fates) in rows {
        total += fates;
        *steps.entry((step - first) / width).or_default() += fates;
    }
    let steps = steps.into_iter().map(|(place, fates)| StepView { at: start_of(first + place * width), fates }).collect();
    let unexplained = context.store.unexplained(start_of(first), start_of(end), UNEXPLAINED_MAX).await?;
    let is_wanted = |run: &Unexplained| Scope::of_job(run.job_id, &run.job_name).any(|of| of == scope);
    let unexplained = unexplained.into_iter().filter(is_wanted).collect();
    reply::json(StatusCode::OK, &FatesView { counted_to, total, steps, unexplained })
}

/// How many five-minute steps are combined.
fn width(query: &Query) -> Result<i32, Problem> {
    let step_s = query.count(parameters::STEP_S, STEP_S, STEP_S_MAX)?;
    match step_s % STEP_S {
        0 => Ok((step_s / STEP_S) as i32),
        _ => Err(not_allowed(parameters::STEP_S, &step_s.to_string(), "a multiple of 300")),
    }
}

fn scope(query: &Query) -> Result<Scope, Problem> {
    let job: Option<i64> = query.value(JOB, "the id of a job")?;
    match (job, query.one(FOLDER)?) {
        (Some(_), Some(folder)) => Err(not_allowed(FOLDER, folder, "no `folder` together with `job`")),
        (Some(job), None) => Ok(Scope::Job(JobId(job))),
        (None, Some(folder)) => Ok(Scope::Folder(folder_path(folder, FOLDER.name)?)),
        (None, None) => Ok(Scope::All),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(text: &str) -> Query {
        Query::parse(text, &["step_s", "job", "folder"]).unwrap()
    }

    #[test]
    fn steps_are_whole_five_minutes() {
        for (text, expected) in
            [("", Some(1)), ("step_s=300", Some(1)), ("step_s=3600", Some(12)), ("step_s=301", None), ("step_s=0", None)]
        {
            assert_eq!(width(&ask(text)).ok(), expected, "{text}");
        }
    }

    #[test]
    fn runs_of_all_of_a_folder_or_of_a_job_are_counted() {
        assert_eq!(scope(&ask("")).unwrap(), Scope::All);
        assert_eq!(scope(&ask("job=7")).unwrap(), Scope::Job(JobId(7)));
        assert_eq!(scope(&ask("folder=a/b/")).unwrap(), Scope::Folder("a/b".into()));
        assert!(scope(&ask("job=7&folder=a")).is_err() && scope(&ask("job=x")).is_err());
    }
}

//! The server of the page "Import": this controller, reached through the guard.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::context::Context;
use crate::message::problem::Problem;
use chrono_flow_documents::apply::{self, Server, StepResult};
use chrono_flow_documents::existing::There;
use chrono_flow_documents::kinds::{HOOK, Kind};
use chrono_flow_documents::plan::Step;
use chrono_flow_documents::preview::Outcome;
use chrono_flow_model::input::tree::Document;

use super::existing;
use super::save::{self, Saved};

/// After this time, no further step begins. Proxies often give up after a minute.
const APPLYING_MAX: Duration = Duration::from_secs(30);

/// Reads the existing objects for the documents.
pub async fn look_up(context: &Arc<Context>, documents: &[Document]) -> Result<There, Problem> {
    let mut there = apply::look_up(&ByGuard::new(context), documents).await?;
    existing::add_flows(context, documents, &mut there).await;
    Ok(there)
}

/// Takes the steps of a preview, and returns one outcome for each.
pub async fn take_steps(context: &Arc<Context>, steps: &mut [Step]) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    // A preview has no deletions, and has already left out the jobs of folders with invalid documents.
    apply::take_steps(&mut ByGuard::new(context), steps, &[], |_, result| outcomes.push(outcome(result))).await;
    outcomes
}

fn outcome(result: StepResult<Saved, Problem>) -> Outcome {
    match result {
        StepResult::Done(Saved { job, signing_key }) => Outcome::Done { job, signing_key },
        StepResult::Failed(problem) => Outcome::Failed(problem.detail),
        StepResult::Blocked(why) => Outcome::Failed(why),
        StepResult::Untried => Outcome::Untried,
    }
}

struct ByGuard {
    context: Arc<Context>,
    steps_begin_before: Instant,
}

impl ByGuard {
    fn new(context: &Arc<Context>) -> ByGuard {
        ByGuard { context: context.clone(), steps_begin_before: Instant::now() + APPLYING_MAX }
    }
}

impl Server for ByGuard {
    type Response = Saved;
    type Error = Problem;

    /// A step stays untried when `APPLYING_MAX` is over, although none may have failed. The page shows the steps that need it as failed,
    /// with the reason.
    const UNTRIED_STEP_BLOCKS: bool = true;

    /// The plan warns if the change of a job breaks a hook.
    fn always_lists(&self, kind: &Kind) -> bool {
        kind.key == HOOK
    }

    async fn list(&self, kind: &Kind, names: &[Cow<'_, str>], there: &mut There) -> Result<(), Problem> {
        existing::add_settings(&self.context, kind, names, there).await
    }

    async fn get_jobs(&self, documents: &[Document], there: &mut There) -> Result<(), Problem> {
        existing::add_jobs(&self.context, documents, there).await
    }

    /// The time limit is for single steps, so `put` checks it.
    fn skips(&self, _: &[Step], _: bool) -> bool {
        false
    }

    async fn put(&mut self, steps: &[&Step]) -> Vec<StepResult<Saved, Problem>> {
        save::turn(&self.context, steps, self.steps_begin_before).await
    }
}

//! The server of `chrono-flow apply`, reached by HTTP. In a dry run, a rehearsal takes the steps in its place.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::api::Api;
use crate::cli::Apply;
use crate::failure::Failure;
use crate::progress::Progress;
use chrono_flow_documents::apply::{Server, StepResult};
use chrono_flow_documents::existing::There;
use chrono_flow_documents::kinds::Kind;
use chrono_flow_documents::plan::{Action, Step};
use chrono_flow_documents::rehearsal::Rehearsal;
use chrono_flow_model::JobId;
use chrono_flow_model::input::tree::Document;

use super::foresee::Foreseen;
use super::{existing, send};

pub struct ByHttp<'a> {
    api: &'a Api,
    command: &'a Apply,
    dry_run: Option<DryRun>,
    is_unreachable: bool,
}

/// Predicts the server's responses to the steps.
pub struct DryRun {
    pub rehearsal: Rehearsal,
    pub foreseen: Foreseen,
    /// The changes of jobs that would need `--force`.
    pub refusals: HashMap<JobId, Failure>,
}

impl<'a> ByHttp<'a> {
    pub fn new(api: &'a Api, command: &'a Apply) -> ByHttp<'a> {
        ByHttp { api, command, dry_run: None, is_unreachable: false }
    }

    /// A server that sends no step.
    pub fn rehearsing(api: &'a Api, command: &'a Apply, dry_run: DryRun) -> ByHttp<'a> {
        ByHttp { dry_run: Some(dry_run), ..ByHttp::new(api, command) }
    }

    fn is_pruning(&self) -> bool {
        !self.command.prune.is_empty()
    }
}

impl Server for ByHttp<'_> {
    /// The number of runs that may still start although the job is paused or deleted.
    type Response = u64;
    type Error = Failure;

    /// A step stays untried only after another has failed to reach the server. The user sees that error and the number of untried steps,
    /// and no further error for the steps that need them.
    const UNTRIED_STEP_BLOCKS: bool = false;

    fn always_lists(&self, kind: &Kind) -> bool {
        self.is_pruning() && kind.is_pruned_with_jobs()
    }

    async fn list(&self, kind: &Kind, _: &[Cow<'_, str>], there: &mut There) -> Result<(), Failure> {
        existing::add_all(self.api, kind, there)
    }

    async fn get_jobs(&self, documents: &[Document], there: &mut There) -> Result<(), Failure> {
        if self.is_pruning() {
            return existing::add_all(self.api, Kind::job(), there);
        }
        existing::add_jobs(self.api, documents, there)
    }

    fn skips(&self, turn: &[Step], has_failed: bool) -> bool {
        // A rehearsal goes on after a failure, so that it shows all errors.
        if self.dry_run.is_some() {
            return false;
        }
        // A flow can have a thousand turns, and each would wait for the server again.
        if self.is_unreachable && turn[0].rank != (0, 0) {
            return true;
        }
        self.command.all_or_nothing && has_failed
    }

    async fn put(&mut self, steps: &[&Step]) -> Vec<StepResult<u64, Failure>> {
        if let Some(dry_run) = &mut self.dry_run {
            return steps.iter().map(|step| dry_run.take(step).into()).collect();
        }
        let mut results: Vec<_> = steps.iter().map(|_| StepResult::Untried).collect();
        let progress = Progress::counting(steps.len(), doing(steps[0]));
        send::turn(self.api, steps, self.command.force, &mut |index, result| {
            progress.advance();
            self.is_unreachable |= matches!(result, Err(Failure::Unreachable(_)));
            results[index] = result.into();
        });
        results
    }
}

impl DryRun {
    fn take(&mut self, step: &Step) -> Result<u64, Failure> {
        self.rehearsal.take(step).map_err(Failure::Failed)?;
        self.foreseen.check(step)?;
        match step.known_job().and_then(|(job, _)| self.refusals.get(&job)) {
            Some(refusal) => Err(refusal.clone()),
            None => Ok(0),
        }
    }
}

/// Describes the turn that begins with this step.
fn doing(step: &Step) -> &'static str {
    match step.action {
        _ if !step.kind.is_job() => "Applying the settings",
        Action::Create => "Creating jobs",
        Action::Change => "Changing jobs",
        Action::Delete => "Deleting jobs",
    }
}

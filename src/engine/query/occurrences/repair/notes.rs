//! The lists of a plan: the steps that it selects, and the steps and values that may surprise the user. None of them refuses a repair.

use std::collections::BTreeSet;

use crate::query::flow::ancestors;
use chrono_flow_ledger::{PastFlow, RepairAction, Selection};
use chrono_flow_model::{Cause, JobId, On, RunId, Verdict};

use super::draft::{Draft, Source, Step};
use super::planner::{Planner, has_started_command};

impl Planner<'_> {
    pub(super) fn selected_steps(&self, draft: &Draft) -> Vec<String> {
        draft.selected().map(|step| self.name(step.member)).collect()
    }

    /// The steps that keep their old results, although a step before them runs again: `mail`, after a repeat of only `load`.
    pub(super) fn stale_steps(&self, draft: &Draft) -> Vec<String> {
        let mut names = Vec::new();
        for step in draft.steps() {
            if step.selection != Selection::Stale || self.was_not_needed(step.job()) {
                continue;
            }
            // Somebody has marked `mail`, and then marks `load`. Neither has run, so no result rests on an older one.
            if draft.is_mark() && self.was_marked(step.job()) {
                continue;
            }
            names.push(self.name(step.member));
        }
        // A manual run had no later steps, or was dropped before it could start them. Its repair leaves them all out, too.
        if draft.flow.members.len() == 1 {
            let later_steps = self.ledger.later_steps(self.root.job_id).into_iter().filter_map(|job| self.ledger.packed_job(job));
            names.extend(later_steps.map(|job| job.head().name.to_owned()));
        }
        names
    }

    fn was_marked(&self, job: JobId) -> bool {
        self.counted_run(job).is_some_and(|run| Verdict::of_run(run).cause == Some(Cause::MarkedDone))
    }

    /// The steps that the repair will skip. It runs the root even if that is paused.
    pub(super) fn paused_steps(&self, draft: &Draft) -> Vec<String> {
        let paused = draft.steps_to_run().filter(|step| step.job() != self.root.job_id && self.is_paused(step.job()));
        paused.map(|step| self.name(step.member)).collect()
    }

    pub(super) fn is_paused(&self, job: JobId) -> bool {
        let Some(job) = self.ledger.packed_job(job) else { return false };
        let head = job.head();
        !head.is_enabled || self.ledger.paused_until(head.name) > Some(self.now)
    }

    /// The steps that have run in this flow, and may have undone work on which the repair builds. For example, a clean-up has deleted
    /// the file of `extract`, and the repair begins with `load`.
    pub(super) fn steps_that_may_have_undone_work(&self, draft: &Draft) -> Vec<String> {
        let keeps_parts = matches!(draft.action, RepairAction::RepeatRest(_));
        let keeps_steps = draft.steps().any(|step| !step.is_final() && step.is_kept_success());
        let has_ordinary_work = draft.selected().any(|step| !step.is_final());
        let builds_on_old_work = (keeps_parts || keeps_steps) && has_ordinary_work;
        if !builds_on_old_work {
            return Vec::new();
        }
        let mut names = Vec::new();
        for step in draft.steps() {
            // The roll-back of a fan-out may have undone the parts that had succeeded.
            let is_roll_back = step.member.after.iter().any(|edge| edge.on == On::Failure);
            let may_undo = step.is_final() || (keeps_parts && is_roll_back);
            if may_undo && self.has_unclear_run(draft.id, step.job()) {
                names.push(self.name(step.member));
            }
        }
        names
    }

    /// Whether a handler has started in this flow, and neither its job nor its row says what it has undone.
    fn has_unclear_run(&self, flow: RunId, job: JobId) -> bool {
        match self.ledger.occurrences().undoes(job) {
            Some(false) => return false,
            Some(true) if !self.root.verdict().has_work_left() => return false,
            Some(true) | None => {}
        }
        let started = self.family.runs.iter().filter(|run| run.job_id == job && run.started_at.is_some() && !run.rolls_back);
        started.filter_map(|run| run.flow.as_ref()).any(|place| place.id == flow)
    }

    /// The old values that a step gets although its parent runs again, unless that writes them anew. The history does not say which
    /// step wrote a value, so the plan can't drop those of the parent.
    pub(super) fn reused_values(&self, draft: &Draft, past: Option<&PastFlow>) -> Vec<String> {
        let Some(past) = past else { return Vec::new() };
        let mut names = BTreeSet::new();
        for step in draft.selected().filter(|step| draft.has_selected_parent(*step)) {
            let Some(values) = past.parameters.get(&step.number) else { continue };
            let defaults = self.declared(step.job());
            for (name, value) in values {
                let is_default = defaults.get(name).and_then(Option::as_ref) == Some(value);
                if !is_default {
                    names.insert(name.clone());
                }
            }
        }
        names.into_iter().collect()
    }

    /// The parameters that get their defaults, because an edit has added them since the step ran. `extract` may have written `ROWS`
    /// all along, but the history has no value, since `load` did not declare it then.
    pub(super) fn added_parameters(&self, draft: &Draft) -> Vec<String> {
        // A kept flow still has all that its steps have written.
        if draft.source == Source::Ledger {
            return Vec::new();
        }
        let mut names = BTreeSet::new();
        for step in draft.selected() {
            let added = self.defaults_added_since_run(step.job());
            if !added.is_empty() && follows_kept_success(draft, step) {
                names.extend(added);
            }
        }
        names.into_iter().collect()
    }

    fn defaults_added_since_run(&self, job: JobId) -> Vec<String> {
        let Some(run) = self.counted_run(job) else { return Vec::new() };
        let is_edited = self.ledger.packed_job(job).is_some_and(|job| job.head().revision != run.job_revision);
        if !is_edited || !has_started_command(run) {
            return Vec::new();
        }
        let added = self.declared(job).into_iter().filter(|(name, default)| default.is_some() && !run.parameters.contains_key(name));
        added.map(|(name, _)| name).collect()
    }
}

fn follows_kept_success(draft: &Draft, step: Step<'_>) -> bool {
    let is_kept = |job: JobId| draft.steps().any(|other| other.job() == job && !other.is_selected());
    ancestors(&draft.flow, step.job()).into_iter().any(|ancestor| ancestor.has_succeeded() && is_kept(ancestor.job))
}

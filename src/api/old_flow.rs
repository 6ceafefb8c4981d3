//! Warns of a resume, a repeat or a mark that goes on in the flow as it began. `repair` needs none of this: it runs today's flow. Pure.
//!
//! A step that the reader may not see has no id and no name, and no warning names it.

use std::collections::BTreeSet;

use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Flow, JobFlow, JobId, On, RunState, Stage, Step, StepEdge, Trigger, Verdict};

/// A flow that keeps its edges, and the work that has succeeded.
pub struct OldFlow<'a> {
    pub flow: &'a Flow,
    /// The flow that its root is in today.
    pub today: &'a JobFlow,
    /// This step and all after it run anew, even if they have succeeded.
    pub from: Option<JobId>,
}

/// A parent, its child, and the condition between them.
type Edge = (Option<JobId>, Option<JobId>, &'static str);

impl OldFlow<'_> {
    /// An edit has added, removed or moved a step, or has put a job before the root (PROTOCOL I2).
    pub fn edited_edges(&self) -> Option<String> {
        let root = self.flow.steps.first()?.job_id?;
        // A flow of one step may have left out the others on purpose. A lost flow does not know all its steps.
        if self.flow.steps.len() == 1 || self.flow.state == RunState::Lost {
            return None;
        }
        let then = edges_from(root, &Vec::from_iter(self.flow.steps.iter().map(|step| (step.job_id, &step.after[..]))));
        let today = edges_from(root, &Vec::from_iter(self.today.steps.iter().map(|step| (step.job_id, &step.after[..]))));
        if then == today && !self.has_root_become_step() {
            return None;
        }
        Some("This flow was edited since it began, and goes on with its old steps and edges. `chrono-flow repair` runs today's.".into())
    }

    fn has_root_become_step(&self) -> bool {
        let Some(root) = self.flow.steps.first().and_then(|root| root.run.as_ref()) else { return false };
        // Other work can begin at any step, so a parent is no sign of an edit.
        let is_scheduled = root.key.is_none() && root.trigger != Trigger::Manual;
        is_scheduled && self.today.steps.iter().any(|step| step.job_id == Some(root.job_id) && !step.after.is_empty())
    }

    /// `load` has failed with the default `MONTH=2026-11`, and an edit has moved that on. A resume loads December, and shows November
    /// as done. It stays so, because that is also the way to mend a wrong default (PROTOCOL K4).
    pub fn changed_defaults(&self) -> Option<String> {
        let mut changed = BTreeSet::new();
        for (number, step) in self.flow.steps.iter().enumerate() {
            // A final step runs in each round, even if it has succeeded.
            if step.state != Some(RunState::Succeeded) || Stage::of(&step.after).is_final() || self.runs_anew(number) {
                changed.extend(&step.changed_defaults);
            }
        }
        if changed.is_empty() {
            return None;
        }
        let names = quoted(changed);
        Some(format!("After an edit, a resume gets today's default of {names}. `chrono-flow repair` keeps the one that the work had."))
    }

    /// The kept results and values that don't fit the steps that run now.
    pub fn kept_results(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (number, step) in self.flow.steps.iter().enumerate() {
            let Some(name) = &step.job_name else { continue };
            let keeps_own_work = !self.runs_anew(number);
            // After `from`, a step that runs anew can write the value.
            let builds_on_old_values = step.job_id == self.from || (keeps_own_work && has_work_left(step));
            if builds_on_old_values && !step.new_parameters.is_empty() {
                let names = quoted(&step.new_parameters);
                warnings
                    .push(format!("An edit has added {names} to `{name}`. No earlier step has written a value, so it gets the default."));
            }
            // `extract` has failed, its fallback `use-cache` has succeeded, and `load-cache` after that has failed.
            if keeps_own_work && has_work_left(step) && self.with_ancestors(number).any(has_handled_failure) {
                warnings
                    .push(format!("`{name}` follows a step for the failure of another one. It runs even if that failure is now mended."));
            }
            if !keeps_own_work || !is_half_done(step) {
                continue;
            }
            if self.today.steps.iter().any(|today| today.job_id == step.job_id && today.fan_out.is_none()) {
                warnings.push(format!("`{name}` no longer fans out. It runs as one command, although some of its parts have succeeded."));
            } else if self.with_ancestors(number).any(|earlier| earlier.job_id != step.job_id && has_work_left(earlier)) {
                // It follows a failed step with `on: done` (PROTOCOL I5).
                warnings.push(format!("An earlier step may write other values than the good parts of `{name}` have had. Those stay."));
            }
        }
        warnings
    }

    fn runs_anew(&self, number: usize) -> bool {
        self.from.is_some() && self.with_ancestors(number).any(|step| step.job_id == self.from)
    }

    /// A step and all that it waits for.
    fn with_ancestors(&self, of: usize) -> impl Iterator<Item = &Step> {
        let mut numbers = BTreeSet::from([of]);
        for (number, step) in self.flow.steps.iter().enumerate().take(of + 1).rev() {
            if numbers.contains(&number) {
                numbers.extend(step.after.iter().map(|edge| edge.step as usize));
            }
        }
        numbers.into_iter().filter_map(|number| self.flow.steps.get(number))
    }
}

/// The edges between a job and all steps after it. A manual flow that began in the middle never had the others. Parents come first.
fn edges_from(root: JobId, steps: &[(Option<JobId>, &[StepEdge])]) -> BTreeSet<Edge> {
    let mut edges = BTreeSet::new();
    let mut reached = BTreeSet::new();
    for (number, (job, after)) in steps.iter().enumerate() {
        if *job == Some(root) {
            reached.insert(number);
        }
        for edge in *after {
            if reached.contains(&(edge.step as usize)) {
                reached.insert(number);
                edges.insert((steps[edge.step as usize].0, *job, edge.on.name()));
            }
        }
    }
    edges
}

/// Whether some parts of a fan-out have succeeded, and others have not.
pub fn is_half_done(step: &Step) -> bool {
    step.state != Some(RunState::Succeeded) && step.parts.iter().any(|part| part.state == Some(RunState::Succeeded))
}

fn has_handled_failure(step: &Step) -> bool {
    step.state == Some(RunState::Succeeded) && step.after.iter().any(|edge| edge.on == On::Failure)
}

/// False for a step without a run, or whose run the reader may not see.
fn has_work_left(step: &Step) -> bool {
    step.run.as_ref().is_some_and(|run| Verdict::of_run(run).has_work_left())
}

fn quoted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    some_of(names.into_iter().map(|name| format!("`{name}`")))
}

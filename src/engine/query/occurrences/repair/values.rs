//! Refuses a repair in which a step would lack a value, refuse one, or get one from a step that may not write it.

use std::collections::BTreeSet;

use crate::query::flow::{ancestors, up_to};
use chrono_flow_ledger::PastFlow;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::{Reason, Values};

use super::draft::{Draft, Source, Step};
use super::past::handles_failure_of_marked;
use super::plan::Objection;
use super::planner::Planner;

impl Planner<'_> {
    /// A flow from the history has its old edges, but the right to add a parameter was checked only for those of today. For example,
    /// `billing/load` has stopped following `sales/extract`, and has then added the parameter `TARGET`. In the old flow, a command of
    /// `sales` could write that parameter.
    pub(super) fn check_old_edges(&self, draft: &Draft) -> Result<(), Objection> {
        if draft.source != Source::History {
            return Ok(());
        }
        for step in &draft.flow.members {
            let Some(job) = self.ledger.job(step.job) else { continue };
            if job.revision == step.revision {
                continue;
            }
            let run = self.counted_run(step.job);
            let had = |name: &String| run.is_some_and(|run| run.parameters.contains_key(name));
            let Some(added) = job.spec.parameters.keys().find(|name| !had(name)) else { continue };

            let ancestors_today = up_to(self.ledger, &[&job.spec.name]);
            let folder = split(&job.spec.name).0;
            for earlier in ancestors(&draft.flow, step.job) {
                if !ancestors_today.contains(&earlier.job) && split(&self.name(earlier)).0 != folder {
                    return Err(Objection::ValueForeign { step: self.name(step), parameter: added.clone() });
                }
            }
        }
        Ok(())
    }

    /// A repeat gives the old values to today's revision. If that refuses one, work that was done would turn into a failure.
    pub(super) fn check_old_values(&self, draft: &Draft, past: Option<&PastFlow>) -> Result<(), Objection> {
        for step in draft.selected() {
            // Only for these two are all values known here. Other steps can get new values from a step that runs before them, or
            // values that a kept flow has written. The worker checks those.
            let is_root = step.number == 0;
            let is_first_in_past_flow = past.is_some() && !step.is_final() && !draft.has_selected_parent(step);
            if !is_root && !is_first_in_past_flow {
                continue;
            }
            let Some(job) = self.ledger.job(step.job()) else { continue };
            let mut given = draft.flow.parameters.as_deref().cloned().unwrap_or_default();
            if let Some(old) = old_parameters(past, step) {
                given.extend(old.clone());
            }
            job.spec.declared().check(&given).map_err(|refusal| Objection::ValueOutdated { step: self.name(step.member), refusal })?;
        }
        Ok(())
    }

    /// The values of a mark stand in for those that the command would have written. Later steps must declare and accept each, and
    /// need no other. Returns the parameters that get their defaults.
    pub(super) fn check_values_of_mark(&self, draft: &Draft, past: Option<&PastFlow>, values: &Values) -> Result<Vec<String>, Objection> {
        for name in values.keys() {
            if !draft.steps_to_run().any(|step| self.declared(step.job()).contains_key(name)) {
                return Err(Objection::ValueUnused(name.clone()));
            }
        }
        // `extract` has failed, and somebody marks `load`. Then `extract` has written nothing either, so a default would be a guess.
        let is_ahead_of_parent = marks_step_without_turn(draft);
        let mut defaulted = BTreeSet::new();
        for step in draft.steps_to_run() {
            if handles_failure_of_marked(draft, step) || self.was_not_needed(step.job()) {
                continue;
            }
            let Some(job) = self.ledger.job(step.job()) else { continue };
            let mut given = values.clone();
            if waits_for_step_to_run(draft, step) {
                // An empty value says that a step in between writes it. So the rule of the parameter does not apply to it.
                given.retain(|_, value| !value.is_empty());
            }
            job.spec.declared().check_given(&given).map_err(|refusal| Objection::ValueRefused { step: self.name(step.member), refusal })?;

            for parameter in job.spec.declared().iter() {
                if values.contains_key(parameter.name) || flow_has_value(draft, past, step, parameter.name) {
                    continue;
                }
                let is_needed = if parameter.default.is_some() { is_ahead_of_parent } else { !parameter.is_optional() };
                if is_needed {
                    return Err(Objection::ValueMissing { step: self.name(step.member), parameter: parameter.name.to_owned() });
                }
                defaulted.insert(parameter.name.to_owned());
            }
        }
        Ok(defaulted.into_iter().collect())
    }
}

fn old_parameters<'a>(past: Option<&'a PastFlow>, step: Step<'_>) -> Option<&'a Values> {
    past?.parameters.get(&step.number)
}

/// Whether a marked step was skipped because of a step before it.
fn marks_step_without_turn(draft: &Draft) -> bool {
    let marked = draft.steps().filter(|step| draft.action.marks(step.job()));
    marked.filter_map(|step| step.member.end).any(|end| end.reason == Some(Reason::Upstream))
}

/// Whether another command of the repair runs before this step: a parent, or any step of an earlier stage.
fn waits_for_step_to_run(draft: &Draft, step: Step<'_>) -> bool {
    draft.steps_to_run().any(|other| {
        let is_parent = step.member.after.iter().any(|edge| edge.step == other.number);
        is_parent || other.member.stage() < step.member.stage()
    })
}

/// Whether the flow was given this parameter, the step had it before, or any step has written it.
fn flow_has_value(draft: &Draft, past: Option<&PastFlow>, step: Step<'_>, name: &str) -> bool {
    let given = [draft.flow.parameters.as_deref(), old_parameters(past, step)];
    given.into_iter().flatten().any(|values| values.contains_key(name)) || draft.steps().any(|other| other.member.values.contains_key(name))
}

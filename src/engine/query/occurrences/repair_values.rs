//! The values of a repair: those that the history gives back to a flow, and those that a step would lack or refuse (PROTOCOL K4). Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::query::flow::ancestors;
use chrono_flow_ledger::{End, Group, Member, PastFlow, RepairAction, Selection};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::occurrences::history::parts_of;
use chrono_flow_model::{JobId, Occurrence, On, Reason, Run, Trigger, Values, Verdict};

use super::repair::{Objection, Planner, member_of};

impl Planner<'_> {
    pub(super) fn past(&self, flow: &Group, selections: &[Selection], action: &RepairAction) -> Result<PastFlow, Objection> {
        let Occurrence { moved_from, is_manual, .. } = *self.root;
        let mut past = PastFlow {
            steps: flow.clone(),
            parts: BTreeMap::new(),
            parameters: BTreeMap::new(),
            moved_from,
            found_by: self.family.found_by(),
            is_manual,
            worker: self.worker(),
            undone: self.family.occurrences.iter().filter(|it| it.verdict().leaves_timer_undone()).map(|it| it.job_id).collect(),
            had_work: self.family.runs.iter().filter(|run| Verdict::of_run(run) == Verdict::DONE).map(|run| run.job_id).collect(),
        };
        // The values of the steps that don't run again went with the flow.
        let has_lost_values = flow.members.iter().zip(selections).any(|(step, it)| step.has_succeeded() && !it.is_selected());
        for ((step, selection), number) in flow.members.iter().zip(selections).zip(0..) {
            let Some(run) = self.counted(step.job).filter(|_| step.end.is_some()) else { continue };
            if run.has_parts() && !step.has_succeeded() {
                let parts = Vec::from_iter(parts_of(run, &self.family.runs).values().map(|part| member_of(part, End::of(part))));
                if run.flow.as_ref().and_then(|place| place.parts) == Some(parts.len() as u32) {
                    past.parts.insert(number, self.group(parts, run));
                }
            }
            if number == 0 || !has_lost_values {
                continue;
            }
            let (mut known, mut gone) = self.earlier_parameters(flow, step, run);
            // A step before it was repeated alone since, and may have written other values.
            if self.is_stale(flow, selections, step, run) {
                gone.extend(std::mem::take(&mut known).into_keys());
            }
            if let RepairAction::MarkDone { jobs, values, .. } = action {
                gone.retain(|name| !values.contains_key(name) && !jobs.contains(&step.job) && !self.is_for_failure_of(flow, step, jobs));
            }
            // A later resume can run any step that has work left.
            if let Some(name) = gone.pop().filter(|_| selection.is_selected() || !step.has_succeeded() && !self.is_needless(step.job)) {
                return Err(Objection::ValueGone(self.name(step), name));
            }
            past.parameters.extend((!known.is_empty()).then_some((number, known)));
        }
        Ok(past)
    }

    /// Whether an ancestor that does not run again has run after this step.
    fn is_stale(&self, flow: &Group, selections: &[Selection], step: &Member, run: &Run) -> bool {
        let round = |run: &Run| run.flow.as_ref().map(|place| place.resumes);
        let mut ancestors = BTreeSet::from_iter(step.after.iter().map(|edge| edge.step as usize));
        while let Some(number) = ancestors.pop_last() {
            let Some(ancestor) = flow.members.get(number) else { continue };
            if !selections[number].is_selected() && self.counted(ancestor.job).is_some_and(|its| round(its) > round(run)) {
                return true;
            }
            ancestors.extend(ancestor.after.iter().map(|edge| edge.step as usize).filter(|parent| *parent < number));
        }
        false
    }

    fn is_for_failure_of(&self, flow: &Group, step: &Member, parents: &[JobId]) -> bool {
        let is_parent = |number: u32| flow.members.get(number as usize).is_some_and(|it| parents.contains(&it.job));
        step.after.iter().any(|edge| edge.on == On::FlowFailure || edge.on == On::Failure && is_parent(edge.step))
    }

    /// The parameters that a step had or would have had, and the names of those that the history can't tell.
    fn earlier_parameters(&self, flow: &Group, step: &Member, run: &Run) -> (Values, Vec<String>) {
        let has_started = |run: &&Run| run.started_at.is_some() && run.trigger != Trigger::MarkDone;
        // A mark has no parameters, but the try before it has.
        let run = run.retry_of.filter(|_| run.trigger == Trigger::MarkDone).and_then(|before| self.family.run(before)).unwrap_or(run);
        let is_unchanged = self.ledger.packed_job(step.job).is_some_and(|job| job.head().revision == run.job_revision);
        // A parent that fails writes no values. So its roll-back gets what the parent was given.
        let failing = step.after.iter().filter(|edge| edge.on == On::Failure && step.after.len() == 1);
        // A final step gets what another final step was given, or else the last step before it.
        let number = run.flow.as_ref().map_or(0, |place| place.step as usize);
        let sources =
            failing.map(|edge| edge.step as usize).chain(flow.sources_of_final(number).rev()).filter_map(|it| flow.members.get(it));
        let is_twin =
            |other: &&Arc<Member>| step.stage().is_final() && other.stage().is_final() && split(&other.name).0 == split(&step.name).0;
        let sources = flow.members.iter().filter(is_twin).chain(sources).filter_map(|source| self.counted(source.job));
        let sources = Vec::from_iter(sources.filter(has_started));
        let of_parent = |name: &String| {
            sources
                .iter()
                .find_map(|it| it.parameters.get(name).filter(|value| self.declared(it.job_id).get(name) != Some(&Some((*value).clone()))))
        };

        let mut known = Values::new();
        let mut gone = Vec::new();
        for (name, default) in self.declared(step.job) {
            match if has_started(&run) { run.parameters.get(&name) } else { of_parent(&name) } {
                Some(value) => drop(known.insert(name, value.clone())),
                None if has_started(&run) && (is_unchanged || default.is_some()) => {}
                None => gone.push(name),
            }
        }
        (known, gone)
    }

    /// The values of a mark must be those that later steps need. Returns the parameters that get their defaults.
    pub(super) fn check_values(
        &self,
        flow: &Group,
        selections: &[Selection],
        past: Option<&PastFlow>,
        marked: &[JobId],
        values: &Values,
    ) -> Result<Vec<String>, Objection> {
        let later = || {
            flow.members
                .iter()
                .zip(0..)
                .zip(selections)
                .filter(|((step, _), it)| it.is_selected() && !marked.contains(&step.job))
                .map(|(step, _)| step)
        };
        if let Some(name) = values.keys().find(|name| later().all(|(step, _)| !self.declared(step.job).contains_key(*name))) {
            return Err(Objection::ValueUnused(name.clone()));
        }
        // Earlier steps have not written their values either, so a default would be a guess.
        let is_ahead =
            flow.members.iter().any(|step| marked.contains(&step.job) && step.end.is_some_and(|end| end.reason == Some(Reason::Upstream)));
        let mut defaulted = BTreeSet::new();
        for (step, number) in later().filter(|(step, _)| !self.is_for_failure_of(flow, step, marked) && !self.is_needless(step.job)) {
            let given = [Some(values), flow.parameters.as_deref(), past.and_then(|past| past.parameters.get(&number))];
            let has_source = |name: &str| {
                given.iter().flatten().any(|it| it.contains_key(name)) || flow.members.iter().any(|it| it.values.contains_key(name))
            };
            let Some(job) = self.ledger.job(step.job) else { continue };
            // An empty value stands for one that a step in between writes.
            let has_step_between =
                later().any(|(other, its)| other.stage() < step.stage() || step.after.iter().any(|edge| edge.step == its));
            let mut meant = values.clone();
            meant.retain(|_, value| !(value.is_empty() && has_step_between));
            job.spec.declared().check_given(&meant).map_err(|refusal| Objection::ValueRefused(self.name(step), refusal))?;
            for parameter in job.spec.declared().iter().filter(|parameter| !has_source(parameter.name)) {
                let is_needed = if parameter.default.is_some() { is_ahead } else { !parameter.is_optional() };
                if is_needed {
                    return Err(Objection::ValueMissing(self.name(step), parameter.name.to_owned()));
                }
                defaulted.insert(parameter.name.to_owned());
            }
        }
        Ok(Vec::from_iter(defaulted))
    }

    /// A refused value would turn work that was done into a failure. The values that a kept flow has written are left to the worker.
    pub(super) fn check_old_values(&self, flow: &Group, selections: &[Selection], past: Option<&PastFlow>) -> Result<(), Objection> {
        for (step, number) in flow.members.iter().zip(0..).filter(|(_, number)| selections[*number as usize].is_selected()) {
            let Some(job) = self.ledger.job(step.job) else { continue };
            let mut given = flow.parameters.as_deref().cloned().unwrap_or_default();
            let is_first = !step.stage().is_final() && step.after.iter().all(|edge| !is_selected(selections, edge.step));
            if number == 0 || is_first && past.is_some() {
                given.extend(past.and_then(|past| past.parameters.get(&number)).cloned().unwrap_or_default());
                job.spec.declared().check(&given).map_err(|refusal| Objection::ValueOutdated(self.name(step), refusal))?;
            }
        }
        Ok(())
    }

    /// The values from the history that a step gets unless a repeated step writes them anew. The history does not say who wrote them.
    pub(super) fn reused(&self, past: &PastFlow, selections: &[Selection]) -> Vec<String> {
        let mut names = BTreeSet::new();
        for (number, values) in past.parameters.iter().filter(|(number, _)| is_selected(selections, **number)) {
            let step = &past.steps.members[*number as usize];
            let defaults = self.declared(step.job);
            let written = values.iter().filter(|(name, value)| defaults.get(*name).and_then(Option::as_ref) != Some(value));
            names
                .extend(written.filter(|_| step.after.iter().any(|edge| is_selected(selections, edge.step))).map(|(name, _)| name.clone()));
        }
        Vec::from_iter(names)
    }

    /// The parameters that steps have got since their runs. An ancestor that does not run again may have written them.
    pub(super) fn new_parameters(&self, flow: &Group, selections: &[Selection]) -> BTreeSet<String> {
        let is_kept = |step: &Member| flow.members.iter().zip(selections).any(|(it, chosen)| it.job == step.job && !chosen.is_selected());
        let mut names = BTreeSet::new();
        for (step, _) in flow.members.iter().zip(selections).filter(|(_, it)| it.is_selected()) {
            let is_edited = |run: &&Run| self.ledger.packed_job(step.job).is_some_and(|job| job.head().revision != run.job_revision);
            let started = self.counted(step.job).filter(|run| run.started_at.is_some() && run.trigger != Trigger::MarkDone);
            let Some(run) = started.filter(is_edited) else { continue };
            let added =
                self.declared(step.job).into_iter().filter(|(name, default)| default.is_some() && !run.parameters.contains_key(name));
            let added = Vec::from_iter(added.map(|(name, _)| name));
            if !added.is_empty() && ancestors(flow, step.job).into_iter().any(|it| it.has_succeeded() && is_kept(it)) {
                names.extend(added);
            }
        }
        names
    }
}

fn is_selected(selections: &[Selection], step: u32) -> bool {
    selections.get(step as usize).is_some_and(|it| it.is_selected())
}

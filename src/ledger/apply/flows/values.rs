//! Hands the values of commands to later steps (PROTOCOL I5).

use std::sync::Arc;

use crate::apply::parameters::OF_EVENT;
use crate::apply::turn::Turn;
use crate::groups::{FlowState, Group, GroupId, Member};
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::flows::member::{
    CAUSE_VARIABLE, FLOW_ID_VARIABLE, LAST_SUCCESS_VARIABLE, RESULT_VARIABLE, SHARD_VARIABLE, SHARDS_VARIABLE,
};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::runs::timer::{KEY_ENTRY, KEY_VARIABLE};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Cause, On, Outcome, RunId, RunState, StepEdge, UnixMs, Values, limits};

impl Ledger {
    /// The parameters of a run as its worker gets them: with the variables of a member, and the last success.
    pub fn variables(&self, run: RunId) -> Option<Values> {
        let mut given = self.parameters(run).map(|given| Values::clone(given));
        // A manual flow can have values that only later steps declare. Their editors must not set variables of the root.
        if let Some(given) = &mut given
            && let Some(job) = self.open.get(&run).filter(|run| run.is_by_hand).and_then(|run| run.job(self))
        {
            let declared = job.parameters();
            given.retain(|name, _| declared.contains_key(name) || name.starts_with(OF_EVENT));
        }
        if let Some(key) = self.key_of(run) {
            let given = given.get_or_insert_default();
            given.remove(KEY_ENTRY);
            given.insert(KEY_VARIABLE.into(), key.into());
        }
        if let Some(due) = self.open.get(&run).and_then(|run| self.covered_up_to(self.coverage_source(run)?)) {
            given.get_or_insert_default().insert(LAST_SUCCESS_VARIABLE.into(), due.to_string());
        }
        if let Some(day) = self.open.get(&run).and_then(|run| self.days().variables(run)) {
            given.get_or_insert_default().extend(day);
        }
        let Some(place) = self.membership(run) else { return given };
        let mut variables = given.unwrap_or_default();
        variables.insert(FLOW_ID_VARIABLE.into(), place.id.to_string());
        if let (Some(part), Some(parts)) = (place.part, place.parts) {
            variables.extend([(SHARD_VARIABLE.into(), part.to_string()), (SHARDS_VARIABLE.into(), parts.to_string())]);
        }
        if let Some(verdict) = self.flows.verdict_before(run) {
            variables.insert(RESULT_VARIABLE.into(), verdict.result.name().into());
            variables.insert(CAUSE_VARIABLE.into(), verdict.cause.map_or("", Cause::name).into());
        }
        Some(variables)
    }

    /// Keeps the values of a successful attempt with its step.
    pub(crate) fn take_values(&mut self, run: RunId, values: Values, outcome: &mut Outcome) {
        // An earlier attempt may have brought its values late (PROTOCOL F3).
        let step = self.flows.seats.get(&run).map(|seat| seat.place()).filter(|(id, _)| id.step.is_none() && self.level() >= OCCURRENCES);
        step.and_then(|place| self.flows.member_mut(place)).into_iter().for_each(|step| step.values.clear());
        if let Some(place) = self.membership(run).filter(|_| outcome.state == RunState::Succeeded)
            && !self.flows.merge_values(place.id, place.step, values)
        {
            (outcome.state, outcome.reason) = (RunState::Failed, None);
            outcome.error = Some(format!("the values of all parts have more than {} KiB", limits::FAN_OUT_VALUES_BYTES_MAX / 1024));
        }
    }

    /// Fills the parameters that the current revision of a step declares. If ancestors disagree, fails the run and returns false.
    pub(super) fn hand_values(&mut self, turn: &mut Turn, at: UnixMs, run: &OpenRun) -> bool {
        match values_for(self, run) {
            None => {}
            Some(Ok(values)) if values.is_empty() => drop(self.parameters.remove(&run.id)),
            Some(Ok(values)) => drop(self.parameters.insert(run.id, Arc::new(values))),
            Some(Err(cause)) => {
                self.end(turn, run, &Outcome { error: Some(cause), ..Outcome::unstarted(RunState::Failed, None, at) });
                self.tell_end(run.id);
                return false;
            }
        }
        true
    }

    /// Fails a resumed fan-out, and returns false, if it was handed other values than its parts that have succeeded. Later steps would
    /// get the new ones, for which no part has worked. After other edges than `success`, it goes on with the old ones, as in release 3.
    pub(super) fn keeps_values(&mut self, turn: &mut Turn, at: UnixMs, run: &OpenRun) -> bool {
        let Some(name) = changed_value(self, run).filter(|_| !mutation::is(Mutation::MixesValues)) else { return true };
        let cause =
            format!("`{name}` has got another value since some of its parts succeeded. Resume from this step, to run all parts again");
        self.end(turn, run, &Outcome { error: Some(cause), ..Outcome::unstarted(RunState::Failed, None, at) });
        self.tell_end(run.id);
        false
    }
}

/// A parameter for which a fan-out was handed another value than its parts that have succeeded.
fn changed_value(ledger: &Ledger, run: &OpenRun) -> Option<String> {
    let place = ledger.membership(run.id).filter(|place| place.step > 0 && ledger.level() >= OCCURRENCES)?;
    ledger.group(place.id).filter(|flow| follows_only_successes(flow, place.step as usize))?;
    let parts = ledger.parts_of(place.id, place.step).filter(|parts| parts.members.iter().any(|part| part.has_succeeded()))?;
    let job = ledger.jobs.get(&run.job)?;
    // An edit may have added the parameter, or changed its default, in order to mend the other parts.
    let is_unedited = parts.members.iter().all(|part| part.revision == job.head().revision);
    let handed = ledger.parameters(run.id);
    let has_changed = |name: &String, default: Option<&String>| match (
        parts.parameters.as_ref().and_then(|old| old.get(name)),
        handed.and_then(|new| new.get(name)),
    ) {
        (Some(old), Some(new)) => old != new,
        (old, new) => is_unedited && old.or(default) != new.or(default),
    };
    job.parameters().into_iter().find(|(name, default)| has_changed(name, default.as_ref())).map(|(name, _)| name)
}

/// Whether all edges on the way to this step are `on: success`.
fn follows_only_successes(flow: &Group, step: usize) -> bool {
    let mut is_so: Vec<bool> = Vec::new();
    for member in &flow.members {
        is_so.push(member.after.iter().all(|edge| edge.on == On::Success && is_so.get(edge.step as usize) == Some(&true)));
    }
    is_so.get(step) == Some(&true)
}

/// None for a run without ancestors.
fn values_for(ledger: &Ledger, run: &OpenRun) -> Option<Result<Values, String>> {
    let place = ledger.membership(run.id).filter(|place| place.step > 0)?;
    let (flow, mut declared) = (ledger.group(place.id)?, ledger.jobs.get(&run.job)?.parameters());
    if mutation::is(Mutation::PassesAllValues) {
        declared.extend(flow.members.iter().flat_map(|member| member.values.keys()).map(|name| (name.clone(), None)));
    }
    if place.part.is_some() {
        // An earlier assignment has left the part only the values that its revision declared.
        let all = ledger.parts_of(place.id, place.step).filter(|_| ledger.level() >= OCCURRENCES).and_then(|it| it.parameters.as_ref());
        let of_whole = all.into_iter().chain(ledger.parameters(run.id)).flat_map(|given| Values::clone(given));
        return Some(Ok(of_whole.filter(|(name, _)| declared.contains_key(name)).collect()));
    }
    let round = ledger.flows.rounds.get(&place.id);
    let earlier = round.and_then(|round| round.parameters.get(&place.step));
    let old_defaults = round.and_then(|round| round.defaults.get(&place.step));
    let given = |name: &str| [earlier, flow.parameters.as_deref(), old_defaults].into_iter().find_map(|given| given?.get(name)).cloned();
    let value = |name: String| {
        let writers = nearest_writers(flow, place.step as usize, &name);
        let Some(first) = writers.first() else { return Some(Ok((name.clone(), given(&name)?))) };
        let named = |member: &Member| ledger.name_for(run.job, &member.name);
        let split = writers.iter().find(|writer| writer.values[&name].is_none());
        Some(match (split, writers.iter().find(|other| other.values[&name] != first.values[&name])) {
            (Some(split), _) => Err(format!("the parts of {} wrote different values for `{name}`", named(split))),
            (_, Some(other)) => Err(format!("{} and {} wrote different values for `{name}`", named(other), named(first))),
            _ => Ok((name.clone(), first.values[&name].clone()?)),
        })
    };
    Some(declared.into_keys().filter_map(value).collect())
}

/// The ancestors of a step that wrote this name, except those that are ancestors of another such one.
fn nearest_writers<'a>(flow: &'a Group, step: usize, name: &str) -> Vec<&'a Member> {
    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    enum Kin {
        Unrelated,
        Ancestor,
        Overruled,
    }
    let mut kin = vec![Kin::Unrelated; flow.members.len()];
    let sources = Vec::from_iter(flow.sources_of_final(step));
    sources.iter().for_each(|number| kin[*number] = Kin::Ancestor);
    let is_readable = |number: usize| sources.is_empty() || sources.contains(&number);
    // After a resume, the cause of a step can be gone, such as the failure before a roll-back.
    let mut counts: Vec<bool> = Vec::new();
    for member in &flow.members {
        let holds = |edge: &StepEdge| match edge.on {
            On::Success => counts.get(edge.step as usize) == Some(&true),
            on => flow.members.get(edge.step as usize).and_then(|parent| parent.end).is_some_and(|end| on.holds(end.state)),
        };
        counts.push(member.has_succeeded() && member.after.iter().all(holds));
    }
    let mut writers = Vec::new();
    for (number, member) in flow.members.iter().enumerate().rev() {
        let is_writer = kin[number] == Kin::Ancestor && counts[number] && member.values.contains_key(name) && is_readable(number);
        writers.extend(is_writer.then_some(&**member));
        let of_parents = match () {
            () if number == step => Kin::Ancestor,
            () if is_writer => Kin::Overruled,
            () => kin[number],
        };
        for edge in &member.after {
            kin.get_mut(edge.step as usize).into_iter().for_each(|parent| *parent = of_parents.max(*parent));
        }
    }
    writers
}

impl Group {
    /// The steps that count as parents for the values of a final step. Its editor has rights only on its folder and that of the root.
    #[doc(hidden)]
    pub fn sources_of_final(&self, step: usize) -> impl DoubleEndedIterator<Item = usize> {
        let earlier = self.members.get(step).map_or(0, |own| self.before(own.stage()).len());
        let folder = |number: usize| split(&self.members[number].name).0;
        (0..earlier).filter(move |number| [folder(0), folder(step)].contains(&folder(*number)))
    }
}

impl FlowState {
    /// Adds values to those of the other parts of a step. False if they are too large together.
    pub(super) fn merge_values(&mut self, flow: RunId, step: u32, values: Values) -> bool {
        let has_readers = self.flow(flow).is_some_and(|flow| flow.members.len() > 1);
        let Some(step) = self.member_mut((GroupId::of_flow(flow), step as usize)).filter(|_| has_readers) else { return true };
        let added = values.iter().filter(|(name, _)| !step.values.contains_key(*name)).map(|(name, value)| name.len() + value.len());
        if step.values_bytes() + added.sum::<usize>() > limits::FAN_OUT_VALUES_BYTES_MAX {
            return false;
        }
        for (name, value) in values {
            step.values.entry(name).and_modify(|known| drop(known.take_if(|known| *known != value))).or_insert(Some(value));
        }
        true
    }

    /// Whether some parts of a step have succeeded with values that an earlier step has since replaced.
    pub(crate) fn has_outdated_parts(&self, id: RunId, flow: &Group, step: u32) -> bool {
        let parts = self.groups.get(&GroupId::of_parts(id, step)).filter(|parts| parts.members.iter().any(|part| part.has_succeeded()));
        let mut given = parts.into_iter().flat_map(|parts| parts.parameters.as_deref()).flatten();
        given.any(|(name, old)| nearest_writers(flow, step as usize, name).iter().any(|writer| writer.values[name].as_ref() != Some(old)))
    }
}

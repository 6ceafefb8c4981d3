//! Hands the values of commands to later steps (PROTOCOL I5).

use std::sync::Arc;

use crate::apply::run_end::Sequel;
use crate::apply::runs;
use crate::apply::turn::Turn;
use crate::groups::{Group, Member, nearest_writers};
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{On, Outcome, RunState, UnixMs, Values, level};

/// Fills the parameters that the current revision of a step declares. If ancestors disagree, fails the run and returns false.
pub(super) fn hand_values(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, run: &OpenRun) -> bool {
    match values_for(ledger, run) {
        None => {}
        Some(Ok(values)) if values.is_empty() => drop(ledger.parameters.remove(&run.id)),
        Some(Ok(values)) => drop(ledger.parameters.insert(run.id, Arc::new(values))),
        Some(Err(cause)) => {
            runs::end_run(
                ledger,
                turn,
                run,
                &Outcome { error: Some(cause), ..Outcome::unstarted(RunState::Failed, None, at) },
                Sequel::Result,
            );
            return false;
        }
    }
    true
}

/// Fails a resumed fan-out, and returns false, if it was handed other values than its parts that have succeeded. Later steps would
/// get the new ones, for which no part has worked. After other edges than `success`, it goes on with the old ones, as in release 3.
pub(super) fn keeps_values(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, run: &OpenRun) -> bool {
    let Some(name) = changed_value(ledger, run).filter(|_| !mutation::is(Mutation::MixesValues)) else { return true };
    let cause = format!("`{name}` has got another value since some of its parts succeeded. Resume from this step, to run all parts again");
    runs::end_run(ledger, turn, run, &Outcome { error: Some(cause), ..Outcome::unstarted(RunState::Failed, None, at) }, Sequel::Result);
    false
}

/// A parameter for which a fan-out was handed another value than its parts that have succeeded.
fn changed_value(ledger: &Ledger, run: &OpenRun) -> Option<String> {
    let place = ledger.membership(run.id).filter(|place| place.step > 0 && ledger.level() >= level::VALUES_OF_PARTS)?;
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
        let all = ledger
            .parts_of(place.id, place.step)
            .filter(|_| ledger.level() >= level::VALUES_OF_PARTS)
            .and_then(|it| it.parameters.as_ref());
        let of_whole = all.into_iter().chain(ledger.parameters(run.id)).flat_map(|given| Values::clone(given));
        return Some(Ok(of_whole.filter(|(name, _)| declared.contains_key(name)).collect()));
    }
    let round = ledger.flows.round(place.id);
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

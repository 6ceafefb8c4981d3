//! Warns the editor of a step whose new rules can refuse the values of another folder.
//!
//! The editor may not see the earlier jobs. So the warning depends only on whether they can be given a parameter that the step declares,
//! and never on their rules or values.

use std::collections::BTreeSet;

use crate::state::binding;
use crate::state::parameters::{brings_nothing, parents_after_edit, parents_in};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::jobs::parameters::{Parameter, ParameterRule, ParameterType};
use chrono_flow_model::settings::HOOK;
use chrono_flow_model::{Code, Job, JobSpec, Warning};

/// The first timers of a job show which parameters its timers have.
const TIMERS_READ: usize = 10;

pub fn of_edit(ledger: &Ledger, old: Option<&Job>, new: &JobSpec) -> Option<Warning> {
    if new.after.is_empty() || !new.declared().have_rules() {
        return None;
    }
    // In a new place of a flow, all rules are new.
    let kept = old.map(|old| &old.spec).filter(|old| old.after == new.after && split(&old.name).0 == split(&new.name).0);
    let before = |name: &str| kept?.declared().iter().find(|it| it.name == name);
    let narrowed = Vec::from_iter(new.declared().iter().filter(|it| allows_less(*it, before(it.name))));
    let needed = new.declared().iter().find(|it| it.needs_value() && !before(it.name).is_some_and(Parameter::needs_value));
    if narrowed.is_empty() && needed.is_none() {
        return None;
    }

    let parents = old.map_or_else(|| parents_in(ledger, new), |old| parents_after_edit(ledger, old.id, old.spec.is_enabled, new));
    let earlier = ledger.graph().with_ancestors(parents).into_iter().filter_map(|id| ledger.packed_job(id));
    let foreign = Vec::from_iter(earlier.filter(|job| split(job.head().name).0 != split(&new.name).0).map(|job| job.unpack()));
    if foreign.is_empty() {
        return None;
    }
    // If no command can write a required value, each call and each timer must bring it.
    let is_first_command = foreign.iter().any(|job| new.after.iter().all(|edge| brings_nothing(&job.spec, edge)));
    let given = given_to(ledger, &foreign);
    let refusing = narrowed.into_iter().find(|it| given.contains(it.name)).or(needed.filter(|_| is_first_command))?;
    Some(warning(refusing.name))
}

/// Whether the new rule may refuse a value that the old one has allowed.
fn allows_less(new: Parameter, old: Option<Parameter>) -> bool {
    let Some(new) = new.rule else { return false };
    let any = ParameterRule::default();
    let old = old.and_then(|old| old.rule).unwrap_or(&any);
    let lacks_choice = old.choices.is_empty() || old.choices.iter().any(|choice| !new.choices.contains(choice));
    (new.kind != ParameterType::Text && new.kind != old.kind)
        || (!new.choices.is_empty() && lacks_choice)
        || (new.pattern.is_some() && new.pattern != old.pattern)
}

/// The names of the parameters that these jobs declare, or that their hooks and timers give to their steps.
fn given_to(ledger: &Ledger, jobs: &[Job]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for job in jobs {
        names.extend(job.spec.parameters.keys().cloned());
        names.extend(ledger.timers().of(job.id, None).take(TIMERS_READ).flat_map(|timer| timer.parameters.into_keys()));
    }
    let ids = BTreeSet::from_iter(jobs.iter().map(|job| job.id));
    for hook in binding::names(ledger) {
        let Some(stored) = ledger.value(HOOK, hook) else { continue };
        if binding::job_of(ledger, hook, &stored).is_some_and(|job| ids.contains(&job)) {
            names.extend(stored.hook.parameters.into_keys());
        }
    }
    names
}

fn warning(name: &str) -> Warning {
    let text = format!(
        "The rule of `{name}` also applies to an earlier job in another folder. If it refuses a value, the hook call or the timer of that \
         job is refused, and no step runs. A pause of this step does not prevent that."
    );
    let remedy = "Agree on the rule with the owner of that job. To fail only this step, check the value in its command.";
    Code::StepRefusesValues.warn(text, remedy).at(format!("parameters.{name}"))
}

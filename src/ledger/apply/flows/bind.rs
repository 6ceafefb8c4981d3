//! Binds the names in `after` and `needs` to ids when a job is written, and checks the flow that results (PROTOCOL I2).

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::command::Unfit;
use crate::packed::{Definition, PackedJob};
use crate::read::graph::reached;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{FanOut, JobId, level, limits};

/// The definition with its links. Names that the job has already are never refused, so that a pause always works (PROTOCOL B5).
pub(crate) fn bind<'a>(ledger: &Ledger, id: JobId, definition: &'a Definition) -> Result<Cow<'a, Definition>, Unfit> {
    // A dependant would have this name twice: for this job, and for a deleted one.
    let has_name = |child: &JobId| ledger.deleted_links(*child).iter().any(|name| **name == *definition.name);
    if let Some(child) = ledger.dependants_of(id).find(has_name) {
        return Err(Unfit::NameOfDeleted(child));
    }
    let spec = (definition.text.level() >= level::FLOWS).then(|| definition.text.read().ok()).flatten();
    let old = ledger.ties(id);
    let Some(spec) = spec else {
        if old.is_some_and(|old| !old.after.is_empty()) {
            check_flow(ledger, id, &[], None)?;
        }
        return Ok(Cow::Borrowed(definition));
    };
    if spec.calendar.as_deref().is_some_and(|name| ledger.calendar(name).is_none())
        && ledger.job(id).is_none_or(|old| old.spec.calendar != spec.calendar)
    {
        return Err(Unfit::NoSuchCalendar);
    }
    let is_switched = ledger.jobs.get(&id).is_some_and(|job| job.head().is_enabled != definition.is_enabled);
    let known: BTreeMap<&str, JobId> = old.iter().flat_map(|old| old.links()).map(|link| (&*link.name, link.id)).collect();
    let after = spec.after.iter().zip(0..).map(|(edge, place)| (&edge.job, Unfit::NoSuchParent(place)));
    let needs = spec.needs.iter().zip(0..).map(|(need, place)| (&need.job, Unfit::NoSuchNeed(place)));
    let mut links = BTreeMap::new();
    for (name, unknown) in after.chain(needs) {
        let (known, named) = (known.get(&**name).copied(), ledger.job_named(name).map(|job| job.head().id));
        let other = if is_switched { known.or(named) } else { named.or(known) }.ok_or(unknown)?;
        if other == id {
            return Err(Unfit::Cycle(id));
        }
        links.insert(name.clone(), other);
    }
    if let Some(place) = spec.locks.iter().position(|lock| ledger.lock(lock).is_none() && !old.is_some_and(|old| old.locks.contains(lock)))
    {
        return Err(Unfit::NoSuchLock(place as u32));
    }
    let parents: Vec<JobId> = spec.after.iter().map(|edge| links[&edge.job]).collect();
    if old.is_none_or(|old| old.fan_out != spec.fan_out || !old.parents().eq(parents.iter().copied())) {
        check_flow(ledger, id, &parents, spec.fan_out)?;
    }
    check_final_steps(ledger, id, &parents, spec.is_final_step())?;
    Ok(Cow::Owned(Definition { text: definition.text.with_links(&links), ..definition.clone() }))
}

/// A final step follows a root, and has no children.
fn check_final_steps(ledger: &Ledger, id: JobId, parents: &[JobId], is_final: bool) -> Result<(), Unfit> {
    let is_final_step = |job: &JobId| ledger.graph().stage_of(*job).is_final();
    if let Some(other) = parents.iter().copied().find(is_final_step).or(ledger.children_of(id).next().filter(|_| is_final)) {
        return Err(Unfit::AfterFinalStep(other));
    }
    let step = parents.iter().copied().find(|parent| is_final && ledger.graph().is_step(*parent));
    let own_final = ledger.children_of(id).find(is_final_step).filter(|_| !parents.is_empty());
    step.or(own_final).map_or(Ok(()), |other| Err(Unfit::FinalStepOfStep(other)))
}

/// Checks the flow that a job would belong to with these parents.
fn check_flow(ledger: &Ledger, id: JobId, parents: &[JobId], fan_out: Option<FanOut>) -> Result<(), Unfit> {
    if mutation::is(Mutation::GraphNotChecked) {
        return Ok(());
    }
    let later = reached([id], |job| ledger.children_of(job));
    if let Some(parent) = parents.iter().find(|parent| later.contains(parent)) {
        return Err(Unfit::Cycle(*parent));
    }
    let neighbours = parents.iter().copied().filter(|parent| ledger.has_job(*parent)).chain(ledger.children_of(id));
    let others = reached(neighbours, |job| ledger.children_of(job).chain(ledger.parents_of(job)).filter(|other| *other != id));
    let shape = |job: &JobId| ledger.ties(*job).map_or((*job, 0, None), |ties| (*job, ties.after.len(), ties.fan_out));
    let all: Vec<(JobId, usize, Option<FanOut>)> = others.iter().map(shape).chain([(id, parents.len(), fan_out)]).collect();
    let mut roots = all.iter().filter(|(_, edges, _)| *edges == 0).map(|(job, ..)| *job);
    let edges: usize = all.iter().map(|(_, edges, _)| edges).sum();
    let shards: usize = all.iter().filter_map(|(.., fan_out)| Some((*fan_out)?.shards? as usize)).sum();
    match (roots.next(), roots.next()) {
        (Some(one), Some(other)) => Err(Unfit::TwoRoots(one, other)),
        _ if others.len() > limits::STEPS_MAX => Err(Unfit::TooManySteps),
        _ if edges > limits::EDGES_MAX => Err(Unfit::TooManyEdges),
        _ if shards > limits::FLOW_SHARDS_MAX => Err(Unfit::TooManyShards),
        _ => Ok(()),
    }
}

/// Updates the index after a job was written or deleted. The successes of a job that nobody needs any more are forgotten.
pub(crate) fn index_ties(ledger: &mut Ledger, id: JobId, job: Option<&PackedJob>) {
    let old = ledger.ties.update(id, job);
    for other in old.iter().flat_map(|old| old.links()).map(|link| link.id).chain(job.is_none().then_some(id)) {
        if !ledger.is_needed(other) {
            ledger.flows.forget_success(other);
            ledger.needed.forget_job(other);
        }
    }
}

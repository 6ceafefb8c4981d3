//! Resumes, repeats and marks work: that which the ledger keeps, and that which only the history has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono_flow_ledger::{Command, End, FlowCommand, Group, Ledger, Member, OccurrenceCommand, PastFlow, Repair, RepairAction};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{JobId, Reason, Run, RunId, RunState, Trigger, WorkerId};

use super::rights;
use crate::dice::Dice;
use crate::world::{WORKERS, World, job_ids};

pub fn repair_kept(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let is_kept = |id: &RunId| ledger.group(*id).is_some_and(|flow| flow.ended_at.is_some());
    let ids = world.flows.iter().rev().map(|flow| flow.id);
    let chosen = if world.dice.chance(92) { world.dice.one_of(ids.filter(is_kept).take(4)) } else { world.dice.one_of(ids) };
    let Some(flow) = chosen else { return };
    let jobs = ledger.group(flow).map_or(vec![JobId(1)], |steps| jobs_of(steps));
    if ledger.level() < OCCURRENCES || world.dice.chance(10) {
        let from = world.dice.maybe(35, &jobs);
        entry.push(Command::Flow(FlowCommand::Resume { at: world.now, request: world.dice.request(), flow, from }));
    } else {
        entry.push(command(repair(world, ledger, flow, &jobs, None)));
    }
    rights::maybe_audit(world, entry);
}

/// Repeats only a parent of a fan-out that is half done. So the rest of its parts would get other values.
pub fn repeat_before_parts(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut parents = Vec::new();
    for seen in &world.flows {
        let Some(flow) = ledger.group(seen.id).filter(|flow| flow.ended_at.is_some() && flow.resumes == 0) else { continue };
        for (member, step) in flow.members.iter().zip(0..) {
            if !member.has_succeeded() && has_done_parts(ledger, seen.id, step) {
                parents.extend(member.after.iter().map(|edge| (seen.id, flow.members[edge.step as usize].job)));
            }
        }
    }
    let Some((flow, parent)) = world.dice.one_of(parents) else { return };
    let action = match world.dice.chance(70) {
        true => RepairAction::RepeatOnly(vec![parent]),
        false => RepairAction::MarkDone { jobs: vec![parent], note: "done by hand".into(), values: world.values() },
    };
    entry.push(command(Repair { action, ..repair(world, ledger, flow, &[parent], None) }));
}

fn has_done_parts(ledger: &Ledger, flow: RunId, step: u32) -> bool {
    ledger.parts_of(flow, step).is_some_and(|parts| parts.members.iter().any(|part| part.has_succeeded()))
}

pub fn repair_past(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let recalled = if world.dice.chance(55) { recall_flow(world) } else { recall_lone_run(world) };
    let Some((mut flow, steps, parts)) = recalled else { return };
    if world.dice.chance(25) {
        // Another flow for the same time, as after a backfill.
        flow = world.dice.run_id(steps.scheduled_at);
    }
    let jobs = jobs_of(&steps);
    let past = PastFlow {
        parts,
        parameters: BTreeMap::from([(world.dice.pick(&[0, 1, 2]), world.values())]),
        moved_from: world.dice.maybe(10, &[steps.scheduled_at - 1_000]),
        found_by: world.dice.maybe(10, &[flow]),
        is_manual: steps.key().is_some() || world.dice.chance(15),
        worker: world.dice.maybe(20, &WORKERS).map(|name| WorkerId(name.into())),
        had_work: BTreeSet::from_iter(world.dice.some_of(20, jobs.clone())),
        undone: BTreeSet::from_iter(world.dice.some_of(40, jobs.clone())),
        steps,
    };
    entry.push(command(repair(world, ledger, flow, &jobs, Some(past))));
}

/// The id of a flow, its steps, and the parts of its fan-outs.
type Recalled = (RunId, Group, BTreeMap<u32, Group>);

fn recall_flow(world: &mut World) -> Option<Recalled> {
    let seen = world.recent_flow()?;
    let id = seen.id;
    let mut steps = seen.steps.clone();
    let mut parts = seen.parts.clone();
    end_all_members(&mut world.dice, &mut steps);
    for group in parts.values_mut() {
        end_all_members(&mut world.dice, group);
    }
    parts.retain(|step, _| !steps.members[*step as usize].has_succeeded());
    // The ids of the new runs depend on this number, so it must be above that of all earlier rounds.
    steps.resumes += 1;
    Some((id, steps, parts))
}

/// A flow that succeeds is forgotten at once, so it was last seen with open members.
fn end_all_members(dice: &mut Dice, group: &mut Group) {
    let due = group.scheduled_at;
    for member in group.members.iter_mut().filter(|member| member.end.is_none()) {
        let (state, reason) = dice.weighted(&[
            (6, (RunState::Succeeded, None)),
            (2, (RunState::Failed, None)),
            (1, (RunState::Skipped, Some(Reason::Upstream))),
        ]);
        let started_at = if state == RunState::Skipped { None } else { Some(due) };
        let end = End { run: dice.run_id(due), attempt: 1, state, reason, started_at, finished_at: due + 1_000 };
        *member = Arc::new(Member { run: Some(end.run), end: Some(end), last: Some(end), ..Member::clone(member) });
    }
}

fn recall_lone_run(world: &mut World) -> Option<Recalled> {
    let wants_timer = world.dice.chance(35);
    let row = world.recent_row(|row| row.flow.is_none() && (row.key.is_some() || !wants_timer))?;
    let mut parameters = row.parameters.clone();
    if let Some(key) = &row.key {
        parameters.insert(KEY_ENTRY.into(), key.clone());
    }
    let steps = Group { parameters: Some(Arc::new(parameters)), ..Group::new(row.scheduled_at, vec![Arc::new(member_of(&row))]) };
    Some((RunId::at(row.scheduled_at, !row.id.0.as_u128()), steps, BTreeMap::new()))
}

fn member_of(row: &Run) -> Member {
    let finished_at = row.finished_at.unwrap_or(row.scheduled_at);
    let end = End { run: row.id, attempt: row.attempt, state: row.state, reason: row.reason, started_at: row.started_at, finished_at };
    Member {
        job: row.job_id,
        name: row.job_name.as_str().into(),
        revision: row.job_revision,
        run: Some(row.id),
        end: Some(end),
        last: Some(end),
        ..Member::default()
    }
}

fn jobs_of(flow: &Group) -> Vec<JobId> {
    flow.members.iter().map(|member| member.job).collect()
}

fn repair(world: &mut World, ledger: &Ledger, flow: RunId, jobs: &[JobId], past: Option<PastFlow>) -> Repair {
    let mut repair = Repair {
        at: world.now,
        request: world.dice.request(),
        flow,
        action: action(world, jobs),
        past,
        checked_at: world.dice.maybe(40, &[ledger.applied(), ledger.applied().saturating_sub(30)]),
        overtaken: world.dice.some_of(10, jobs.iter().copied()),
        request_keys: Vec::new(),
        defaults: BTreeMap::new(),
    };
    if world.dice.chance(15) {
        repair.request_keys.push(((world.dice.pick(jobs), None), flow));
    }
    if world.dice.chance(20) {
        repair.defaults.insert(world.dice.pick(&[0, 1]), world.values());
    }
    repair
}

fn command(repair: Repair) -> Command {
    Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair)))
}

fn action(world: &mut World, jobs: &[JobId]) -> RepairAction {
    let mut named = vec![world.dice.pick(jobs)];
    named.extend(world.dice.maybe(20, jobs));
    named.extend(world.dice.maybe(2, &[JobId(99)]));
    named.dedup();
    match world.dice.within(0..=9) {
        0 | 1 => RepairAction::RepeatFrom(named),
        2 => RepairAction::RepeatOnly(named),
        3 => RepairAction::RepeatRest(named),
        4 | 5 => RepairAction::MarkDone { jobs: named, note: "done by hand".into(), values: world.values() },
        _ => RepairAction::Resume { from: world.dice.maybe(30, jobs) },
    }
}

/// The leader looks up whether a later success has overtaken a failed repair.
pub fn newest_done(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut jobs = Vec::new();
    for job in world.dice.some_of(60, job_ids(ledger)) {
        let is_done = |row: &&Run| row.job_id == job && row.state == RunState::Succeeded && row.trigger != Trigger::Manual;
        jobs.push((job, world.rows.iter().filter(is_done).map(|row| row.scheduled_at).max()));
    }
    entry.push(Command::Occurrence(OccurrenceCommand::NewestDone(jobs)));
}

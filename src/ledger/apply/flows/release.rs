//! Releases the members of a group whose turn has come (PROTOCOL I1, I3).

use std::sync::Arc;

use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::apply::{facts, health, runs};
use crate::command::Effect;
use crate::groups::{Broken, End, Finals, Group, GroupId, Member, MemberId, Obstacle, RoundKind, derived_id};
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Membership, Outcome, Reason, RunId, RunState, Stage, Trigger, UnixMs, Values, Verdict, level};

use super::overlap::meet_overlap;
use super::result::conclude;

/// Lets a group go on after a command has changed it.
pub(crate) fn go_on(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: GroupId) -> Result<(), Broken> {
    if !ledger.flows.is_open(id) {
        return Ok(());
    }
    ledger.flows.halt_if_failing(id);
    let group = ledger.flows.group(id)?;
    let open = group.open_runs();
    let mut room = group.room(open.len());
    if let Some((state, reason)) = group.stop {
        stop_members(ledger, turn, at, id.flow, open, state, reason);
    }

    // Steps come after their parents, so one pass also finds those that a skip in this pass sets free.
    let mut over = Vec::new();
    while room > 0
        && let Some(number) = ledger.flows.group(id)?.next_ready(&mut over)
    {
        let run = release(ledger, turn, at, MemberId { group: id, number })?;
        room -= usize::from(ledger.open_run(run).is_some());
    }
    if ledger.flows.group(id)?.has_all_ended() { conclude(ledger, turn, at, id) } else { Ok(()) }
}

/// A cancellation stops running members, except the final steps that are owed. Any other stop takes back only those that have not started.
fn stop_members(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, flow: RunId, open: Vec<RunId>, state: RunState, reason: Reason) {
    for run in open {
        if state != RunState::Cancelled {
            runs::recall(ledger, turn, at, run, reason);
        } else if !ledger.membership(run).is_some_and(|membership| ledger.flows.is_owed(flow, Stage::of(&membership.after))) {
            runs::cancel_run(ledger, turn, at, run, reason);
        }
    }
}

/// Opens the run of a member, and ends it at once if it must not start.
fn release(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: MemberId) -> Result<RunId, Broken> {
    let (run, membership) = next_run(ledger, at, id)?;
    if Stage::of(&membership.after).is_final() {
        // The round learns only from this that a command was tried.
        health::judge_ends(ledger, turn);
    }
    if let Some(given) = first_parameters(ledger, id)? {
        ledger.parameters.insert(run.id, given);
    }
    ledger.flows.seat_member(run.id, membership, run.attempt - 1);
    facts::hand_on_to_member(ledger, id.group.flow, &run);
    turn.touch(Effect::Decided(run.id, at));
    runs::open_run(ledger, turn, run.clone(), None);

    let mut outcome = end_without_start(ledger, at, id, &run)?;
    if outcome.is_none() {
        outcome = meet_overlap(ledger, turn, at, &run).map(|reason| skipped(reason, None, at));
    }
    if let Some(outcome) = outcome {
        runs::end_run(ledger, turn, &run, &outcome, Sequel::Result);
    }
    Ok(run.id)
}

/// The run of a member for this round, and its place.
fn next_run(ledger: &Ledger, at: UnixMs, member_id: MemberId) -> Result<(OpenRun, Membership), Broken> {
    let MemberId { group: id, number } = member_id;
    let flow = ledger.flows.group(GroupId::of_flow(id.flow))?;
    let group = ledger.flows.group(id)?;
    let member = group.member(number)?;
    let step = member_id.step();
    let part = id.step.map(|_| number as u32);
    // The run of the fan-out that a part belongs to.
    let whole = flow.member(step as usize)?.run.filter(|_| part.is_some()).and_then(|run| ledger.open.get(&run));

    let trigger = match ledger.flows.round(id.flow).map(|round| &round.kind) {
        _ if part.is_some() => Trigger::FanOut,
        Some(RoundKind::MarkDone { steps, .. }) if steps.contains(&step) => Trigger::MarkDone,
        Some(RoundKind::Repeat) => Trigger::Repeat,
        _ if member.last.is_some() => Trigger::Resume,
        _ => Trigger::After,
    };
    let mut name = format!("{step} {} {}", part.map_or(-1, i64::from), group.resumes);
    name.extend(ledger.flows.round(id.flow).and_then(|round| round.recalled_by).map(|request| format!(" {request}")));
    let run = OpenRun {
        is_by_hand: whole.map_or(step == 0, |whole| whole.is_by_hand),
        // `at` may come from a bad clock. The leader sets the true start when it admits the run.
        start_at: whole.map_or(ledger.due_by(member.job, group.scheduled_at), |whole| whole.start_at),
        retry_of: member.last.map(|last| last.run),
        attempt: member.last.map_or(1, |last| last.attempt.saturating_add(1)),
        ..OpenRun::first_attempt(derived_id(group.scheduled_at, id.flow, &name), member.job, trigger, group.scheduled_at)
    };
    let membership = Membership {
        id: id.flow,
        step,
        steps: flow.members.len() as u32,
        after: member.after.clone(),
        part,
        parts: part.map(|_| group.members.len() as u32),
        worker: member.worker.clone(),
        resumes: group.resumes,
        released_at: at.max(run.start_at),
    };
    Ok((run, membership))
}

/// A root and a part get the parameters of their group. Later steps get theirs at the gate.
fn first_parameters(ledger: &Ledger, id: MemberId) -> Result<Option<Arc<Values>>, Broken> {
    let mut given = if id.is_part() || id.step() == 0 { ledger.flows.group(id.group)?.parameters.clone() } else { None };
    // The row of a carried step shows what that step had.
    if given.is_none() && carried_success(ledger, id).is_some() {
        given = ledger.flows.round(id.group.flow).and_then(|round| round.parameters.get(&id.step())).cloned().map(Arc::new);
    }
    // The row of a skipped step shows its old defaults too. The next repeat reads them there.
    let old_defaults = ledger.flows.round(id.group.flow).and_then(|round| round.defaults.get(&id.step()));
    for (name, value) in old_defaults.into_iter().flatten() {
        Arc::make_mut(given.get_or_insert_default()).entry(name.clone()).or_insert_with(|| value.clone());
    }
    Ok(given)
}

/// The end of a member that must not start. The first rule that applies gives the reason.
fn end_without_start(ledger: &Ledger, at: UnixMs, id: MemberId, run: &OpenRun) -> Result<Option<Outcome>, Broken> {
    let group = ledger.flows.group(id.group)?;
    let member = group.member(id.number)?;
    if let Some(RoundKind::MarkDone { steps, note }) = ledger.flows.round(id.group.flow).map(|round| &round.kind)
        && !id.is_part()
        && steps.contains(&id.step())
    {
        return Ok(Some(Outcome { error: Some(note.clone()), ..Outcome::unstarted(RunState::Succeeded, None, at) }));
    }
    // A repair that is stopped before its turn must leave no success, or its flow would count in place of the earlier one.
    match carried_success(ledger, id) {
        Some(done) if !ledger.repair_queue.is_waiting(id.group.flow) => return Ok(Some(carried(at, done))),
        Some(_) if group.stop.is_none() => return Ok(None),
        Some(_) | None => {}
    }
    let is_owed = ledger.flows.is_owed(id.group.flow, member.stage());
    if let Some((state, reason)) = group.stop.filter(|(_, reason)| *reason != Reason::Upstream && !is_owed) {
        return Ok(Some(Outcome::unstarted(state, Some(reason), at)));
    }
    if let Some(cause) = cause_in_earlier_steps(ledger, group, member, is_owed) {
        return Ok(Some(skipped(Reason::Upstream, Some(cause), at)));
    }
    if is_uncalled_roll_back(ledger, id.group.flow, group, member) {
        return Ok(Some(skipped(Reason::Upstream, Some("no step has failed".into()), at)));
    }
    let Some(job) = ledger.packed_job(member.job) else { return Ok(Some(skipped(Reason::Deleted, None, at))) };
    if let Some(parent) = &member.missing_parent {
        return Ok(Some(skipped(Reason::Deleted, Some(format!("its parent `{parent}`, or a step before that, was deleted")), at)));
    }
    let is_paused = ledger.is_paused(job, at.max(run.start_at)) && !mutation::is(Mutation::RunsPausedStep);
    if is_paused && !ledger.kind_of(run).opens_in_pause() {
        return Ok(Some(skipped(Reason::Paused, None, at)));
    }
    // Its lost run has succeeded since the resume began (PROTOCOL F3).
    let success = member.last.filter(|last| last.state == RunState::Succeeded && ledger.flows.is_resumed(id));
    Ok(success.map(|success| runs::spared(at, success)))
}

/// Ends the carried steps that have waited at the gate for the turn of their repair.
pub(crate) fn end_carried_steps(ledger: &mut Ledger, turn: &mut Turn, flow: RunId) {
    let Some(repair) = ledger.repair_queue.get(flow) else { return };
    for step in repair.terms.carried.clone() {
        let id = MemberId::of_step(flow, step);
        let Some(run) = ledger.flows.member(id).and_then(|member| ledger.open_run(member.open_run()?)).cloned() else { continue };
        if let (Some(done), Some(membership)) = (carried_success(ledger, id), ledger.membership(run.id)) {
            let outcome = carried(membership.released_at, done);
            runs::end_run(ledger, turn, &run, &outcome, Sequel::Result);
        }
    }
}

fn carried(at: UnixMs, done: End) -> Outcome {
    Outcome { error: Some(format!("its work is kept from run {}", done.run)), ..runs::spared(at, done) }
}

/// The success that a step had in an earlier flow of the same work. It counts whatever its new parents do, or the next repair would run
/// the step a second time (PROTOCOL K8).
fn carried_success(ledger: &Ledger, id: MemberId) -> Option<End> {
    let repair = ledger.repair_queue.get(id.group.flow)?;
    if id.is_part() || !repair.terms.carried.contains(&id.step()) {
        return None;
    }
    ledger.flows.member(id)?.last
}

fn cause_in_earlier_steps(ledger: &Ledger, group: &Group, member: &Member, is_owed: bool) -> Option<String> {
    match group.obstacle(member) {
        Some(Obstacle::Parent(parent, end)) => {
            let name = ledger.packed_job(parent.job).map_or(&*parent.name, |job| job.head().name);
            Some(format!("`{name}` {}", if parent.is_rolled_back() { "was rolled back".to_owned() } else { end.in_the_past() }))
        }
        Some(Obstacle::Idle) => Some("an earlier step had nothing to do".into()),
        Some(Obstacle::NoFailure) => Some("there is nothing to roll back".into()),
        None if is_owed => None,
        None if group.stop.is_some() => Some("the root of its flow was skipped".into()),
        None if member.stage().is_final() => Some("no step before it has started".into()),
        None => None,
    }
}

/// Whether only a pause or a deletion has stopped the flow before this step with `flow_failure`. Somebody can still ask for that step
/// alone (PROTOCOL I10).
fn is_uncalled_roll_back(ledger: &Ledger, id: RunId, flow: &Group, member: &Member) -> bool {
    if member.stage() != Stage::AfterFailure || ledger.level() < level::ROLL_BACKS {
        return false;
    }
    let is_asked_for = ledger.flows.round(id).is_some_and(|round| round.finals == Finals::Alone);
    !is_asked_for && !Verdict::calls_for_roll_back(&flow.ordinary_verdicts())
}

fn skipped(reason: Reason, error: Option<String>, at: UnixMs) -> Outcome {
    Outcome { error, ..Outcome::unstarted(RunState::Skipped, Some(reason), at) }
}

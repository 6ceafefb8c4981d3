//! Opens a flow for another round. Resumes, repeats and marks differ only in the steps that they select (PROTOCOL I9, K4).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::{PastFlow, Repair, RepairAction, Reply, Request, Unfit};
use crate::groups::{Finals, Group, GroupId, Member, Round, RoundKind};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, OccurrenceResult, Only, RunId, UnixMs, Verdict, limits};

use super::selection::Selection;

impl Ledger {
    /// Whether this request has begun a repair before (PROTOCOL A3).
    #[doc(hidden)]
    pub fn has_repaired(&self, request: &Request) -> bool {
        self.has_made(request) && matches!(self.requests.get(&request.id), Some((_, RequestResult::Resumed)))
    }

    /// The parent, open run or changed value that keeps a repair from beginning now. It lets a plan say so.
    #[doc(hidden)]
    pub fn obstacle_to(&self, repair: &Repair) -> Option<Unfit> {
        check(self, repair).err().filter(|unfit| matches!(unfit, Unfit::ParentNotDone | Unfit::Overlaps | Unfit::ValuesChanged(_)))
    }

    /// Whether a recent repair has done all the work of a job's root for this time.
    #[doc(hidden)]
    pub fn is_repaired(&self, job: JobId, due: UnixMs) -> bool {
        let root = self.root_of(job);
        // A later repair can have failed, and still be open.
        self.work.repairs.verdict((root, due), None).is_some_and(|verdict| !verdict.has_work_left()) && !self.is_open_at(root, due)
    }

    /// Whether a recent repair has surely replaced the result of this job. In a flow, one that has failed may have run only other steps.
    #[doc(hidden)]
    pub fn has_newer_result(&self, job: JobId, due: UnixMs) -> bool {
        let is_alone = self.root_of(job) == job && self.children_of(job).next().is_none();
        self.is_repaired(job, due) || is_alone && self.work.repairs.verdict((job, due), None).is_some()
    }

    /// Whether a backfill must pass over a time, because another repair has taken it since the leader read the history.
    pub(crate) fn is_taken_from_backfill(&self, only: Only, job: JobId, due: UnixMs) -> bool {
        let repaired = self.work.repairs.verdict((job, due), None);
        match only {
            _ if self.level() < OCCURRENCES => false,
            Only::All => false,
            Only::Missing => repaired.is_some() || self.is_open_at(job, due),
            Only::Failed => repaired.is_some_and(|verdict| !verdict.has_work_left()) || self.is_open_at(job, due),
        }
    }
}

pub(crate) fn repair(ledger: &mut Ledger, turn: &mut Turn, repair: Repair) -> Reply {
    if let Some(result) = ledger.result_of(&repair.request) {
        return result.reply();
    }
    if repair.past.is_some() && (!ledger.has_begun || ledger.on_hold_since().is_some()) {
        return Reply::NotYet;
    }
    let request = repair.request;
    let result = match check(ledger, &repair) {
        Ok(flow) => {
            reopen(ledger, turn, flow, repair);
            RequestResult::Resumed
        }
        Err(unfit) => RequestResult::Unfit(unfit),
    };
    ledger.remember(&request, result);
    result.reply()
}

/// Once an occurrence is done, none of its earlier flows can be resumed. `verdict` is None if the repair never started.
pub(super) fn repair_ended(
    ledger: &mut Ledger,
    turn: &Turn,
    occurrence @ (root, due): (JobId, UnixMs),
    key: Option<&str>,
    verdict: Option<Verdict>,
) {
    let repairs = if key.is_some() { &mut ledger.work.timer_repairs } else { &mut ledger.work.repairs };
    repairs.note(turn.index, occurrence, key, verdict);
    if verdict.is_none_or(Verdict::has_work_left) || mutation::is(Mutation::RepairsTwice) {
        return;
    }
    let ended = ledger.flows.at(root, due, key).filter_map(|(id, flow)| Some((flow.ended_at?, id)));
    for (ended_at, id) in Vec::from_iter(ended.filter(|kept| ledger.flows.kept.by_end.contains(kept))) {
        ledger.flows.stop_keeping(ended_at, id);
        ledger.forget_flow(id);
    }
}

/// The flow to open, if the repair may begin.
fn check(ledger: &Ledger, repair: &Repair) -> Result<Group, Unfit> {
    let flow = match (ledger.group(repair.flow), &repair.past) {
        (Some(kept), _) => {
            let is_old = repair.at.since(kept.ended_at.ok_or(Unfit::StillOpen)?) > limits::FLOW_KEPT_MS;
            if is_old && matches!(repair.action, RepairAction::Resume { .. }) {
                return Err(Unfit::NotKept);
            }
            if ledger.level() >= OCCURRENCES { repair.action.base(Group::clone(kept)) } else { Group::clone(kept) }
        }
        (None, Some(past)) if ledger.has_job(past.steps.job()) => past.steps.clone(),
        // The root was deleted after the request was checked. Its zone gave the day.
        (None, Some(_)) => return Err(Unfit::NoSuchStep),
        (None, None) => return Err(Unfit::NotKept),
    };
    if repair.action.jobs().iter().any(|job| flow.members.iter().all(|member| member.job != *job)) {
        return Err(Unfit::NoSuchStep);
    }
    let selections = repair.action.select(&flow);
    // A step that follows another selected one is judged at its turn.
    let follows = |step: &Member| {
        let mut earlier = step.after.iter().map(|edge| edge.step as usize).chain(0..flow.before(step.stage()).len());
        earlier.any(|number| selections.get(number).is_some_and(|it| it.is_selected()))
    };
    let mut named = flow.members.iter().filter(|step| repair.action.jobs().contains(&step.job));
    if matches!(repair.action, RepairAction::RepeatFrom(_) | RepairAction::RepeatOnly(_) | RepairAction::RepeatRest(_))
        && named.any(|step| !follows(step) && flow.obstacle(step).is_some())
    {
        return Err(Unfit::ParentNotDone);
    }
    let has_run = |step: &&Arc<Member>| step.stage().is_final() && step.verdict().result.has_run();
    let first_stage = flow.members.iter().zip(&selections).find(|(_, it)| it.is_selected()).map(|(step, _)| step.stage());
    let is_start = |step: &Arc<Member>| repair.action.job() == Some(step.job) && Some(step.stage()) == first_stage;
    let lacks_start = matches!(repair.action, RepairAction::Resume { .. }) && !flow.members.iter().any(is_start);
    if let Some(step) = flow.members.iter().find(has_run).filter(|_| lacks_start) {
        return Err(Unfit::FinalStepRan(step.job));
    }
    let marks = flow.members.iter().filter(|step| repair.action.marks(step.job)).count();
    let runs_nothing = marks > 0 && selections.iter().filter(|step| step.is_selected()).count() == marks;
    // The repair of a timer waits at the gate, because a busy job is never free.
    if !runs_nothing
        && flow.key().is_none()
        && ledger.jobs.get(&flow.job()).is_some_and(|root| ledger.is_blocked(flow.job(), root.head().overlap))
    {
        return Err(Unfit::Overlaps);
    }
    if ledger.level() >= OCCURRENCES && !mutation::is(Mutation::RepairsTwice) {
        check_other_repairs(ledger, repair, &flow)?;
        check_values(ledger, repair, &flow)?;
    }
    Ok(flow)
}

/// The rest of a fan-out gets the values that its other parts had. Later steps would get the newer ones.
fn check_values(ledger: &Ledger, repair: &Repair, flow: &Group) -> Result<(), Unfit> {
    let mut steps = flow.members.iter().zip(repair.action.select(flow)).zip(0..);
    let outdated = steps.find(|((step, selection), number)| {
        *selection == Selection::Rest && !repair.action.marks(step.job) && ledger.flows.has_outdated_parts(repair.flow, flow, *number)
    });
    outdated.map_or(Ok(()), |((step, _), _)| Err(Unfit::ValuesChanged(step.job)))
}

/// One repair of an occurrence runs at a time, and none repeats the work of another one unasked.
fn check_other_repairs(ledger: &Ledger, repair: &Repair, flow: &Group) -> Result<(), Unfit> {
    if ledger.is_open_with(flow.job(), flow.scheduled_at, flow.key()) {
        return Err(Unfit::OccurrenceOpen);
    }
    if repair
        .checked_at
        .is_some_and(|index| ledger.work.repairs_of(flow.key()).may_follow(index, (flow.job(), flow.scheduled_at), flow.key()))
    {
        return Err(Unfit::RepairedMeanwhile);
    }
    let successes = |id: RunId| {
        let members = ledger.flows.groups_of(id).flat_map(|(_, group)| &group.members);
        Vec::from_iter(members.map(|member| (member.job, member.counted().is_some_and(|end| !end.verdict().has_work_left()))))
    };
    match ledger.flows.newer_flow(repair.flow, flow).filter(|_| matches!(repair.action, RepairAction::Resume { .. })) {
        Some((newer, _)) if successes(newer) != successes(repair.flow) => Err(Unfit::Outdated(newer)),
        _ => Ok(()),
    }
}

fn reopen(ledger: &mut Ledger, turn: &mut Turn, mut flow: Group, repair: Repair) {
    let Repair { at, request, flow: id, action, past, mut overtaken, request_keys, defaults, .. } = repair;
    // Without the history: a live flow has failed, and only a later success or a deletion can have ended that trouble.
    let was_live = ledger.flows.round(id).ended_in > 0 && ledger.backfill_of(id).is_none();
    let has_failed = was_live && Verdict::of_flow(&ledger.flows.verdicts(id, &flow)).result == OccurrenceResult::Failed;
    // Idle work can end it too, but shows nothing about the steps that it leaves out (PROTOCOL I11).
    let may_idle = |step: &Arc<Member>| ledger.job(step.job).is_some_and(|job| !job.spec.idle_exit_codes.is_empty());
    let has_ended = has_failed && flow.key().is_none() && ledger.has_job(flow.job()) && ledger.health().of(flow.job()).is_none();
    let has_recovered = has_ended && !(flow.members.len() > 1 && flow.members.iter().any(may_idle));
    overtaken.extend(has_recovered.then(|| flow.job()));
    // The success of a step does not stand for the steps after it.
    let is_overtaken = overtaken.contains(&flow.job()) && !ledger.is_step(flow.job());
    let mut round =
        Round { has_run: false, is_overtaken, overtaken_steps: overtaken, is_recalled: false, ..Round::clone(&ledger.flows.round(id)) };
    match (ledger.group(id).and_then(|kept| kept.ended_at), past) {
        (Some(ended_at), _) => {
            ledger.flows.stop_keeping(ended_at, id);
            round.unreplaced = ledger.flows.unreplaced(id);
        }
        (None, Some(PastFlow { parts, parameters, moved_from, found_by, is_manual, worker, had_work, undone, .. })) => {
            // After a snapshot, a group without an end would count as open.
            let ended = |parts: Group| Arc::new(Group { ended_at: Some(at), ..parts });
            ledger.flows.groups.extend(parts.into_iter().map(|(step, parts)| (GroupId::of_parts(id, step), ended(parts))));
            round = Round {
                is_recalled: true,
                recalled_by: Some(request.id),
                is_scheduled: !is_manual,
                parameters,
                moved_from,
                found_by,
                worker,
                had_work,
                undone,
                ..round
            };
        }
        (None, None) => {}
    }
    round.kind = match &action {
        RepairAction::Resume { .. } => RoundKind::Resume,
        RepairAction::RepeatFrom(_) | RepairAction::RepeatOnly(_) | RepairAction::RepeatRest(_) => RoundKind::Repeat,
        RepairAction::MarkDone { note, .. } => {
            let marked = flow.members.iter().zip(0..).filter(|(member, _)| action.marks(member.job));
            RoundKind::MarkDone { steps: marked.map(|(_, step)| step).collect(), note: note.clone() }
        }
    };
    if flow.key().is_some() {
        ledger.flows.last_ticket = ledger.flows.last_ticket.saturating_add(1);
        round.turn = ledger.flows.last_ticket;
    }
    round.request_keys = request_keys.into_iter().collect();
    round.defaults = if mutation::is(Mutation::TakesNewDefaults) { Default::default() } else { defaults };
    round.judged.clear();
    round.resumed.clear();
    round.is_cancelled = false;
    round.had_work.extend(flow.members.iter().filter(|step| step.has_found_work()).map(|step| step.job));

    let selections = action.select(&flow);
    let has_other_work = flow.members.iter().zip(&selections).any(|(step, it)| it.is_selected() && !step.stage().is_final());
    round.finals = if has_other_work { Finals::AfterWork } else { Finals::Alone };
    for ((member, selection), step) in flow.members.iter_mut().zip(selections).zip(0..) {
        if !selection.is_selected() {
            round.judged.extend((step > 0).then_some(step));
            continue;
        }
        let member = Arc::make_mut(member);
        let marks_idle_work = action.marks(member.job) && member.verdict().is_idle();
        member.reopen(selection == Selection::Anew || marks_idle_work);
        if selection == Selection::Anew {
            member.values.clear();
            forget_parts(ledger, GroupId::of_parts(id, step));
        } else {
            round.resumed.insert(step);
        }
        match &action {
            RepairAction::MarkDone { values, .. } if action.marks(member.job) => {
                member.values.extend(values.iter().map(|(name, value)| (name.clone(), Some(value.clone()))));
                ledger.flows.groups.remove(&GroupId::of_parts(id, step));
            }
            // The values of a step count only if its own edges hold. A mark needs none.
            RepairAction::MarkDone { values, .. } => round.parameters.entry(step).or_default().extend(values.clone()),
            _ => {}
        }
    }
    if ledger.level() >= OCCURRENCES {
        ledger.flows.rounds.insert(id, Arc::new(round));
    }
    ledger.flows.begin(GroupId::of_flow(id), Group { stop: None, ended_at: None, resumes: flow.resumes.saturating_add(1), ..flow });
    turn.unsettle(GroupId::of_flow(id), at);
}

/// Lets all parts of a step run anew. One that a worker has left undone stays so, even if that worker is drained now.
fn forget_parts(ledger: &mut Ledger, id: GroupId) {
    let is_owed = |part: &Arc<Member>| part.worker.is_some() && part.verdict().result.has_run() && part.verdict().has_work_left();
    let Some(mut parts) = ledger.flows.groups.remove(&id) else { return };
    if ledger.level() >= OCCURRENCES && parts.members.iter().any(is_owed) {
        Arc::make_mut(&mut parts).members.iter_mut().filter(|part| !is_owed(part)).for_each(|part| Arc::make_mut(part).last = None);
        ledger.flows.groups.insert(id, parts);
    }
}

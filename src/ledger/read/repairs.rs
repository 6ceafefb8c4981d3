//! Says whether a repair may begin (PROTOCOL I9, K4). `check_repair` has the order of the rules, and the first that objects decides.
//!
//! A plan shows a refusal only if `obstacle_to` lets it through.

use crate::command::{Repair, RepairAction, Unfit};
use crate::groups::{Group, Member};
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, RunId, Stage, level, limits};

use super::occurrences::Occurrences;
use super::selection::Selection;

impl Occurrences<'_> {
    /// The parent, open run or changed value that keeps a repair from beginning now. It lets a plan say so.
    pub fn obstacle_to(self, repair: &Repair) -> Option<Unfit> {
        let unfit = check_repair(self.ledger, repair).err()?;
        matches!(unfit, Unfit::ParentNotDone | Unfit::Overlaps | Unfit::ValuesChanged(_)).then_some(unfit)
    }
}

/// Returns the flow to open.
pub(crate) fn check_repair(ledger: &Ledger, repair: &Repair) -> Result<Group, Unfit> {
    let flow = flow_to_repair(ledger, repair)?;
    let action = &repair.action;
    if action.jobs().iter().any(|job| flow.members.iter().all(|member| member.job != *job)) {
        return Err(Unfit::NoSuchStep);
    }
    let selections = action.select(&flow);
    match action {
        RepairAction::Resume { from } => check_no_final_step_ran(ledger, &flow, &selections, *from)?,
        RepairAction::RepeatFrom(jobs) | RepairAction::RepeatOnly(jobs) | RepairAction::RepeatRest(jobs) => {
            check_parents(&flow, &selections, jobs)?;
        }
        RepairAction::MarkDone { .. } | RepairAction::Steps { .. } => {}
    }
    check_rolled_back_work(&flow, &selections)?;
    check_overlap(ledger, action, &flow, &selections)?;
    if mutation::is(Mutation::RepairsTwice) {
        return Ok(flow);
    }
    if ledger.level() >= level::REPAIRS {
        check_other_repairs(ledger, repair, &flow)?;
        check_values(ledger, repair, &flow, &selections)?;
    }
    Ok(flow)
}

/// The flow that the ledger keeps, or else the one that the leader has rebuilt from the history.
fn flow_to_repair(ledger: &Ledger, repair: &Repair) -> Result<Group, Unfit> {
    let Some(kept) = ledger.group(repair.flow) else {
        let past = repair.past.as_ref().ok_or(Unfit::NotKept)?;
        // The root was deleted after the request was checked. Its zone gave the day.
        return if ledger.has_job(past.steps.job()) { Ok(past.steps.clone()) } else { Err(Unfit::NoSuchStep) };
    };
    let ended_at = kept.ended_at.ok_or(Unfit::StillOpen)?;
    // Flows expire only when the watermark moves, and that can be late.
    if repair.at.since(ended_at) > limits::FLOW_KEPT_MS && matches!(repair.action, RepairAction::Resume { .. }) {
        return Err(Unfit::NotKept);
    }
    if ledger.level() < level::LATE_SUCCESSES {
        return Ok(Group::clone(kept));
    }
    Ok(repair.action.base(Group::clone(kept)))
}

/// The load has failed, and the clean-up has removed its files. A plain resume would run the load without them. So the caller must name the
/// step to begin with, and that must be of the first stage that runs (PROTOCOL I10).
fn check_no_final_step_ran(ledger: &Ledger, flow: &Group, selections: &[Selection], from: Option<JobId>) -> Result<(), Unfit> {
    let ordinary = flow.before(Stage::AfterFailure);
    let runs_ordinary = selections[..ordinary.len()].iter().any(|selection| selection.is_selected());
    let builds_on_success = runs_ordinary && ordinary.iter().any(|step| step.verdict().is_success());
    let is_unclear = |step: &Member| match ledger.occurrences().undoes(step.job) {
        Some(false) => false,
        // It has left no success, unless it got the field only after it had run.
        Some(true) => builds_on_success,
        // The same for a handler that has lost the field since, or was deleted.
        None => builds_on_success || !ordinary.iter().any(|step| step.is_rolled_back()),
    };
    let Some(final_step) = flow.members.iter().find(|step| step.stage().is_final() && step.verdict().result.has_run() && is_unclear(step))
    else {
        return Ok(());
    };
    let first_stage = flow.members.iter().zip(selections).find(|(_, selection)| selection.is_selected()).map(|(step, _)| step.stage());
    if flow.members.iter().any(|step| Some(step.job) == from && Some(step.stage()) == first_stage) {
        return Ok(());
    }
    Err(Unfit::FinalStepRan(final_step.job))
}

/// A roll-back has removed the load. A mark of the check after it would start the mail, and so would a repeat of the check. So a repair
/// must also run or mark all work before its steps that was rolled back (PROTOCOL I13).
fn check_rolled_back_work(flow: &Group, selections: &[Selection]) -> Result<(), Unfit> {
    // For each step so far: whether it or one of its ancestors stays rolled back.
    let mut is_gone: Vec<bool> = Vec::new();
    for (step, selection) in flow.before(Stage::AfterFailure).iter().zip(selections) {
        let lacks_ancestor = step.after.iter().any(|edge| is_gone.get(edge.step as usize) == Some(&true));
        if lacks_ancestor && selection.is_selected() {
            return Err(Unfit::ParentNotDone);
        }
        is_gone.push(lacks_ancestor || (step.is_rolled_back() && !selection.is_selected()));
    }
    Ok(())
}

/// The mail can't be repeated while the load before it has failed, unless the repair also runs the load.
fn check_parents(flow: &Group, selections: &[Selection], named: &[JobId]) -> Result<(), Unfit> {
    for step in flow.members.iter().filter(|step| named.contains(&step.job)) {
        let parents = step.after.iter().map(|edge| edge.step as usize);
        let earlier_stages = 0..flow.before(step.stage()).len();
        let follows_selected =
            parents.chain(earlier_stages).any(|number| selections.get(number).is_some_and(|earlier| earlier.is_selected()));
        if !follows_selected && flow.obstacle(step).is_some() {
            return Err(Unfit::ParentNotDone);
        }
    }
    Ok(())
}

/// A repair does not begin while `overlap` blocks its root.
fn check_overlap(ledger: &Ledger, action: &RepairAction, flow: &Group, selections: &[Selection]) -> Result<(), Unfit> {
    let marked = flow.members.iter().filter(|step| action.marks(step.job)).count();
    let selected = selections.iter().filter(|selection| selection.is_selected()).count();
    let starts_no_command = marked > 0 && selected == marked;
    // A job with many timers is never free. So the repair of one begins, and waits at the gate, as each queued repair does.
    let waits_for_turn = flow.key().is_some() || matches!(action, RepairAction::Steps { .. });
    if starts_no_command || waits_for_turn {
        return Ok(());
    }
    match ledger.packed_job(flow.job()) {
        Some(root) if ledger.is_blocked(flow.job(), root.head().overlap) => Err(Unfit::Overlaps),
        _ => Ok(()),
    }
}

/// One repair of an occurrence runs at a time, and none repeats the work of another one unasked.
fn check_other_repairs(ledger: &Ledger, repair: &Repair, flow: &Group) -> Result<(), Unfit> {
    if ledger.occurrences().is_open_with(flow.job(), flow.scheduled_at, flow.key()) {
        return Err(Unfit::OccurrenceOpen);
    }
    // Two people repeat the same night. The first repeat has begun and ended while the second request was reading the history.
    if let Some(index) = repair.checked_at
        && ledger.repairs.may_follow(index, (flow.job(), flow.scheduled_at), flow.key())
    {
        return Err(Unfit::RepairedMeanwhile);
    }
    // A backfill of the same night has got further than this flow. A resume would run the steps again that have succeeded there.
    let may_lack_history = match repair.action {
        RepairAction::Resume { .. } => true,
        RepairAction::Steps { .. } => repair.past.is_none(),
        RepairAction::RepeatFrom(_) | RepairAction::RepeatOnly(_) | RepairAction::RepeatRest(_) | RepairAction::MarkDone { .. } => false,
    };
    if may_lack_history
        && let Some(newer) = ledger.flows.newer_flow(repair.flow, flow)
        && done_members(ledger, newer) != done_members(ledger, repair.flow)
    {
        return Err(Unfit::Outdated(newer));
    }
    Ok(())
}

/// The job of each step and part, and whether it has no work left.
fn done_members(ledger: &Ledger, flow: RunId) -> Vec<(JobId, bool)> {
    let members = ledger.flows.groups_of(flow).flat_map(|(_, group)| &group.members);
    members.map(|member| (member.job, member.counted().is_some_and(|end| !end.verdict().has_work_left()))).collect()
}

/// Half of the shards have loaded `FILE=a`, and a repeat of the import has since written `FILE=b`. The other shards would get `a`, like
/// their siblings, and later steps `b`.
fn check_values(ledger: &Ledger, repair: &Repair, flow: &Group, selections: &[Selection]) -> Result<(), Unfit> {
    for ((step, selection), number) in flow.members.iter().zip(selections).zip(0..) {
        let runs_rest = *selection == Selection::Rest && !repair.action.marks(step.job);
        if runs_rest && ledger.flows.has_outdated_parts(repair.flow, flow, number) {
            return Err(Unfit::ValuesChanged(step.job));
        }
    }
    Ok(())
}

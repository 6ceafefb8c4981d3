//! Opens a flow for another round. Repairs, resumes, repeats and marks differ only in the steps that they select (PROTOCOL I9, K4).
//!
//! `read::repairs` says whether a repair may begin, and `read::selection` which steps it runs. This file makes those steps pending again.
//! `flows` then releases them like those of any other flow.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::{facts, requests};
use crate::command::{PastFlow, Repair, RepairAction, Reply};
use crate::groups::{Finals, Group, GroupId, Member, Round, RoundKind};
use crate::read::repairs::check_repair;
use crate::read::selection::Selection;
use crate::repair_queue::{OpenRepair, RepairTerms};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{OccurrenceResult, RunId, Verdict, level};

use super::turn::Turn;

/// With `terms`, the round waits for its turn (PROTOCOL K8).
pub(super) fn repair(ledger: &mut Ledger, turn: &mut Turn, repair: Repair, terms: Option<RepairTerms>) -> Reply {
    if let Some(result) = requests::result_of(ledger, &repair.request) {
        return result.reply();
    }
    if repair.past.is_some() && (!ledger.has_begun || ledger.on_hold_since().is_some()) {
        return Reply::NotYet;
    }
    let request = repair.request;
    let result = match check_repair(ledger, &repair) {
        Ok(flow) => {
            if let Some(terms) = terms {
                let queued = OpenRepair { root: flow.job(), due: flow.scheduled_at, is_waiting: true, behind: None, terms };
                ledger.repair_queue.insert(repair.flow, Arc::new(queued));
            }
            reopen(ledger, turn, flow, repair);
            RequestResult::Resumed
        }
        Err(unfit) => RequestResult::Unfit(unfit),
    };
    requests::remember(ledger, &request, result);
    result.reply()
}

fn reopen(ledger: &mut Ledger, turn: &mut Turn, mut flow: Group, mut repair: Repair) {
    let id = repair.flow;
    let mut round = next_round(ledger, &flow, &repair);
    if let Some(ended_at) = ledger.group(id).and_then(|kept| kept.ended_at) {
        ledger.flows.stop_keeping(ended_at, id);
        round.before_repair = ledger.flows.copy_before_repair(id);
    } else if let Some(past) = repair.past.take() {
        take_from_history(ledger, &repair, past, &mut round);
    }
    round.had_work.extend(flow.members.iter().filter(|step| step.has_found_work()).map(|step| step.job));
    // The repeats of timers begin at any time, and take turns at the gate.
    if flow.key().is_some() && ledger.repair_queue.get(id).is_none() {
        round.turn = ledger.flows.next_ticket();
    }
    reopen_steps(ledger, &repair, &mut flow, &mut round);

    if ledger.level() >= level::REPAIRS {
        ledger.flows.put_round(id, Arc::new(round));
    }
    ledger.flows.begin(GroupId::of_flow(id), Group { stop: None, ended_at: None, resumes: flow.resumes.saturating_add(1), ..flow });
    facts::index_origin(ledger, id);

    turn.unsettle(GroupId::of_flow(id), repair.at);
}

/// The new round, with those fields of the last one that stay.
fn next_round(ledger: &Ledger, flow: &Group, repair: &Repair) -> Round {
    let mut overtaken_steps = repair.overtaken.clone();
    if has_recovered_since(ledger, repair.flow, flow) {
        overtaken_steps.push(flow.job());
    }
    let mut round = Round {
        kind: kind_of_round(&repair.action, flow),
        judged: BTreeSet::new(),
        resumed: BTreeSet::new(),
        has_run: false,
        // If a manual flow begins in the middle, the later success of its first job does not stand for the steps after it.
        is_overtaken: overtaken_steps.contains(&flow.job()) && !ledger.graph().is_step(flow.job()),
        overtaken_steps,
        is_recalled: false,
        turn: 0,
        request_keys: repair.request_keys.iter().copied().collect(),
        defaults: repair.defaults.clone(),
        is_cancelled: false,
        ..ledger.flows.round(repair.flow).map(|last| Round::clone(last)).unwrap_or_default()
    };
    if mutation::is(Mutation::TakesNewDefaults) {
        round.defaults.clear();
    }
    round
}

fn kind_of_round(action: &RepairAction, flow: &Group) -> RoundKind {
    match action {
        RepairAction::Resume { .. } => RoundKind::Resume,
        RepairAction::RepeatFrom(_) | RepairAction::RepeatOnly(_) | RepairAction::RepeatRest(_) | RepairAction::Steps { .. } => {
            RoundKind::Repeat
        }
        RepairAction::MarkDone { note, .. } => {
            let marked = flow.members.iter().zip(0..).filter(|(member, _)| action.marks(member.job));
            RoundKind::MarkDone { steps: marked.map(|(_, step)| step).collect(), note: note.clone() }
        }
    }
}

/// Whether the ledger alone shows that a later time is done. A resume must work while the database is away.
///
/// Monday's flow has failed, and so put its root in trouble. If the root is healthy now, a later flow has succeeded. Then a failure of this
/// repair opens no alarm.
fn has_recovered_since(ledger: &Ledger, id: RunId, flow: &Group) -> bool {
    // The failures of backfills and timers put no job in trouble (`leave_undone` and `judge_timer` in `health`).
    // A manual flow that fails beside a due time puts none in trouble either.
    let counts_for_health =
        ledger.backfill_of(id).is_none() && flow.key().is_none() && !ledger.occurrences().may_be_beside_due_time(id, flow);
    let has_failed = ledger.flows.ended_in(id) > 0 && Verdict::of_flow(&ledger.flows.verdicts(id, flow)).result == OccurrenceResult::Failed;
    let is_healthy = ledger.has_job(flow.job()) && ledger.health.of(flow.job()).is_none();
    if !counts_for_health || !has_failed || !is_healthy {
        return false;
    }
    // Idle work can end a trouble too, but shows nothing about the steps that it leaves out (PROTOCOL I11).
    let may_idle = |step: &Arc<Member>| ledger.job(step.job).is_some_and(|job| !job.spec.idle_exit_codes.is_empty());
    flow.members.len() <= 1 || !flow.members.iter().any(may_idle)
}

/// Takes in a flow that the ledger does not keep. The leader has rebuilt it from the rows of its runs.
fn take_from_history(ledger: &mut Ledger, repair: &Repair, past: PastFlow, round: &mut Round) {
    for (step, parts) in past.parts {
        // After a snapshot, a group without an end would count as open.
        ledger.flows.put_parts(repair.flow, step, Arc::new(Group { ended_at: Some(repair.at), ..parts }));
    }
    round.is_recalled = true;
    round.recalled_by = Some(repair.request.id);
    round.is_scheduled = !past.is_manual;
    round.parameters = past.parameters;
    round.moved_from = past.moved_from;
    round.found_by = past.found_by;
    round.worker = past.worker;
    round.had_work = past.had_work;
    round.undone = past.undone;
}

fn reopen_steps(ledger: &mut Ledger, repair: &Repair, flow: &mut Group, round: &mut Round) {
    let Repair { flow: id, action, .. } = repair;
    let selections = action.select(flow);
    let has_other_work = flow.members.iter().zip(&selections).any(|(step, selection)| selection.is_selected() && !step.stage().is_final());
    round.finals = if has_other_work { Finals::AfterWork } else { Finals::Alone };

    for ((member, selection), step) in flow.members.iter_mut().zip(selections).zip(0..) {
        match selection {
            Selection::Kept | Selection::Stale => {
                // Health has its result. The root is judged again in any case, because it stands for the flow.
                if step > 0 {
                    round.judged.insert(step);
                }
                continue;
            }
            Selection::Rest => {
                // An idle step has succeeded, but a mark must still replace that result.
                let is_marked_idle = action.marks(member.job) && member.verdict().is_idle();
                Arc::make_mut(member).reopen(is_marked_idle);
                round.resumed.insert(step);
            }
            Selection::Anew => {
                let member = Arc::make_mut(member);
                member.reopen(true);
                member.values.clear();
                forget_parts(ledger, *id, step);
            }
        }
        if let RepairAction::MarkDone { values, .. } = action {
            if action.marks(member.job) {
                // These are the values that its command would have written.
                Arc::make_mut(member).values.extend(values.iter().map(|(name, value)| (name.clone(), Some(value.clone()))));
                ledger.flows.take_parts(*id, step);
            } else {
                // The values of a step count only if its own edges hold, and a mark needs none. So later steps also get them directly.
                round.parameters.entry(step).or_default().extend(values.clone());
            }
        }
    }
}

/// Lets all parts of a step run anew.
fn forget_parts(ledger: &mut Ledger, flow: RunId, step: u32) {
    let Some(mut parts) = ledger.flows.take_parts(flow, step) else { return };
    // The part for `web-3` has failed, and that worker is drained now. A new fan-out would excuse it, and call the work done.
    let is_owed = |part: &Arc<Member>| part.worker.is_some() && part.verdict().result.has_run() && part.verdict().has_work_left();
    if ledger.level() < level::WHOLE_FAN_OUTS || !parts.members.iter().any(is_owed) {
        return;
    }
    for part in &mut Arc::make_mut(&mut parts).members {
        if !is_owed(part) {
            Arc::make_mut(part).last = None;
        }
    }
    ledger.flows.put_parts(flow, step, parts);
}

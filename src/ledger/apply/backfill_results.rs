//! Gives the end of a run or a flow to the backfills of its job, and to the value of `CHRONO_FLOW_LAST_SUCCESS_AT` (PROTOCOL J4, J6).

use crate::apply::{coverage, repair_turns};
use crate::backfills::WorkEnd;
use crate::groups::Group;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Outcome, Reason, RunId, RunState, UnixMs, Verdict, level};

use super::run_end::{RunEnd, Sequel};
use super::turn::Turn;

/// A run in a flow does not count here. Its flow does, in `flow_ended`.
pub(super) fn run_ended(ledger: &mut Ledger, turn: &mut Turn, end: &RunEnd) {
    let RunEnd { run, outcome, .. } = *end;
    if mutation::is(Mutation::CoversAnyEnd) && !run.is_by_hand {
        coverage::cover(ledger, turn, run.job, run.scheduled_at);
    }
    if ledger.membership(run.id).is_some() {
        return;
    }
    let has_succeeded = outcome.state == RunState::Succeeded;
    let is_success = has_succeeded || matches!(end.sequel, Sequel::Spared);
    let Outcome { started_at, finished_at: at, .. } = *outcome;
    note_result(ledger, turn, WorkEnd { id: run.id, job: run.job, due: run.scheduled_at, is_success, started_at, at });

    let has_done_work = has_succeeded && outcome.reason != Some(Reason::Idle);
    if has_done_work && !run.is_by_hand && ledger.is_strict(run.job) && !ledger.earlier_ledger().is_stray(run) {
        coverage::cover_lone(ledger, turn, run.job, run.scheduled_at);
        repair_turns::covered(ledger, turn, at, run.job);
    }
}

pub(super) fn flow_ended(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, flow: &Group) {
    let verdict = Verdict::of_flow(&ledger.flows.verdicts(id, flow));
    let is_success = if ledger.level() >= level::OCCURRENCES { !verdict.has_work_left() } else { flow.state() == RunState::Succeeded };
    // The pause before a resume is no running time.
    let started_at = if flow.resumes == 0 { flow.ends().filter_map(|end| end.started_at).min() } else { None };
    note_result(ledger, turn, WorkEnd { id, job: flow.job(), due: flow.scheduled_at, is_success, started_at, at });
    if is_success && !verdict.is_idle() {
        coverage::cover_flow(ledger, turn, id, flow);
        repair_turns::covered(ledger, turn, at, flow.job());
    }
}

fn note_result(ledger: &mut Ledger, turn: &mut Turn, end: WorkEnd) {
    let backfills: Vec<RunId> = ledger.backfills_of(end.job).map(|open| open.progress.id).collect();
    for id in backfills {
        ledger.backfills.note_end(id, end);
        turn.backfills.insert(id, end.at);
    }
}

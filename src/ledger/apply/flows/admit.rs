//! Assigns a run at the gate, if its locks have room (PROTOCOL I6). `engine::gate` chooses the order.

use crate::apply::turn::Turn;
use crate::apply::{facts, runs};
use crate::groups::MemberId;
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::{Lock, Per, RunId, SessionId, UnixMs, WorkerId};

use super::values::hand_values;

pub(super) fn admit(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, session: SessionId) {
    let Some(run) = ledger.gate().at_gate(id, at) else { return };
    let Some(worker) = ledger.session(session).map(|session| &session.worker) else { return };
    if !may_have(ledger, worker, &run) || !runs::still_fits(ledger, turn, run.job, session) || !hand_values(ledger, turn, at, &run) {
        return;
    }
    let member = ledger.membership(id).map(MemberId::of);
    // A resumed step may no longer fan out. Its old parts and their values must then go.
    if let Some(step) = member.filter(|member| !member.is_part())
        && ledger.flows.take_parts(step.group.flow, step.step()).is_some()
    {
        ledger.flows.clear_values(step.group.flow, step.step());
    }
    let mut admitted = OpenRun { start_at: run.start_at.max(at), ..OpenRun::clone(&run) };
    runs::assign_to(ledger, &mut admitted, session);
    if member.is_some_and(|member| member.step() > 0) {
        runs::note_worker_of_flow(ledger, &admitted);
    }
    if !ledger.locks_for(&run).is_empty() {
        ledger.flows.keep_place_in_line(id, run.start_at);
        facts::take_locks(ledger, &admitted);
    }
    runs::change_run(ledger, turn, id, |run| *run = admitted);
}

fn may_have(ledger: &Ledger, worker: &WorkerId, run: &OpenRun) -> bool {
    let has_room = |name: &str| {
        // A lock whose setting was lost still excludes.
        let Lock { max, per } = ledger.lock(name).unwrap_or_default();
        ledger.holders(name).filter(|holder| per == Per::Cluster || ledger.worker_of(holder) == Some(worker)).count() < max as usize
    };
    ledger.fan_out_of(run).is_none()
        && ledger.gate().only_worker(run).is_none_or(|bound| bound == worker)
        && ledger.policies().may_assign(run, worker)
        && ledger.locks_for(run).iter().all(|name| has_room(name))
}

//! Derives the kind of a run from the parts of the ledger that know a piece of it.

use crate::kind::{RunKind, RunOrigin, RunRole};
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{Membership, Run, RunId};

impl Ledger {
    #[doc(hidden)]
    pub fn kind_of(&self, run: &OpenRun) -> RunKind {
        let membership = self.membership(run.id);
        let role = match membership {
            None => RunRole::Alone,
            Some(_) if self.flows.is_final_run(run.id) => RunRole::FinalStep,
            Some(membership) if membership.step == 0 => RunRole::Root,
            Some(_) => RunRole::Step,
        };
        RunKind {
            origin: origin_of_run(self, run, membership),
            is_repair: membership.is_some_and(|membership| membership.resumes > 0),
            role,
            is_part: membership.is_some_and(|membership| membership.part.is_some()),
            trigger: run.trigger,
            has_open_timer: self.timers.has_head(membership.map_or(run.id, |membership| membership.id)),
        }
    }

    /// The origin of a flow that is open, or can be resumed.
    #[doc(hidden)]
    pub fn origin_of_flow(&self, id: RunId) -> RunOrigin {
        noted_origin(self, id).unwrap_or_else(|| fire_or_manual(self, id))
    }

    /// Whether the row of a run shows how its job is doing now. That of a part or a backfill does not.
    #[doc(hidden)]
    pub fn speaks_for_job(&self, row: &Run) -> bool {
        // The format of rows in the ledger has neither the flow nor the backfill.
        let is_part = row.is_part() || self.is_part(row.id);
        let is_backfill = row.is_backfill() || self.backfill_of(row.id).is_some();
        !is_part && !is_backfill
    }

    /// The key of the timer or delivery that a run or a flow belongs to. It travels among the parameters of the root.
    #[doc(hidden)]
    pub fn key_of(&self, id: RunId) -> Option<&str> {
        let key_of_run = |run: RunId| Some(self.parameters(run)?.get(KEY_ENTRY)?.as_str());
        if let Some(key) = key_of_run(id) {
            return Some(key);
        }
        let flow = self.group(self.flows.flow_or_run(id))?;
        // The flow gets those parameters when its root ends.
        flow.key().or_else(|| key_of_run(flow.members.first()?.run?))
    }
}

fn origin_of_run(ledger: &Ledger, run: &OpenRun, membership: Option<&Membership>) -> RunOrigin {
    if let Some(origin) = noted_origin(ledger, run.id) {
        return origin;
    }
    match membership {
        // `is_by_hand` is false for every later step, and true for the root of every repair.
        Some(membership) if membership.step > 0 || membership.resumes > 0 => fire_or_manual(ledger, membership.id),
        // A timer or a backfill that was lost with an earlier ledger counts as manual here.
        _ if run.is_by_hand => RunOrigin::Manual,
        _ => RunOrigin::Fire,
    }
}

/// The origins of which the ledger has a note, for a run or a flow.
fn noted_origin(ledger: &Ledger, id: RunId) -> Option<RunOrigin> {
    if ledger.key_of(id).is_some() {
        return Some(RunOrigin::Timer);
    }
    ledger.backfill_of(id).map(RunOrigin::Backfill)
}

fn fire_or_manual(ledger: &Ledger, flow: RunId) -> RunOrigin {
    // A flow that a repair has brought back from the history can have a new id, so its round says it.
    let is_scheduled = ledger.flows.is_of_fire(flow) || ledger.flows.round(flow).is_some_and(|round| round.is_scheduled);
    if is_scheduled { RunOrigin::Fire } else { RunOrigin::Manual }
}

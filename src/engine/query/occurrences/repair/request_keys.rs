//! Finds the idempotency keys that the repeat of a timer keeps, because its server may have done the work (PROTOCOL D2). Pure.

use std::collections::BTreeMap;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::runs::response::{UnexpectedStatus, key_after};
use chrono_flow_model::{JobId, On, Reason, Run, RunId, RunState, Trigger};

/// By job and shard. `runs` are all runs of one occurrence.
pub(super) fn kept(ledger: &Ledger, runs: &[Run]) -> Vec<((JobId, Option<u32>), RunId)> {
    // After a clean-up, the server must do the work anew, and not return its stored success.
    let may_have_undone = |run: &Run| run.started_at.is_some() && run.flow.iter().flat_map(|it| &it.after).any(|it| it.on != On::Success);
    if runs.iter().all(|run| run.key.is_none()) || runs.iter().any(may_have_undone) {
        return Vec::new();
    }
    let mut tries = Vec::from_iter(runs.iter().filter(|run| run.state != RunState::Skipped || run.reason == Some(Reason::Unknown)));
    tries.sort_by_key(|run| (run.finished_at, run.attempt));
    let mut keys = BTreeMap::new();
    for run in tries {
        let place = (run.job_id, run.flow.as_ref().and_then(|place| place.part));
        let kept = keys.remove(&place).filter(|_| run.trigger != Trigger::Resume);
        if run.state != RunState::Succeeded && ledger.job(run.job_id).is_some_and(|job| job.spec.http.is_some()) {
            keys.extend(key_after(run.id, kept, UnexpectedStatus::of_end(run.state, run.error.as_deref())).map(|key| (place, key)));
        }
    }
    Vec::from_iter(keys)
}

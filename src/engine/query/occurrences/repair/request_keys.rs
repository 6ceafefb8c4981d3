//! Finds the idempotency keys that the repeat of a timer or a delivery keeps (PROTOCOL D2). Pure.
//!
//! An HTTP job keeps the key of its last try if the server may have done the work. The timer `order-7` calls a shop, and the request
//! times out. The repeat sends the same `Idempotency-Key`, so the shop does not charge twice. After a 400 or a success, the repeat gets
//! a new key, because the shop would only return its stored response.
//!
//! The history does not store the keys. So this file replays the tries with [`key_after`], the rule that the ledger uses for retries.

use std::collections::BTreeMap;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::runs::response::{UnexpectedStatus, key_after};
use chrono_flow_model::{JobId, On, Reason, Run, RunId, RunState, Trigger};

/// A job, and the number of the part if it fans out. Each has its own key.
type Sender = (JobId, Option<u32>);

/// `runs` are all runs of one occurrence. A sender that is not in the result gets a new key.
pub(super) fn kept(ledger: &Ledger, runs: &[Run]) -> Vec<(Sender, RunId)> {
    // `Run::key` is the name of a timer or a delivery, such as `order-7`. It is not an idempotency key.
    let is_timer_or_delivery = runs.iter().any(|run| run.key.is_some());
    if !is_timer_or_delivery || runs.iter().any(may_have_undone_work) {
        return Vec::new();
    }
    let mut keys = BTreeMap::new();
    for run in tries_in_order(runs) {
        let sender = (run.job_id, run.flow.as_ref().and_then(|place| place.part));
        let earlier_key = keys.remove(&sender);
        if let Some(key) = key_for_next_try(ledger, run, earlier_key) {
            keys.insert(sender, key);
        }
    }
    Vec::from_iter(keys)
}

/// Whether this is a roll-back or a clean-up that has started. After it, the server must do the work anew, and not return its stored
/// success.
fn may_have_undone_work(run: &Run) -> bool {
    let Some(place) = &run.flow else { return false };
    run.started_at.is_some() && place.after.iter().any(|edge| edge.on != On::Success)
}

/// The oldest first, because the key of each try follows from the try before it.
fn tries_in_order(runs: &[Run]) -> Vec<&Run> {
    let mut tries = Vec::from_iter(runs.iter().filter(|run| counts_as_try(run)));
    // A whole repeat counts the attempts of later steps from 1 again. So `attempt` only orders tries that end in the same millisecond.
    tries.sort_by_key(|run| (run.finished_at, run.attempt));
    tries
}

/// A skipped run has sent nothing, so it changes no key. But `Unknown` only says that the record is lost, as after a restore from a
/// backup. That timer may have sent its request, with the id of this run as the key.
fn counts_as_try(run: &Run) -> bool {
    run.state != RunState::Skipped || run.reason == Some(Reason::Unknown)
}

/// `earlier_key` is the key that the try before `run` has left. None: the next try needs a new key.
fn key_for_next_try(ledger: &Ledger, run: &Run, earlier_key: Option<RunId>) -> Option<RunId> {
    let is_http_job = ledger.job(run.job_id).is_some_and(|job| job.spec.http.is_some());
    if run.state == RunState::Succeeded || !is_http_job {
        return None;
    }
    // A resume begins with a new key. So this run has sent its own id, whatever the try before it has left.
    let inherited_key = if run.trigger == Trigger::Resume { None } else { earlier_key };
    key_after(run.id, inherited_key, UnexpectedStatus::of_end(run.state, run.error.as_deref()))
}

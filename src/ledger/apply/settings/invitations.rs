//! Admits the workers that show an invitation.

use std::collections::BTreeSet;

use crate::command::Reply;
use crate::state::Ledger;
use chrono_flow_model::settings::{INVITATION, INVITED_WORKER, WORKER_LABELS};
use chrono_flow_model::{InvitedWorker, UnixMs, WorkerId, level};

use super::store::keep;

/// Stores the stay of a worker that has joined before level 7, so that it outlasts its invitation and this ledger.
pub(crate) fn settle_stay(ledger: &mut Ledger, worker: &WorkerId) {
    if let Some(invited) = ledger.invited_worker(worker).filter(|invited| invited.stay.is_none() && ledger.level() >= level::STAYS) {
        let chose_name = ledger.invitation(&invited.invitation).is_some_and(|invitation| invitation.is_shared());
        let invited = InvitedWorker { stay: Some(ledger.workers().stay_of(worker)), chose_name, ..invited };
        keep(ledger, INVITED_WORKER.name, &worker.0, serde_json::to_string(&invited).ok());
    }
}

pub(crate) fn join(ledger: &mut Ledger, at: UnixMs, hash: Box<str>, worker: &WorkerId, key: Box<str>) -> Reply {
    let Ok(mut invitation) = ledger.may_join(at, &hash, worker, &key) else { return Reply::Refused };
    if ledger.workers().has_joined(&hash, worker, &key) {
        return Reply::Done;
    }
    invitation.uses_left = invitation.uses_left.saturating_sub(1);
    let has_stays = ledger.level() >= level::STAYS;
    invitation.first_used_at = invitation.first_used_at.or(has_stays.then_some(at));
    keep(ledger, INVITATION.name, &hash, serde_json::to_string(&invitation).ok());
    let stay = has_stays.then(|| invitation.stay());
    let chose_name = has_stays && invitation.is_shared();
    if chose_name {
        withdraw_grants(ledger, worker);
    }
    let invited = InvitedWorker { key: Some(key), limits: invitation.limits, invitation: hash, joined_at: at, stay, chose_name };
    keep(ledger, INVITED_WORKER.name, &worker.0, serde_json::to_string(&invited).ok());
    Reply::Done
}

/// A machine that chooses the name of an earlier one does not inherit the labels that open a folder to it.
fn withdraw_grants(ledger: &mut Ledger, worker: &WorkerId) {
    let wanted = BTreeSet::from_iter(ledger.policies().iter().flat_map(|(_, policy)| policy.workers.clone()));
    for (name, value) in ledger.label_overrides(worker) {
        if value.is_some_and(|value| wanted.contains(&(name.clone(), value))) {
            keep(ledger, WORKER_LABELS.name, &format!("{worker}/{name}"), None);
        }
    }
}

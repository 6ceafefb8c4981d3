//! Invitations and invited workers. Both are settings.

use std::collections::{BTreeMap, BTreeSet};

use crate::state::Ledger;
use chrono_flow_model::settings::{INVITATION, INVITED_WORKER};
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{Invitation, InvitedWorker, NotInvited, UnixMs, WorkerId};

use super::workers::Workers;

impl Ledger {
    pub fn invitation(&self, hash: &str) -> Option<Invitation> {
        self.value(INVITATION, hash)
    }

    /// All invitations, by hash.
    pub fn invitations(&self) -> impl Iterator<Item = (&str, Invitation)> {
        self.settings_of(INVITATION.name).filter_map(|(hash, value)| Some((hash, serde_json::from_str(value).ok()?)))
    }

    /// All invitations, with the workers that have joined by them. Leaves out revoked workers, and temporary ones that have left.
    pub fn invitations_with_workers(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        let connected = BTreeSet::from_iter(self.sessions().map(|session| &session.worker));
        let mut joined: BTreeMap<Box<str>, Vec<WorkerId>> = BTreeMap::new();
        for (worker, invited) in self.workers().members_by_invitation() {
            if invited.stay != Some(Stay::Temporary) || connected.contains(&worker) {
                joined.entry(invited.invitation).or_default().push(worker);
            }
        }
        self.invitations().map(|(hash, invitation)| (invitation, joined.remove(hash).unwrap_or_default())).collect()
    }

    /// An invited worker. None if the worker uses the cluster secret, or is unknown.
    pub fn invited_worker(&self, worker: &WorkerId) -> Option<InvitedWorker> {
        if self.settings.is_empty() {
            return None;
        }
        self.value(INVITED_WORKER, &worker.0)
    }

    /// Whether this worker was revoked.
    pub fn is_revoked(&self, worker: &WorkerId) -> bool {
        self.invited_worker(worker).is_some_and(|invited| invited.key.is_none())
    }

    /// Returns the invitation if a worker with this name and key may join by it. Also if it has joined before, because it may have missed
    /// the answer.
    pub fn may_join(&self, at: UnixMs, hash: &str, worker: &WorkerId, key: &str) -> Result<Invitation, NotInvited> {
        let invitation = self.invitation(hash).ok_or(NotInvited::Unknown)?;
        if !invitation.is_for(worker) {
            return Err(NotInvited::OtherName);
        }
        if self.workers().has_joined(hash, worker, key) {
            return Ok(invitation);
        }
        // Whoever revoked this worker has kept the invitation for the others.
        if self.invited_worker(worker).is_some_and(|invited| invited.key.is_none() && *invited.invitation == *hash) {
            Err(NotInvited::Unknown)
        } else if at >= invitation.expires_at {
            Err(NotInvited::Expired)
        } else if invitation.uses_left == 0 {
            Err(NotInvited::UsedUp)
        } else if self.sessions().any(|session| session.worker == *worker) && !self.is_revoked(worker) {
            Err(NotInvited::NameInUse)
        } else {
            Ok(invitation)
        }
    }
}

impl Workers<'_> {
    /// The invited workers that are not revoked.
    pub fn members_by_invitation(self) -> impl Iterator<Item = (WorkerId, InvitedWorker)> {
        let all = self.ledger.settings_of(INVITED_WORKER.name);
        let all = all.filter_map(|(name, value)| Some((WorkerId(name.to_owned()), serde_json::from_str::<InvitedWorker>(value).ok()?)));
        all.filter(|(_, invited)| invited.key.is_some())
    }

    /// What the absence of this worker means.
    pub fn stay_of(self, worker: &WorkerId) -> Stay {
        let Some(invited) = self.ledger.invited_worker(worker).filter(|invited| invited.key.is_some()) else { return Stay::Expiring };
        // The invitation of a worker from before level 7 may be deleted by now. Those for one name expire first, so it was such a one.
        invited.stay.unwrap_or_else(|| self.ledger.invitation(&invited.invitation).map_or(Stay::Permanent, |invitation| invitation.stay()))
    }

    /// The permanent workers that have had no session in this ledger, because they joined an earlier one.
    pub fn never_returned(self) -> Vec<(WorkerId, InvitedWorker)> {
        let is_missed = |invited: &InvitedWorker| invited.stay == Some(Stay::Permanent) && invited.joined_at < self.ledger.founded_at();
        let mut missed = BTreeMap::from_iter(self.members_by_invitation().filter(|(_, invited)| is_missed(invited)));
        self.ledger.sessions.values().for_each(|session| drop(missed.remove(&session.worker)));
        missed.into_iter().collect()
    }

    pub(crate) fn has_joined(self, hash: &str, worker: &WorkerId, key: &str) -> bool {
        self.ledger.invited_worker(worker).is_some_and(|invited| invited.key.as_deref() == Some(key) && *invited.invitation == *hash)
    }
}

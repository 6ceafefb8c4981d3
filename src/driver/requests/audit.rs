//! Writes audit records into the ledger, in the same entry as the change.

use crate::state::shared::EngineState;
use chrono_flow_interface::Requester;
use chrono_flow_ledger::{Audit, Command};

/// The action of a backup.
pub const BACKUP: &str = "backup";

impl EngineState {
    /// The audit command that follows a user's command in the same entry. None if no user made the request.
    pub fn audited(&self, requester: &Requester, action: &str, object: impl ToString) -> Option<Command> {
        (!requester.address.is_empty()).then(|| {
            Command::Audit(Box::new(Audit {
                request: self.request(&Requester::default()),
                at: self.clock.wall(),
                actor: requester.author.as_str().into(),
                address: requester.address.as_str().into(),
                action: action.into(),
                object: object.to_string().into(),
            }))
        })
    }

    /// Records an action that did not go through the ledger. A failure to record does not undo the action.
    pub async fn note_done(&self, requester: &Requester, action: &str, object: String) {
        if let Some(audit) = self.audited(requester, action, &object)
            && let Err(error) = self.propose(audit).await
        {
            log::warn!(target: "audit", "can't write to the audit log: {action} {object} by {} ({}): {error}", requester.author, requester.address);
        }
    }
}

//! Writes audit records: first into the ledger, in the same entry as the change, and from there into the database.

use crate::engine::api::Requester;
use crate::engine::driver::recorder::revisions;
use crate::engine::driver::state::shared::EngineState;
use crate::ledger::{Audit, Command, Ledger};
use crate::model::AuditRecord;

/// The action of a backup.
pub const BACKUP: &str = "backup";
/// Maximum number of records in one transaction.
const RECORDS_MAX: usize = 500;

impl EngineState {
    /// The audit command that follows a user's command in the same entry. None if no user made the request.
    pub fn audited(&self, requester: &Requester, action: &str, object: String) -> Option<Command> {
        (!requester.address.is_empty()).then(|| {
            Command::Audit(Box::new(Audit {
                request: self.request(&Requester::default()),
                at: self.clock.wall(),
                actor: requester.author.as_str().into(),
                address: requester.address.as_str().into(),
                action: action.into(),
                object: object.into(),
            }))
        })
    }

    /// Records an action that did not go through the ledger. A failure to record does not undo the action.
    pub async fn note_done(&self, requester: &Requester, action: &str, object: String) {
        if let Some(audit) = self.audited(requester, action, object.clone())
            && let Err(error) = self.propose(audit).await
        {
            log::warn!(target: "audit", "can't write to the audit log: {action} {object} by {} ({}): {error}", requester.author, requester.address);
        }
    }
}

/// Writes the oldest records into the database, and then removes them from the ledger.
pub async fn record(inner: &EngineState, ledger: &Ledger) -> anyhow::Result<()> {
    let records: Vec<AuditRecord> = ledger.audit().take(RECORDS_MAX).collect();
    let Some(newest) = records.last().map(|record| record.number) else { return Ok(()) };
    if records.iter().any(|record| *record.action == *BACKUP) {
        // The backup waits for this record. Until now, nobody may have noticed that the database has lost jobs (PROTOCOL F6).
        revisions::record(inner, ledger).await?;
    }
    inner.volatile.database.note(inner.store.record_audit(records).await)?;
    inner.proposer.propose(vec![Command::ForgetAudit { up_to: newest }]).await?;
    Ok(())
}

//! Moves audit records from the ledger into the database.

use crate::requests::audit::BACKUP;
use crate::state::shared::EngineState;
use chrono_flow_ledger::{Command, Ledger};
use chrono_flow_model::AuditRecord;

use super::revisions;

/// Maximum number of records in one transaction.
const RECORDS_MAX: usize = 2_000;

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

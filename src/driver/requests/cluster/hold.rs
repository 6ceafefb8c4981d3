//! Keeps workers away from a restored cluster, until an admin resumes it (PROTOCOL A6).

use std::time::Duration;

use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::recorded::{IMPORTING, ON_HOLD};
use chrono_flow_interface::{EngineError, Requester};
use chrono_flow_ledger::Command;
use chrono_flow_model::UnixMs;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_rpc::services::wire::Refusal;

/// The end of a hold waits this long for the troubles in the history.
const RECALL_WAIT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(20);

impl EngineState {
    /// Must come before any other answer to a worker. A worker that hears a higher ledger number leaves its own ledger (PROTOCOL C7), and a
    /// ledger without its settings would refuse invitations for good.
    pub fn admits_workers(&self) -> Result<(), Refusal> {
        let ledger = self.shared.current();
        if self.volatile.database.has_settings_for(&ledger) {
            Err(Refusal::Busy { what: IMPORTING.into() })
        } else if ledger.on_hold_since().is_some() && !mutation::is(Mutation::AdmitsOnHold) {
            // Workers retry this, too. They give up only after a `Conflict`.
            Err(Refusal::Failed(ON_HOLD.into()))
        } else {
            Ok(())
        }
    }
}

impl EngineHandle {
    /// Ends the hold. Returns the instant after which jobs fire.
    pub async fn end_hold(&self, requester: Requester) -> Result<UnixMs, EngineError> {
        let inner = &self.inner;
        if !inner.catch_up().await && inner.shared.current().on_hold_since().is_none() {
            return Err(EngineError::NoLeader("there is no leader, or it is still reading the database".into()));
        }
        let not_on_hold = || EngineError::Conflict("the cluster is not on hold".into());
        let backup_at = inner.shared.current().on_hold_since().ok_or_else(not_on_hold)?;
        // A success that comes before the ledger knows the trouble of its job would send no recovery.
        let recalled = async {
            while inner.shared.current().health().is_recalling() {
                tokio::time::sleep(POLL).await;
            }
        };
        _ = tokio::time::timeout(RECALL_WAIT, recalled).await;
        let audit = inner.audited(&requester, "resume_cluster", format!("backup of {backup_at}"));
        // If the ledger refuses it, another copy of the request was first.
        inner.propose_all([Command::Resume { after: None }].into_iter().chain(audit).collect()).await?;
        let after = inner.shared.current().restored().and_then(|restored| restored.resumed_after).ok_or_else(not_on_hold)?;
        log::info!("{} has ended the hold. Jobs run after {after}. The runs that were due since {backup_at} are unknown", requester.author);
        Ok(after)
    }
}

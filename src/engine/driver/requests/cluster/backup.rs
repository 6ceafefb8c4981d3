//! Prepares a backup. It reads only the database, so the database must first have everything that was answered before.

use std::time::Duration;

use crate::engine::api::{BackupStart, ClockApi, EngineError, Requester};
use crate::engine::driver::requests::audit::BACKUP;
use crate::engine::driver::state::peers::keys;
use crate::engine::driver::state::shared::{EngineHandle, EngineState};
use crate::engine::query::recorded::{self, RECORDED_LEVEL};
use crate::ledger::{Lane, Ledger};
use crate::rpc::auth::secret::ClusterSecret;

/// How long to wait for the recorder, and the pause between checks.
const RECORDER_WAIT: Duration = Duration::from_secs(20);
const LOOK: Duration = Duration::from_millis(50);

pub async fn begin(engine: &EngineHandle, requester: &Requester) -> Result<BackupStart, EngineError> {
    let inner = &engine.inner;
    let no_secret = "a backup needs a cluster secret. Give every controller one with `--cluster-secret-file`";
    let secret = inner.peers.secret().ok_or_else(|| EngineError::Conflict(no_secret.into()))?;
    // The secret must not leave without a record.
    inner.propose_all(inner.audited(requester, BACKUP, String::new()).into_iter().collect()).await?;
    if !inner.catch_up().await {
        return Err(EngineError::NoLeader("there is no leader, or it is still reading the database".into()));
    }
    let asked = inner.shared.ledger();
    if asked.level() < RECORDED_LEVEL {
        return Err(EngineError::Conflict("a backup needs this version on all controllers. Upgrade and start all of them".into()));
    }
    let recorded = async {
        while !is_recorded(inner, &asked, &secret).await? {
            tokio::time::sleep(LOOK).await;
        }
        engine.checked_now().await
    };
    let behind = |_| EngineError::Unavailable(format!("the database has not caught up within {} s", RECORDER_WAIT.as_secs()));
    let now = tokio::time::timeout(RECORDER_WAIT, recorded).await.map_err(behind)??;
    // On hold, the fires after the watermark have no rows yet.
    let at = if asked.unknown_until().is_some() { asked.watermark() } else { now };
    Ok(BackupStart { at, secret: secret.to_file_bytes() })
}

/// Whether the database has everything in `asked`, or something newer.
async fn is_recorded(inner: &EngineState, asked: &Ledger, secret: &ClusterSecret) -> Result<bool, EngineError> {
    let opened = keys(Some(secret)).open(&inner.store.settings().await?.rows);
    let ledger = inner.shared.ledger();
    let has_settings = opened.place >= Some((asked.number(), asked.applied())) || opened.settings == recorded::settings(&ledger);
    let has_audit = ledger.audit().next().is_none_or(|oldest| oldest.number > asked.audit_newest().0);
    let has_runs = ledger.unrecorded_up_to(asked.applied()).next().is_none();
    Ok(has_settings && opened.missing.is_empty() && has_audit && has_runs && ledger.recorded_up_to(Lane::Changes) >= asked.newest_change())
}

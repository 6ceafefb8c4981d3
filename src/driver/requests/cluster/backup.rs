//! Prepares a backup. It reads only the database, so the database must first have everything that was answered before.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::requests::audit::BACKUP;
use crate::state::peers::keys;
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::recorded;
use chrono_flow_engine::query::recorded::open_runs::{self, LISTED_MAX};
use chrono_flow_interface::{BackupStart, ClockApi, EngineError, Requester};
use chrono_flow_ledger::{About, Lane, Ledger};
use chrono_flow_model::UnixMs;
use chrono_flow_model::level::RECORDED_SETTINGS;
use chrono_flow_model::settings::{OPEN_BACKFILLS, OPEN_ROWS, OPEN_RUNS, Server, Setting, UNTOLD_SINCE};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::{Step, TimerBatch, TimersWritten};

/// The longest wait for the recorder, and the pause between checks.
const RECORDER_WAIT: Duration = Duration::from_secs(20);
const LOOK: Duration = Duration::from_millis(50);
/// The list of open runs stays this long. By then, the backup has its snapshot of the database.
const LIST_KEPT: Duration = Duration::from_secs(120);

pub async fn begin(engine: &EngineHandle, requester: &Requester) -> Result<BackupStart, EngineError> {
    let inner = &engine.inner;
    let no_secret = "a backup needs a cluster secret. Give every controller one with `--cluster-secret-file`";
    let secret = inner.peers.secret().ok_or_else(|| EngineError::Conflict(no_secret.into()))?;
    // The secret must not leave without a record.
    inner.propose_all(inner.audited(requester, BACKUP, String::new()).into_iter().collect()).await?;
    if !inner.catch_up().await {
        return Err(EngineError::NoLeader("there is no leader, or it is still reading the database".into()));
    }
    let (now, ledger) = (engine.checked_now().await?, inner.shared.ledger());
    if ledger.level() < RECORDED_SETTINGS {
        return Err(EngineError::Conflict("a backup needs this version on all controllers. Upgrade and start all of them".into()));
    }
    // Each fire up to the watermark has a row or an open run. On hold, the later ones have neither.
    let earliest = if ledger.unknown_until().is_some() { UnixMs::MIN } else { now };
    let at = ledger.watermark().clamp(earliest, inner.settings.staged_up_to(now));
    note_untold(inner, &ledger).await?;
    list_backfills(inner, &ledger, now).await?;
    let backfills = Vec::from_iter(ledger.open_backfills().map(|open| open.progress.clone()));
    list_open_runs(engine, ledger, at).await?;
    let asked = inner.shared.ledger();
    let recorded = async {
        while !is_recorded(inner, &asked, &secret).await? {
            tokio::time::sleep(LOOK).await;
        }
        Ok(BackupStart { at, secret: secret.to_file_bytes(), backfills })
    };
    let behind = |_| EngineError::Unavailable(format!("the database has not caught up within {} s", RECORDER_WAIT.as_secs()));
    tokio::time::timeout(RECORDER_WAIT, recorded).await.map_err(behind)?
}

/// A backup has no messages. With this note, a restored ledger reports those failures again that the original may never tell.
async fn note_untold(inner: &EngineState, ledger: &Ledger) -> Result<(), EngineError> {
    let runs = ledger.messages().filter_map(|(_, message)| match &message.about {
        About::Jobs { runs, .. } => Some(runs),
        _ => None,
    });
    let noted = ledger.value(UNTOLD_SINCE, "");
    let inherited = noted.filter(|_| ledger.health().is_replacing_ledger());
    let since = runs.flatten().filter_map(|(run, _)| run.finished_at).chain(inherited).min();
    if since != noted {
        inner.keep(vec![inner.put(UNTOLD_SINCE, "", since.as_ref(), &Requester::default())?]).await?;
    }
    Ok(())
}

async fn list_backfills(inner: &EngineState, ledger: &Ledger, now: UnixMs) -> Result<(), EngineError> {
    let open = Some(recorded::backfills::unfinished(ledger, now)).filter(|open| !open.is_empty());
    if open != ledger.value(OPEN_BACKFILLS, "") {
        inner.keep(vec![inner.put(OPEN_BACKFILLS, "", open.as_ref(), &Requester::default())?]).await?;
    }
    Ok(())
}

async fn list_open_runs(engine: &EngineHandle, ledger: Ledger, at: UnixMs) -> Result<(), EngineError> {
    let inner = &engine.inner;
    let (mut runs, (rows, is_whole)) = inner.look(ledger, move |ledger| (open_runs::list(ledger, at), open_runs::whole_rows(ledger))).await;
    if runs.len() > LISTED_MAX {
        log::warn!("{} runs have not ended. The backup names the oldest {LISTED_MAX} of them", runs.len());
        runs.truncate(LISTED_MAX);
    }
    if !is_whole {
        log::warn!("the backup has no room for all open repairs and parameters of open runs. It keeps {} of them", rows.len());
    }
    keep_briefly(inner, OPEN_RUNS, runs).await?;
    keep_briefly(inner, OPEN_ROWS, rows).await
}

async fn keep_briefly<T: Serialize>(inner: &Arc<EngineState>, kind: Setting<Vec<T>, Server>, list: Vec<T>) -> Result<(), EngineError> {
    let delete = inner.put(kind, "", None, &Requester::default())?;
    inner.keep(vec![inner.put(kind, "", Some(&list).filter(|list| !list.is_empty()), &Requester::default())?]).await?;
    let listed = inner.shared.current().setting(kind.name, "").cloned();
    let inner = inner.clone();
    tokio::spawn(async move {
        tokio::time::sleep(LIST_KEPT).await;
        // A later backup may have its own list by now. If this one stays, the next backup replaces it.
        if listed.zip(inner.shared.current().setting(kind.name, "").cloned()).is_some_and(|(own, now)| Arc::ptr_eq(&own, &now)) {
            let _ = inner.keep(vec![delete]).await;
        }
    });
    Ok(())
}

/// Whether the database has everything in `asked`, or something newer.
async fn is_recorded(inner: &EngineState, asked: &Ledger, secret: &ClusterSecret) -> Result<bool, EngineError> {
    let opened = keys(Some(secret)).open(&inner.store.settings().await?.rows);
    let ledger = inner.shared.ledger();
    let has_settings = opened.place >= Some((asked.number(), asked.applied())) || opened.settings == recorded::settings(&ledger);
    let has_audit = ledger.audit().next().is_none_or(|oldest| oldest.number > asked.audit_newest().0);
    let has_runs = ledger.unrecorded_up_to(asked.applied()).next().is_none();
    let has_jobs = ledger.recorded_up_to(Lane::Changes) >= asked.newest_change();
    let has_timers = has_timers(inner, &ledger, asked.applied()).await?;
    Ok(has_settings && opened.missing.is_empty() && has_audit && has_runs && has_jobs && has_timers)
}

/// Whether the database has the changes of timers up to this entry. An empty batch shows that it has lost none of them since.
async fn has_timers(inner: &EngineState, ledger: &Ledger, index: u64) -> Result<bool, EngineError> {
    let lane = ledger.timers().unrecorded();
    if lane.first_index().is_some_and(|first| first <= index) {
        return Ok(false);
    }
    let step = Step { ledger: ledger.number(), from: lane.recorded_up_to(), to: lane.recorded_up_to() };
    Ok(ledger.timers().last_number() == 0 || inner.store.record_timers(step, TimerBatch::default()).await? == TimersWritten::Done)
}

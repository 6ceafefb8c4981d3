//! Writes into the database what only the ledger of a stopped controller has, so that a new ledger can begin with it (PROTOCOL A5).
//!
//! The ledger may lag behind the database. That is harmless, because a write never replaces a newer row (F1).

use uuid::Uuid;

use crate::state::peers::keys;
use chrono_flow_engine::query::{due, recorded};
use chrono_flow_ledger::{Lane, Ledger};
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{JobRecord, Run};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::{ChangeRecord, HistoryWriter, RecordBatch, Result, RunRecord, Step};

use super::revisions::{BATCH_ROWS_MAX, write_jobs};
use super::timers;

/// Can be repeated.
pub async fn rescue(ledger: &Ledger, store: &dyn HistoryWriter, secret: Option<&ClusterSecret>) -> Result<()> {
    let number = ledger.number();
    let step = |lane| Step { ledger: number, from: ledger.recorded_up_to(lane), to: ledger.recorded_up_to(lane) };
    store.claim(number).await?;

    // A database that has lost changes takes no others until it has all jobs again.
    if store.record_changes(step(Lane::Changes), Vec::new()).await?.lost_after.is_some() {
        write_jobs(store, ledger).await?;
    }
    let changes = Vec::from_iter(ledger.changes().map(|(ledger_index, job)| ChangeRecord { ledger_index, job: JobRecord::clone(job) }));
    for changes in changes.chunks(BATCH_ROWS_MAX) {
        store.record_changes(step(Lane::Changes), changes.to_vec()).await?;
    }

    let mut runs = ledger.unrecorded().map(|(index, run)| row(ledger, index, run)).peekable();
    while runs.peek().is_some() {
        let batch = RecordBatch { runs: runs.by_ref().take(BATCH_ROWS_MAX).collect(), ..RecordBatch::default() };
        store.record_runs(step(Lane::Runs), batch).await?;
    }
    timers::lane::rescue(store, ledger).await?;
    store.record_audit(ledger.audit().collect()).await?;

    let keys = keys(secret);
    let opened = keys.open(&store.settings().await?.rows);
    let origin = ledger.earlier_ledger().settings_origin().and_then(|origin| origin.ledger);
    let change = keys.change(&opened, &recorded::settings(ledger), (number, ledger.applied()), origin, Uuid::new_v4());
    match change.filter(|_| ledger.level() >= chrono_flow_model::level::RECORDED_SETTINGS) {
        Some(change) => store.record_settings(number, change).await,
        None => Ok(()),
    }
}

fn row(ledger: &Ledger, index: u64, run: &Run) -> RunRecord {
    let mut run = ledger.with_parameters(run.clone());
    if run.output_bytes > 0 {
        run.output_missing.get_or_insert_with(|| "the controllers were lost before they had fetched it".into());
    }
    let job_fires = ledger.job(run.job_id).and_then(|job| JobFires::of(&job).ok());
    let fires = if ledger.is_of_schedule(&run) { due::counted_for(ledger, &run, job_fires.as_ref()) } else { Vec::new() };
    RunRecord { fires, ..RunRecord::new(index, run) }
}

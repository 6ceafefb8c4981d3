//! The lane of changes: writes revisions of jobs into the database (PROTOCOL F2).

use tokio::time::Instant;

use crate::state::shared::EngineState;
use chrono_flow_ledger::{Command, Lane, Ledger};
use chrono_flow_model::{JobId, JobRecord};
use chrono_flow_platform::telemetry::metrics;
use chrono_flow_store::{ChangeRecord, Step};

/// Approximate limit of rows in one transaction.
pub const BATCH_ROWS_MAX: usize = 1_000;
/// Approximate size limit of job specifications in one transaction.
const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Writes the oldest changes in complete entries. Returns their number. Also without changes, it notices a database that has lost some.
pub async fn record(inner: &EngineState, ledger: &Ledger) -> anyhow::Result<usize> {
    let (mut rows, mut bytes, mut to) = (Vec::new(), 0, ledger.recorded_up_to(Lane::Changes));
    for (index, job) in ledger.changes() {
        if index != to && (rows.len() >= BATCH_ROWS_MAX || bytes >= BATCH_BYTES_MAX) {
            break;
        }
        to = index;
        bytes += job.spec.as_ref().map_or(0, |spec| spec.as_str().len());
        rows.push(ChangeRecord { ledger_index: index, job: JobRecord::clone(job) });
    }
    let count = rows.len();
    let step = Step { ledger: ledger.number(), from: ledger.recorded_up_to(Lane::Changes), to };
    let began = Instant::now();
    let written = inner.store.record_changes(step, rows).await;
    metrics::database_written("changes", began.elapsed());
    if let Some(lost_after) = inner.volatile.database.stepped(written)?.lost_after {
        log::error!(
            "the database has lost changes of jobs (it is at {lost_after}, not {}). It was restored from a backup, or has lost commits. Writing all jobs again",
            step.from
        );
        write_anew(inner, ledger).await?;
        return Ok(BATCH_ROWS_MAX);
    }
    if count > 0 {
        inner.proposer.propose(vec![Command::Recorded { lane: Lane::Changes, up_to: to, without_output: Vec::new() }]).await?;
    }
    Ok(count)
}

/// Writes all jobs again in their current state (PROTOCOL F6).
pub async fn write_anew(inner: &EngineState, ledger: &Ledger) -> anyhow::Result<()> {
    Ok(inner.volatile.database.note(write_jobs(&*inner.store, ledger).await)?)
}

pub(super) async fn write_jobs(store: &dyn chrono_flow_store::HistoryWriter, ledger: &Ledger) -> chrono_flow_store::Result<()> {
    let mut after = JobId(0);
    loop {
        let page: Vec<_> = ledger.jobs_after(after).take(BATCH_ROWS_MAX).collect();
        let is_last = page.len() < BATCH_ROWS_MAX;
        let next = page.last().map_or(after, |job| job.head().id);
        let rows = page.into_iter().map(|job| job.record("unknown")).collect();
        store.rewrite_jobs(ledger.number(), ledger.applied(), after, rows, is_last).await?;
        after = next;
        if is_last {
            return Ok(());
        }
    }
}

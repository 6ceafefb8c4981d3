//! The lane of timers: writes their changes in the order of the log, and all timers anew if the database has lost some.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::recorder::revisions;
use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_ledger::{Command, Ledger, TimerCommand, TimerNews};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_platform::telemetry::metrics;
use chrono_flow_store::{HistoryWriter, Result, Step, TimerBatch, TimerBatchKind, TimersWritten};

use super::batches::next_batch;
use super::import;

/// The size of the encoded changes in one transaction. That is about 7,000 plain timers.
const BATCH_BYTES_MAX: usize = 256 * 1024;
/// The transactions for one `Recorded`.
const BATCHES_MAX: usize = 16;
/// Changes collect for this long, because each transaction costs an fsync, and an entry in every log.
const GATHER: Duration = Duration::from_millis(200);
/// An idle lane checks at this interval that the database has not lost commits.
const CHECK_EVERY: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_secs(1);

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let mut pace = Pace::new(&inner, &shutdown);
    let mut checked_at = None;
    while !shutdown.is_requested() {
        let result = tokio::select! {
            biased;
            () = shutdown.requested() => return,
            result = tend(&inner, &mut checked_at) => result,
        };
        if let Err(error) = result {
            log::debug!("the timers wait for the database: {error}");
            shutdown.pause(AGAIN).await;
        }
        pace.next(GATHER).await;
    }
}

async fn tend(inner: &EngineState, checked_at: &mut Option<Instant>) -> anyhow::Result<()> {
    if !inner.may_write() || inner.shared.current().timers().last_number() == 0 {
        return Ok(());
    }
    if let Some(resumed_after) = inner.shared.ledger().restored().and_then(|restored| restored.resumed_after) {
        import::settle(inner, resumed_after, true).await?;
    }
    let ledger = inner.shared.ledger();
    // The row of a timer goes only after that of its run has come, so no crash or backup can lack both.
    let to = ledger.unrecorded().next().map_or(ledger.applied(), |(index, _)| index.saturating_sub(1));
    let unrecorded = ledger.timers().unrecorded();
    if unrecorded.first_index().is_none_or(|first| first > to) && checked_at.is_some_and(|at| at.elapsed() < CHECK_EVERY) {
        return Ok(());
    }
    let up_to = match inner.volatile.database.note(write_changes(&*inner.store, &ledger, to, BATCHES_MAX).await)? {
        Some(up_to) => up_to,
        None => {
            log::error!("the database has lost changes of timers. It was restored from a backup, or has lost commits. Writing all again");
            // It may have lost their jobs, too.
            revisions::record(inner, &ledger).await?;
            inner.volatile.database.note(write_anew(&*inner.store, &ledger).await)?;
            ledger.applied()
        }
    };
    *checked_at = Some(Instant::now());
    if up_to > unrecorded.recorded_up_to() {
        inner.proposer.propose(vec![Command::Timer(TimerCommand::Recorded { up_to })]).await?;
    }
    Ok(())
}

/// Writes all that the ledger of a stopped controller has.
pub async fn rescue(store: &dyn HistoryWriter, ledger: &Ledger) -> Result<()> {
    if write_changes(store, ledger, u64::MAX, usize::MAX).await?.is_none() && ledger.has_begun() {
        write_anew(store, ledger).await?;
    }
    Ok(())
}

/// Writes the changes up to the entry `end`. Returns the new position, or None if the database has lost earlier ones.
async fn write_changes(store: &dyn HistoryWriter, ledger: &Ledger, end: u64, batches_max: usize) -> Result<Option<u64>> {
    let unrecorded = ledger.timers().unrecorded();
    let mut from = unrecorded.recorded_up_to();
    for count in 0..batches_max {
        let (news, to) = unrecorded.between(from, end, BATCH_BYTES_MAX);
        // The first batch checks the position, even if it is empty.
        if to == from && count > 0 {
            break;
        }
        if write(store, Step { ledger: ledger.number(), from, to }, batch_of(news)).await? == TimersWritten::Lost {
            return Ok(None);
        }
        from = to;
    }
    Ok(Some(from))
}

/// A timer that has come and gone is only deleted. An earlier leader may have written it.
fn batch_of(news: Vec<TimerNews>) -> TimerBatch {
    let mut batch = TimerBatch::default();
    for news in news {
        match news {
            TimerNews::Set(timer) => batch.put.push(timer),
            TimerNews::Gone(number) => batch.gone.push(number),
            TimerNews::JobGone(job) => batch.deleted_jobs.push(job),
        }
    }
    batch.gone.sort_unstable();
    batch.put.retain(|timer| batch.gone.binary_search(&timer.number).is_err() && !batch.deleted_jobs.contains(&timer.job));
    batch
}

async fn write_anew(store: &dyn HistoryWriter, ledger: &Ledger) -> Result<()> {
    let step = Step { ledger: ledger.number(), from: 0, to: ledger.applied() };
    let mut all = ledger.timers().all();
    while let Some(put) = next_batch(&mut all) {
        write(store, step, TimerBatch { kind: TimerBatchKind::Anew, put, ..TimerBatch::default() }).await?;
    }
    write(store, step, TimerBatch { kind: TimerBatchKind::EndOfAnew, ..TimerBatch::default() }).await.map(drop)
}

async fn write(store: &dyn HistoryWriter, step: Step, mut batch: TimerBatch) -> Result<TimersWritten> {
    loop {
        // Only a batch with a search can be written partly.
        let again = (batch.kind == TimerBatchKind::EndOfAnew || !batch.deleted_jobs.is_empty()).then(|| batch.clone());
        let began = Instant::now();
        let written = store.record_timers(step, batch).await;
        metrics::database_written("timers", began.elapsed());
        match (written?, again) {
            (TimersWritten::Partly, Some(again)) => batch = again,
            (written, _) => return Ok(written),
        }
    }
}

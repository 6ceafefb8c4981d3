//! The lane of runs: writes ended runs with their output into the database. If a worker still has the output, it follows later (PROTOCOL
//! F2).

use std::iter::Peekable;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesOrdered;
use tokio::time::Instant;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{Command, Forgiven, Lane, Ledger};
use chrono_flow_model::failpoint;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Run, RunId};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_platform::telemetry::metrics;
use chrono_flow_rpc::services::wire::OUTPUT_PAGE_BYTES_MAX;
use chrono_flow_store::{OutputRecord, RecordBatch, RunRecord, Step};

use super::balance::with_fires;
use super::revisions::write_anew;

/// Maximum number of rows in one transaction. Its fixed cost is that of about 300 rows.
pub const BATCH_RUNS_MAX: usize = 5_000;
/// Approximate limit of output and parameters in one transaction.
const BATCH_OUTPUT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Approximate limit of rows for one `Recorded`.
const RECORDED_ROWS_MAX: usize = 2 * BATCH_RUNS_MAX;
/// How many outputs are fetched at a time. A silent worker does not delay the runs of the others.
const FETCHES_AT_ONCE_MAX: usize = 32;
/// After this many failed attempts, a run is recorded without its output. The output follows when the worker answers again.
const FETCHES_MAX: u32 = 3;
/// The pause after a failed attempt.
const FETCH_AGAIN: Duration = Duration::from_millis(100);
/// The shortest pause between checks for missing outputs, and how many one check fetches.
const LATE_OUTPUTS_EVERY: Duration = Duration::from_millis(900);
const LATE_OUTPUTS_MAX: usize = 100;

/// Writes the oldest rows, and returns their number. `Recorded` names an entry, so all rows of an entry must be written first, in several
/// transactions of up to `rows_max` if necessary.
pub async fn record(inner: &EngineState, ledger: &Ledger, rows_max: usize) -> anyhow::Result<usize> {
    let forgiven = uncounted(ledger);
    let (end, mut output_bytes) = (forgiven.map_or(u64::MAX, |forgiven| forgiven.index), 0_u64);
    // Only whole entries. Of half an entry, the rows would be written twice.
    let last = ledger.unrecorded_up_to(end).enumerate().find_map(|(count, (index, run))| {
        output_bytes = output_bytes.saturating_add(run.output_bytes);
        (count >= RECORDED_ROWS_MAX || output_bytes >= BATCH_OUTPUT_BYTES_MAX as u64).then_some(index)
    });
    let mut rest = ledger.unrecorded_up_to(last.unwrap_or(end)).peekable();
    let room = if output_bytes > 0 { inner.store.room_for_output().await? } else { u64::MAX };
    let at = ledger.recorded_up_to(Lane::Runs);
    let mut lane = Written { number: ledger.number(), at, runs: Vec::new(), without_output: Vec::new(), room };
    while rest.peek().is_some() {
        lane.write(inner, ledger, rows_max, &mut rest).await?;
    }
    if let Some(forgiven) = forgiven.filter(|_| last.is_none_or(|last| last == end)) {
        lane.count_anew(inner, ledger, forgiven).await?;
    }
    let rows = lane.runs.len();
    failpoint!("before-recorded");
    let up_to = lane.at + u64::from(mutation::is(Mutation::RecordedBeyond));
    inner.proposer.propose(vec![Command::Recorded { lane: Lane::Runs, up_to, without_output: lane.without_output }]).await?;
    failpoint!("after-recorded");
    let ledger = inner.shared.ledger();
    inner.volatile.runs.forget(lane.runs.into_iter().filter(|id| ledger.closed_at(*id).is_none() && ledger.open_run(*id).is_none()));
    Ok(rows)
}

/// Whether the lane has something to write.
pub fn has_work(ledger: &Ledger) -> bool {
    ledger.unrecorded_len() > 0 || uncounted(ledger).is_some()
}

/// A forgiven clock whose counts are still in the database (PROTOCOL H5).
fn uncounted(ledger: &Ledger) -> Option<&Forgiven> {
    ledger.forgiven().filter(|forgiven| forgiven.index > ledger.recorded_up_to(Lane::Runs))
}

/// The progress in the lane.
struct Written {
    /// The ledger number.
    number: u64,
    /// The database has all entries up to this index.
    at: u64,
    runs: Vec<RunId>,
    without_output: Vec<RunId>,
    /// This much more output fits on the disk.
    room: u64,
}

impl Written {
    /// Gives up the output of a run if it does not fit. The row matters more, and so does the ledger on the same disk.
    fn within_room(&mut self, inner: &EngineState, ledger: &Ledger, mut run: Run) -> Run {
        let kept_max = run.output_truncated.then(|| ledger.job(run.job_id)).flatten().map(|job| u64::from(job.spec.max_output_bytes));
        let bytes = run.output_bytes.min(kept_max.unwrap_or(u64::MAX));
        match self.room.checked_sub(bytes) {
            _ if run.output_missing.is_some() => {}
            Some(left) => self.room = left,
            None => {
                inner.volatile.database.drops_output(bytes, Instant::now());
                run.output_missing = Some("the disk of the database was nearly full".into());
            }
        }
        run
    }

    /// Writes as many rows as fit into one transaction.
    async fn write<'a>(
        &mut self,
        inner: &EngineState,
        ledger: &Ledger,
        rows_max: usize,
        rest: &mut Peekable<impl Iterator<Item = (u64, &'a Arc<Run>)>>,
    ) -> anyhow::Result<()> {
        let mut batch = RecordBatch::default();
        let (mut output_bytes, mut last) = (0, self.at);
        let mut fetching = FuturesOrdered::new();
        loop {
            let has_room = |rows: usize| rows < rows_max && output_bytes < BATCH_OUTPUT_BYTES_MAX;
            while fetching.len() < FETCHES_AT_ONCE_MAX
                && has_room(batch.runs.len() + fetching.len())
                && let Some((index, row)) = rest.next()
            {
                let row = self.within_room(inner, ledger, ledger.with_parameters(Run::clone(row)));
                fetching.push_back(whole(inner, self.number, index, row));
            }
            let Some((index, run, pages)) = fetching.next().await else { break };
            self.without_output.extend(pages.is_none().then_some(run.id));
            let pages = pages.unwrap_or_default();
            output_bytes += pages.iter().flat_map(|page| &page.parts).map(|part| part.bytes.len()).sum::<usize>();
            output_bytes += run.parameters.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
            batch.output.extend(pages);
            self.runs.push(run.id);
            batch.runs.push(with_fires(inner, RunRecord::new(index, run)).await);
            last = index;
        }
        // An entry counts only when its last row is written.
        let is_whole = rest.peek().is_none_or(|(next, _)| *next != last);
        let to = if is_whole { last } else { self.at.max(last - 1) };
        batch.last_successes.extend(ledger.coverage().between(self.at, to));
        self.commit(inner, batch, to).await
    }

    /// Drops the counts of the time that is decided again. The database has no row of the new round yet. The runs of
    /// the earlier round that end later add no counts (`due::counted_for`).
    async fn count_anew(&mut self, inner: &EngineState, ledger: &Ledger, forgiven: &Forgiven) -> anyhow::Result<()> {
        let has_changes = ledger.changes().next().is_none_or(|(index, _)| index > forgiven.index);
        anyhow::ensure!(has_changes, "the changes of jobs are not recorded yet");
        inner.volatile.database.note(inner.store.count_anew(forgiven.from, self.number, forgiven.index).await)?;
        self.commit(inner, RecordBatch::default(), forgiven.index).await
    }

    async fn commit(&mut self, inner: &EngineState, batch: RecordBatch, to: u64) -> anyhow::Result<()> {
        failpoint!("before-record");
        let step = Step { ledger: self.number, from: self.at, to };
        let began = Instant::now();
        let written = inner.store.record_runs(step, batch).await;
        metrics::database_written("runs", began.elapsed());
        inner.volatile.database.note_history(written.is_err());
        if let Some(lost_after) = inner.volatile.database.stepped(written)?.lost_after {
            log::error!(
                "the database has lost history (it is at {lost_after}, not {}). It was restored from a backup, or has lost commits",
                step.from
            );
            // The database has lost commits, so its jobs may be outdated, too.
            write_anew(inner, &inner.shared.current()).await?;
        }
        self.at = to;
        Ok(())
    }
}

/// Returns a row with its output. None if the output must be fetched later.
async fn whole(inner: &EngineState, ledger: u64, index: u64, row: Run) -> (u64, Run, Option<Vec<OutputRecord>>) {
    let mut run = inner.volatile.timeline.complete(row);
    // If the ledger says that the output is missing, it is lost for good.
    if run.output_bytes == 0 || run.output_missing.is_some() {
        return (index, run, Some(Vec::new()));
    }
    // Boxed, because each row takes as much memory as this future.
    let pages = Box::pin(fetch_output(inner, ledger, &run)).await.map_err(|why| {
        log::warn!("run {}: its output is not in the database yet: {why}", run.id);
        run.output_missing = Some(why);
    });
    (index, run, pages.ok())
}

/// Fetches all output of a run. Writes large output to the database page by page, so that only one page is in memory.
async fn fetch_output(inner: &EngineState, ledger: u64, row: &Run) -> Result<Vec<OutputRecord>, String> {
    let (run, mut pages) = (row.id, Vec::new());
    let (mut kept_bytes, mut from, mut failures) = (0, 0, 0);
    loop {
        match inner.outputs.live(run, from, OUTPUT_PAGE_BYTES_MAX, Duration::ZERO).await {
            Ok(None) => return Ok(pages),
            Ok(Some(page)) => {
                let is_stuck = page.next == from && !page.is_complete;
                if let Some(first) = page.parts.first() {
                    let offset = first.offset;
                    kept_bytes += page.parts.iter().map(|part| part.bytes.len()).sum::<usize>();
                    pages.push(OutputRecord { run, offset, parts: page.parts });
                }
                if page.is_complete {
                    return Ok(pages);
                }
                if is_stuck {
                    return Err("the worker is too slow".into());
                }
                from = page.next;
                if kept_bytes >= BATCH_OUTPUT_BYTES_MAX {
                    let at = inner.shared.current().recorded_up_to(Lane::Runs);
                    // Without their row, the pages of a backfill look like old orphans, and get deleted. The final row replaces this one.
                    let runs = Vec::from_iter(row.backfill_id.map(|_| RunRecord::new(0, row.clone())));
                    let batch = RecordBatch { runs, output: std::mem::take(&mut pages), ..RecordBatch::default() };
                    inner.store.record_runs(Step { ledger, from: at, to: at }, batch).await.map_err(|error| error.to_string())?;
                    kept_bytes = 0;
                }
            }
            Err(error) => {
                failures += 1;
                if failures >= FETCHES_MAX {
                    return Err(error.to_string());
                }
                tokio::time::sleep(FETCH_AGAIN).await;
            }
        }
    }
}

/// Fetches missing output from workers that are back, and records those runs again. Every wait must end, because until then the worker
/// can't delete the output of any later run (PROTOCOL E4).
pub async fn bring_late_outputs(inner: Arc<EngineState>, shutdown: Shutdown) {
    let mut pace = Pace::new(&inner, &shutdown);
    while !shutdown.is_requested() {
        if inner.is_licensed()
            && let Err(error) = late_outputs(&inner).await
        {
            log::debug!("can't fetch missing output yet: {error}");
        }
        pace.next(LATE_OUTPUTS_EVERY).await;
    }
}

async fn late_outputs(inner: &EngineState) -> anyhow::Result<()> {
    let ledger = inner.shared.ledger();
    let is_back = |worker| ledger.sessions().any(|session| session.worker == worker);
    let back = ledger.missing_outputs().filter(|(run, output)| ledger.closed_at(*run).is_none() && is_back(output.worker.clone()));
    for run in back.map(|(run, _)| run).take(LATE_OUTPUTS_MAX).collect::<Vec<_>>() {
        let output_missing = match inner.outputs.live(run, 0, 1, Duration::ZERO).await {
            Ok(_) => None,
            Err(EngineError::NoSuchRun) => Some("its worker no longer has it".to_owned()),
            Err(_) => continue,
        };
        let command = match inner.volatile.database.note(inner.store.run(run).await)?.filter(|row| row.output_missing.is_some()) {
            Some(row) => Command::Correct { at: inner.clock.wall(), run: Box::new(Run { output_missing, ..row }) },
            // The row was deleted as old history, or a restored backup has none or an older one.
            None => Command::ForgetOutput { run },
        };
        if command.level() <= ledger.level() {
            inner.proposer.propose(vec![command]).await?;
        }
    }
    Ok(())
}

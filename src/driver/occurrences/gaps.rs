//! Gives a row to the fires that fell between a lost ledger and this one, or whose runs were lost with it (PROTOCOL A5).

use crate::state::shared::EngineState;
use chrono_flow_engine::fires;
use chrono_flow_engine::query::occurrences::gaps;
use chrono_flow_engine::query::{due, live_runs};
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{Command, Gap, Ledger, OccurrenceCommand};
use chrono_flow_model::{Job, JobId, Reason, Run, Trigger, UnixMs, WhenClosed};
use chrono_flow_store::{RecordBatch, RunFilter, RunRecord, Step};

use super::reader::Reader;

/// Gaps are sought among this many runs of each job.
const RUNS_MAX: u32 = 100;
/// And among this many earlier revisions, whose runs may have waited through the edits.
const REVISIONS_MAX: u32 = 20;
const ROWS_AT_ONCE: usize = 1_000;
const JOBS_AT_ONCE: usize = 200;
const GAPS_PER_ENTRY_MAX: usize = 500;

/// `to` is the last instant that this ledger has not decided. Returns the times of manual fan-outs and repairs, which are not judged yet.
pub async fn fill(inner: &EngineState, to: UnixMs) -> anyhow::Result<Vec<(JobId, UnixMs)>> {
    let mut by_hand = Vec::new();
    let mut after = JobId(0);
    loop {
        let mut reader = Reader::strict(inner);
        let jobs = Vec::from_iter(reader.ledger.jobs_after(after).take(JOBS_AT_ONCE).map(|job| job.unpack()));
        let Some(last) = jobs.last() else { return Ok(by_hand) };
        after = last.id;
        let of_ledger = move |ledger: &Ledger| live_runs::runs(ledger, &runs_up_to(to, None), None, usize::MAX);
        let live = inner.look(reader.ledger.clone(), of_ledger).await;
        let cut_at = inner.store.deleted_up_to().await?.unwrap_or(UnixMs::MIN);

        let (now, mut found) = (inner.good_now()?, Vec::new());
        for job in jobs.iter().filter(|job| may_have_gaps(job, to)) {
            let (mut runs, after) = reader.last_runs(job.id, cut_at, to).await?;
            runs.extend(live.iter().filter(|run| run.job_id == job.id).cloned());
            // The import has given timers their rows (PROTOCOL F9).
            runs.retain(|run| run.key.is_none());
            let mut gaps = reader.gaps_before_edits(job, (after, to), &runs).await?;
            gaps.extend(gaps::find(&reader.ledger, job, (after, to), &runs));
            let mut wholes = gaps::manual_fan_outs(after, &runs, &gaps, now);
            for stray in Vec::from_iter(gaps::stray_repairs(&runs).filter(|_| !job.spec.after.is_empty())) {
                wholes.extend(reader.flow_of_stray(stray).await?.and_then(|flow| gaps::lost_repair(&flow, stray, now)));
            }
            let is_lost = |run: &&Run| run.trigger == Trigger::Manual && run.reason == Some(Reason::Unknown) && run.flow.is_some();
            by_hand.extend(runs.iter().filter(is_lost).chain(&wholes).map(|run| (run.job_id, run.scheduled_at)));
            record_unknown(inner, wholes.into_iter().map(|run| RunRecord::new(0, run)).collect()).await?;
            found.extend(reader.with_newest_done(job.id, gaps).await?);
        }
        for gaps in found.chunks(GAPS_PER_ENTRY_MAX) {
            let command = OccurrenceCommand::Gaps { at: inner.good_now()?, gaps: gaps.to_vec() };
            inner.proposer.propose(vec![Command::Occurrence(command)]).await?;
        }
        tokio::task::yield_now().await;
    }
}

/// Writes the rows of runs that were open at a backup, or in a lost ledger. Those that have a row by now keep it.
pub async fn record_unknown(inner: &EngineState, rows: Vec<RunRecord>) -> anyhow::Result<()> {
    let step = Step { ledger: inner.shared.current().number(), from: 0, to: 0 };
    for rows in rows.chunks(ROWS_AT_ONCE) {
        let mut batch = RecordBatch::default();
        for row in rows {
            if inner.store.run(row.run.id).await?.is_none() {
                batch.runs.push(row.clone());
            }
        }
        inner.volatile.database.stepped(inner.store.record_runs(step, batch).await)?;
    }
    Ok(())
}

fn may_have_gaps(job: &Job, to: UnixMs) -> bool {
    let first_fire = fires::fires(job).and_then(|fires| fires.next_after(job.effective_from));
    let has_ties = job.spec.fan_out.is_some() || !job.spec.after.is_empty();
    job.revision > 1 || has_ties || first_fire.is_some_and(|at| at <= to || job.spec.when_closed == WhenClosed::Previous)
}

fn runs_up_to(to: UnixMs, job: Option<JobId>) -> RunFilter {
    RunFilter { job, until: Some(to + 1), ..RunFilter::default() }
}

impl Reader<'_> {
    /// The newest runs of a job in the database, and the time after which no whole run is left out.
    async fn last_runs(&self, job: JobId, cut_at: UnixMs, to: UnixMs) -> Result<(Vec<Run>, UnixMs), EngineError> {
        let mut runs = self.inner.store.runs(&runs_up_to(to, Some(job)), None, RUNS_MAX).await?;
        let Some(oldest) = runs.get(RUNS_MAX as usize - 1).map(|run| run.scheduled_at) else { return Ok((runs, cut_at)) };
        // The parts of one fan-out can fill the page.
        runs.extend(self.inner.store.runs_at(&[(job, oldest)], &[]).await?);
        Ok((runs, cut_at.max(oldest - 1)))
    }

    /// The oldest come first.
    async fn gaps_before_edits(&self, job: &Job, (after, to): (UnixMs, UnixMs), runs: &[Run]) -> Result<Vec<Gap>, EngineError> {
        if job.revision == 1 || job.effective_from <= after {
            return Ok(Vec::new());
        }
        let (mut gaps, mut replaced_at) = (Vec::new(), job.effective_from);
        let earlier = self.inner.store.revisions(job.id, Some(job.revision), REVISIONS_MAX).await?;
        // Only the next revision says how long one was in force.
        for (record, _) in earlier.iter().zip((1..job.revision).rev()).take_while(|(record, number)| record.revision == *number) {
            if let Some(past) = due::read(record) {
                gaps.splice(..0, gaps::before_edit(&self.ledger, &past, (after, replaced_at.min(to)), runs));
            }
            replaced_at = replaced_at.min(record.effective_from);
        }
        Ok(gaps)
    }

    async fn with_newest_done(&mut self, job: JobId, mut gaps: Vec<Gap>) -> Result<Vec<Gap>, EngineError> {
        let mut unknown = gaps.iter_mut().filter_map(|gap| match gap {
            Gap::Unknown { fires, newest_done, .. } => Some((fires.to, newest_done)),
            Gap::LeftOut(..) | Gap::Moved(_) => None,
        });
        if let Some((first, of_first)) = unknown.next() {
            *of_first = self.newest_done(job, Some(first)).await?.map(|it| it.due_at);
            unknown.for_each(|(_, newest_done)| *newest_done = *of_first);
        }
        Ok(gaps)
    }
}

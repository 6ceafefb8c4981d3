//! Gives a row to the fires that fell between a lost ledger and this one, or whose runs were lost with it (PROTOCOL A5).

use crate::state::shared::EngineState;
use chrono_flow_engine::api::EngineError;
use chrono_flow_engine::query::live_runs;
use chrono_flow_engine::query::occurrences::gaps;
use chrono_flow_engine::timers;
use chrono_flow_ledger::{Command, Gap, Ledger, OccurrenceCommand};
use chrono_flow_model::{Job, JobId, Run, UnixMs};
use chrono_flow_store::RunFilter;

use super::reader::Reader;

/// Gaps are sought among this many runs of each job.
const RUNS_MAX: u32 = 100;
const JOBS_AT_ONCE: usize = 200;
const GAPS_PER_ENTRY_MAX: usize = 500;

/// `to` is the last instant that this ledger has not decided.
pub async fn fill(inner: &EngineState, to: UnixMs) -> anyhow::Result<()> {
    let mut after = JobId(0);
    loop {
        let mut reader = Reader::strict(inner);
        let Some(last) = reader.ledger.jobs_after(after).take(JOBS_AT_ONCE).last().map(|job| job.head().id) else { return Ok(()) };
        for gaps in reader.gaps(after, to).await?.chunks(GAPS_PER_ENTRY_MAX) {
            let command = OccurrenceCommand::Gaps { at: inner.clock.wall(), gaps: gaps.to_vec() };
            inner.proposer.propose(vec![Command::Occurrence(command)]).await?;
        }
        after = last;
        tokio::task::yield_now().await;
    }
}

impl Reader<'_> {
    /// The gaps of the next jobs.
    async fn gaps(&mut self, after: JobId, to: UnixMs) -> Result<Vec<Gap>, EngineError> {
        let was_due = |job: &Job| timers::fires(job).is_some_and(|fires| fires.next_after(job.effective_from).is_some_and(|at| at <= to));
        let jobs = Vec::from_iter(self.ledger.jobs_after(after).take(JOBS_AT_ONCE).map(|job| job.unpack()).filter(was_due));
        let filter_of = move |job| RunFilter { job, until: Some(to + 1), ..RunFilter::default() };
        let of_ledger = move |ledger: &Ledger| live_runs::runs(ledger, &filter_of(None), None, usize::MAX);
        let live = self.inner.look(self.ledger.clone(), of_ledger).await;
        let cut_at = self.inner.store.deleted_up_to().await?.unwrap_or(UnixMs::MIN);

        let mut found = Vec::new();
        for job in jobs {
            let mut runs: Vec<Run> = self.inner.store.runs(&filter_of(Some(job.id)), None, RUNS_MAX).await?;
            // The parts of one fan-out can fill the page.
            let oldest = runs.last().filter(|_| runs.len() >= RUNS_MAX as usize).map_or(cut_at, |run| run.scheduled_at.max(cut_at));
            if oldest > cut_at {
                runs.extend(self.inner.store.runs_at(&[(job.id, oldest)], &[]).await?);
            }
            runs.extend(live.iter().filter(|run| run.job_id == job.id).cloned());
            let mut gaps = gaps::find(&self.ledger, &job, (cut_at.max(oldest - 1), to), &runs);
            let mut known = None;
            for gap in &mut gaps {
                if let Gap::Unknown { fires, newest_done } = gap {
                    if known.is_none() {
                        known = Some(self.newest_done(job.id, Some(fires.to)).await?.map(|it| it.due_at));
                    }
                    *newest_done = known.flatten();
                }
            }
            found.extend(gaps);
        }
        Ok(found)
    }
}

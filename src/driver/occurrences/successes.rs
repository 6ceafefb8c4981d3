//! Finds the newest success of a job in the history. It counts the same work as the health in the ledger does (PROTOCOL K2).

use chrono_flow_interface::{EngineError, OccurrenceQuery};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::{Concern, JobId, Occurrence, OccurrenceResult, UnixMs};

use super::list::{IDLE_PAGES_MAX, READ_RUNS_MAX};
use super::reader::Reader;

/// Whether it is a manual run of a job with a schedule, and has other parameters than that.
pub(super) fn has_other_parameters(ledger: &Ledger, it: &Occurrence) -> bool {
    let occurrences = ledger.occurrences();
    it.is_manual && it.key.is_none() && occurrences.has_other_parameters(it.job_id, &it.parameters) && occurrences.has_schedule(it.job_id)
}

/// Whether it is a success of all the work, which no final step of its open flow can take back.
fn is_whole_and_final(ledger: &Ledger, it: &Occurrence) -> bool {
    let is_provisional = it.flow_id.is_some_and(|flow| ledger.occurrences().may_still_roll_back(flow, it.job_id));
    it.verdict().is_success() && !it.is_partial && !is_provisional
}

impl Reader<'_> {
    /// The newest occurrence of a job that is done as a whole and not idle, and was due after `after`. Timers don't count.
    pub async fn newest_done(&mut self, job: JobId, after: Option<UnixMs>) -> Result<Option<Occurrence>, EngineError> {
        self.newest_done_among(OccurrenceQuery { since: after.map(|after| after + 1), ..OccurrenceQuery::without_timers(job) }).await
    }

    /// A manual run with other parameters counts only if no due time before its end is still open or undone.
    pub async fn newest_done_among(&mut self, all: OccurrenceQuery) -> Result<Option<Occurrence>, EngineError> {
        let ledger = self.ledger.clone();
        let newest = self.newest_success(all.clone(), |_| true).await?;
        let Some(job) = newest.as_ref().filter(|it| has_other_parameters(&ledger, it)).map(|it| it.job_id) else { return Ok(newest) };

        let own = OccurrenceQuery { since: all.since, until: all.until, ..OccurrenceQuery::without_timers(job) };
        let since = match self.newest_success(own, |it| !has_other_parameters(&ledger, it)).await? {
            Some(usual) => Some(usual.due_at + 1),
            // The time that the caller asks about can itself be the undone one.
            None => all.since.map(|since| since - 1),
        };
        let Some(undone) = self.oldest_due_time_left(job, since).await? else { return Ok(newest) };
        self.newest_success(all, |it| it.finished_at < Some(undone) || !has_other_parameters(&ledger, it)).await
    }

    async fn newest_success(
        &mut self,
        all: OccurrenceQuery,
        counts: impl Fn(&Occurrence) -> bool,
    ) -> Result<Option<Occurrence>, EngineError> {
        let mut query = OccurrenceQuery { results: vec![OccurrenceResult::Done], limit: 1, ..all };
        for _ in 0..IDLE_PAGES_MAX {
            let page = self.page(&query).await?;
            let is_last = page.next.is_none() || page.occurrences.is_empty();
            let found = page.occurrences.into_iter().find(|it| is_whole_and_final(&self.ledger, it) && counts(it));
            if found.is_some() || is_last {
                return Ok(found);
            }
            query.after = page.next;
            query.limit = READ_RUNS_MAX.min(query.limit * 32);
        }
        Ok(None)
    }

    /// The oldest due time that is open, has failed or was missed, among the newest occurrences.
    async fn oldest_due_time_left(&mut self, job: JobId, since: Option<UnixMs>) -> Result<Option<UnixMs>, EngineError> {
        let page = self.page(&OccurrenceQuery { since, limit: READ_RUNS_MAX, ..OccurrenceQuery::without_timers(job) }).await?;
        let is_left =
            |it: &&Occurrence| it.result == OccurrenceResult::Open || matches!(it.verdict().concern(), Concern::Failure | Concern::Missed);
        Ok(page.occurrences.iter().filter(|it| !it.is_manual).filter(is_left).map(|it| it.due_at).min())
    }
}

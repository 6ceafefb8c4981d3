//! Tells the ledger when a deadline of `notify.finish_by` has come, and gives it the results from before the rule was set (PROTOCOL K6).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::state::shared::EngineState;
use chrono_flow_engine::query::occurrences::deadlines::{day_at, updates};
use chrono_flow_interface::{EngineError, OccurrenceQuery};
use chrono_flow_ledger::deadline::{Day, DeadlineUpdate, DueWork, ENDS_MAX, Progress, Watch};
use chrono_flow_ledger::{Command, NotificationUpdate};
use chrono_flow_model::{Cause, JobId, Occurrence, OccurrenceResult, Times, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;

use super::reader::Reader;

const LOOK: Duration = Duration::from_secs(1);
/// A new leader first lets the workers report the work that has ended without one.
const REPORTS_WAIT: Duration = Duration::from_secs(5);
/// Maximum number of jobs in one entry.
const JOBS_MAX: usize = 200;
/// The number of occurrences in one read of the history. The usual end comes from a single read.
const PAGE: usize = 200;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    tokio::select! {
        biased;
        () = shutdown.requested() => {}
        () = watch_clock(&inner) => {}
        // A slow database must not delay a deadline.
        () = supply_history(&inner) => {}
    }
}

/// A new ledger first takes in the work of the lost one.
fn is_on_duty(inner: &EngineState) -> bool {
    let ledger = inner.shared.current();
    inner.is_licensed() && ledger.has_begun() && !ledger.health().is_replacing_ledger() && ledger.on_hold_since().is_none()
}

async fn watch_clock(inner: &EngineState) {
    let mut took_over = None;
    loop {
        took_over = is_on_duty(inner).then(|| took_over.unwrap_or((Instant::now(), inner.clock.wall())));
        let mut jobs = Vec::new();
        let now = inner.good_now().ok();
        if let Some(((instant, at), now)) = took_over.zip(now) {
            let ledger = inner.shared.current();
            let may_have_ended = |job: JobId| {
                let open = ledger.watches().of(job).and_then(|watch| ledger.occurrences().deciding_work(job, watch.day?));
                open.is_none_or(|work| work.verdict.result == OccurrenceResult::Open && work.times.last < at)
            };
            let waits = |(job, _, update): &(JobId, u64, DeadlineUpdate)| {
                matches!(update, DeadlineUpdate::Judge { .. }) && instant.elapsed() < REPORTS_WAIT && may_have_ended(*job)
            };
            jobs.extend(updates(&ledger, now).filter(|it| !waits(it)).take(JOBS_MAX));
        }
        propose(inner, now, jobs).await;
    }
}

async fn supply_history(inner: &EngineState) {
    loop {
        let mut jobs = Vec::new();
        if is_on_duty(inner) {
            let ledger = inner.shared.current();
            for (job, watch) in Vec::from_iter(ledger.watches().iter().filter(|(_, watch)| watch.needs_history()).take(JOBS_MAX)) {
                let Some(day) = watch.day else { continue };
                match Reader::strict(inner).recall_day(job, watch, day).await {
                    Ok(update) => jobs.push((job, watch.version, update)),
                    Err(error) => {
                        log::debug!("can't read the results for a deadline from the history yet: {error}");
                        break;
                    }
                }
            }
        }
        propose(inner, inner.good_now().ok(), jobs).await;
    }
}

/// Rests afterwards, unless more jobs wait. If it fails, or the clock is in doubt, the next look finds the same news.
async fn propose(inner: &EngineState, now: Option<UnixMs>, jobs: Vec<(JobId, u64, DeadlineUpdate)>) {
    let count = jobs.len();
    let Some(at) = now.filter(|_| count > 0) else { return inner.clock.rest(LOOK).await };
    let command = Command::Tell(NotificationUpdate::Deadlines { at, jobs });
    if inner.proposer.propose(vec![command]).await.is_err() || count < JOBS_MAX {
        inner.clock.rest(LOOK).await;
    }
}

impl Reader<'_> {
    async fn recall_day(&mut self, job: JobId, watch: &Watch, day: Day) -> Result<DeadlineUpdate, EngineError> {
        let query = |since, until| OccurrenceQuery { since, until, limit: PAGE, ..OccurrenceQuery::without_timers(job) };
        let mut results = Vec::from_iter(self.deciding(query(Some(day.since), Some(day.deadline))).await?);
        if day.deadline <= self.inner.clock.wall() {
            results.extend(self.deciding(query(Some(day.deadline), None)).await?);
        }

        let done = self.page(&OccurrenceQuery { results: vec![OccurrenceResult::Done], ..query(None, Some(day.since)) }).await?;
        let usual = done.occurrences.iter().rev().filter(|it| !it.is_manual && !it.is_repaired && it.cause != Some(Cause::Idle));
        let by_day: BTreeMap<_, UnixMs> = usual.filter_map(|it| Some((day_at(watch, it.due_at)?.deadline, it.finished_at?))).collect();
        Ok(DeadlineUpdate::Recall { since: day.since, results, ends: by_day.into_values().rev().take(ENDS_MAX).collect() })
    }

    /// The newest of these occurrences that can decide a deadline, or else the newest empty one.
    async fn deciding(&mut self, mut query: OccurrenceQuery) -> Result<Option<DueWork>, EngineError> {
        let mut empty = None;
        loop {
            let page = self.page(&query).await?;
            for occurrence in page.occurrences.iter().filter(|it| !it.is_manual && it.result != OccurrenceResult::Open) {
                match self.as_due_work(occurrence).await? {
                    Some(work) if work.is_decisive() => return Ok(Some(work)),
                    work => empty = empty.or(work.filter(|_| !self.ledger.occurrences().is_for_failure(occurrence.job_id))),
                }
            }
            query.after = page.next;
            if query.after.is_none() {
                return Ok(empty);
            }
        }
    }

    async fn as_due_work(&mut self, it: &Occurrence) -> Result<Option<DueWork>, EngineError> {
        let ended_at = it.finished_at.unwrap_or(it.due_at);
        let [alone, with_root] = [false, true].map(|is_root_excused| Progress::of(it.verdict(), is_root_excused, ended_at));
        let is_alone = alone != with_root
            && it.flow_id.is_some()
            && self.family_with(it.run_id).await?.occurrences.first().is_some_and(|root| root.result != OccurrenceResult::Excused);
        let times = Times { first: it.first_due_at.unwrap_or(it.due_at), last: it.due_at, count: it.count };
        let progress = if is_alone { alone } else { with_root };
        Ok(progress.map(|progress| DueWork { times, run: Some(it.run_id), verdict: it.verdict(), progress }))
    }
}

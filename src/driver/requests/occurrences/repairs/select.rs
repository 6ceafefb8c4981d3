//! Finds the occurrences that a request for a repair means.

use std::collections::{BTreeMap, BTreeSet};

use crate::occurrences::reader::{Found, Reader};
use chrono_flow_engine::query::occurrences::live::{Sought, Today};
use chrono_flow_engine::query::occurrences::repair::id_of_split_time;
use chrono_flow_interface::{EngineError, FlowError, KeyFilter, OccurrenceQuery};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::occurrences::advice::ALL_WITHOUT_SINCE_MAX;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repairs::{REPAIRS_MAX, RepairJob, When};
use chrono_flow_model::schedule::{JobFires, LocalClock};
use chrono_flow_model::time::{DAY_MS, HOUR_MS};
use chrono_flow_model::{Date, ErrorCode, Job, JobId, Occurrence, OccurrenceResult, RunId, TimerName, UnixMs};

use super::single_times;

/// A search reads at most this many pages of the history, of up to 30,000 runs each.
const PAGES_MAX: usize = 10;
/// A calendar can move work this far from its day.
const MOVED_DAYS_MAX: i64 = 32;
/// The newest due time is sought among this many occurrences at a time.
const NEWEST_PAGE: usize = 50;
const BACKFILL: &str = "To run a time that has no record: chrono-flow job backfill JOB";

/// The job of a request, with the root of its flow.
pub(super) struct Search<'a, 'r> {
    pub reader: &'a mut Reader<'r>,
    pub job: &'a Job,
    pub root: &'a Job,
    pub now: UnixMs,
}

impl Search<'_, '_> {
    /// Each occurrence once, the oldest first.
    pub async fn select(&mut self, asked: &RepairJob) -> Result<Vec<Family>, EngineError> {
        let mut families = Vec::new();
        if asked.all {
            families = self.all(asked.since).await?;
        } else if !asked.names_work() {
            families = self.newest().await?;
        }
        for text in &asked.when {
            families.extend(self.at(text, asked.again).await?);
        }
        families.extend(self.with_runs(&asked.run).await?);
        for key in &asked.key {
            families.extend(self.with_key(key).await?);
        }
        families.retain(|family| !family.occurrences.is_empty());
        families.sort_by_key(|family| (family.occurrences[0].due_at, family.occurrences[0].run_id));
        families.dedup_by_key(|family| family.occurrences[0].run_id);
        if families.len() > REPAIRS_MAX {
            return Err(too_many(REPAIRS_MAX));
        }
        Ok(families)
    }

    async fn all(&mut self, since: Option<UnixMs>) -> Result<Vec<Family>, EngineError> {
        let max = if since.is_some() { REPAIRS_MAX } else { ALL_WITHOUT_SINCE_MAX };
        let query = OccurrenceQuery { since, ..OccurrenceQuery::default() };
        let ledger = self.reader.ledger.clone();
        let mut families = self.listed(query, max, |it| is_taken_unnamed(&ledger, it)).await?;
        if self.reader.is_from_ledger {
            return Err(needs_database());
        }
        families.retain(|family| is_taken_unnamed(&self.reader.ledger, &family.occurrences[0]));
        if families.len() > max { Err(too_many(max)) } else { Ok(families) }
    }

    async fn newest(&mut self) -> Result<Vec<Family>, EngineError> {
        let has_schedule = self.has_schedule();
        let job = if has_schedule { self.root.id } else { self.job.id };
        let counts = |it: &Occurrence| !has_schedule || it.is_due_time();
        let mut query = OccurrenceQuery { job: Some(job), limit: NEWEST_PAGE, ..OccurrenceQuery::default() };
        let mut newest = None;
        for _ in 0..PAGES_MAX {
            let page = self.reader.page(&query).await?;
            newest = page.occurrences.into_iter().find(counts);
            if newest.is_some() || page.next.is_none() {
                break;
            }
            query = OccurrenceQuery { after: page.next, limit: 4 * query.limit, ..query };
        }
        if self.reader.is_from_ledger {
            // The health of a job in trouble names its newest undone time.
            let health = self.reader.ledger.health().of(self.root.id);
            let due = health.and_then(|health| health.newest()).ok_or_else(needs_database)?.times.last;
            return self.kept_flows(|it| it.due_at == due).await;
        }
        let newest = newest.ok_or_else(|| FlowError::new(ErrorCode::NoOccurrence, "this job has not been due yet", BACKFILL))?;
        let span = newest.due_at..newest.due_at + 1;
        self.families_of(vec![newest], span).await
    }

    async fn at(&mut self, text: &str, is_again: bool) -> Result<Vec<Family>, EngineError> {
        let clock = LocalClock::of(&self.root.spec);
        let no_record =
            || FlowError::new(ErrorCode::NoOccurrence, format!("there is no record of a run for `{text}`"), BACKFILL).at("when");
        let when = When::read(text, clock, self.now)
            .map_err(|cause| FlowError::new(ErrorCode::InvalidValue, cause, "Give a date such as 2026-12-31, or a due time").at("when"))?;
        let mut families = match when {
            When::Day(date) => self.of_day(date).await?,
            When::Time(due) => self.of_span(due, due + 1, |_| true).await?,
        };
        // A daily job has moved to another time. Its run at the old one counts for the day.
        if let When::Time(due) = when
            && families.is_empty()
            && JobFires::since_ever(self.root).is_ok_and(|fires| fires.has(due) && fires.is_daily(self.now))
        {
            families = self.of_day(clock.date(due)).await?;
        }
        if families.is_empty() {
            return Err(no_record().into());
        }
        // The only time of a day is named by that day. So it runs even if somebody has cancelled it.
        if families.len() > 1 {
            let is_done = |it: &Occurrence| it.result == OccurrenceResult::Done;
            families.retain(|family| {
                is_taken_unnamed(&self.reader.ledger, &family.occurrences[0]) || (is_again && is_done(&family.occurrences[0]))
            });
        }
        Ok(families)
    }

    async fn of_day(&mut self, date: Date) -> Result<Vec<Family>, EngineError> {
        // No zone is more than 14 hours from UTC.
        let margin_ms = if self.root.spec.calendar.is_some() { MOVED_DAYS_MAX * DAY_MS } else { 14 * HOUR_MS };
        let midnight = UnixMs(i64::from(date.0) * DAY_MS);
        // A date means the work of the schedule, if there is one. A manual run of that day may be the same work.
        let has_schedule = self.has_schedule();
        let is_meant = |it: &Occurrence| it.date == Some(date) && !(has_schedule && it.is_manual);
        self.of_span(midnight - margin_ms, midnight + DAY_MS + margin_ms, is_meant).await
    }

    async fn of_span(&mut self, since: UnixMs, until: UnixMs, is_meant: impl Fn(&Occurrence) -> bool) -> Result<Vec<Family>, EngineError> {
        let query = OccurrenceQuery { since: Some(since), until: Some(until), ..OccurrenceQuery::default() };
        // The single times of a range may have other dates than its last one.
        let mut families = self.listed(query, usize::MAX, |it| it.count > 1 || is_meant(it)).await?;
        if self.reader.is_from_ledger {
            return self.kept_flows(|it| (since..until).contains(&it.due_at) && is_meant(it)).await;
        }
        families.retain(|family| is_meant(&family.occurrences[0]));
        Ok(families)
    }

    async fn with_key(&mut self, key: &str) -> Result<Vec<Family>, EngineError> {
        let query = OccurrenceQuery { job: Some(self.root.id), key: KeyFilter::Only(key.into()), limit: 1, ..OccurrenceQuery::default() };
        let newest = self.reader.full_page(query).await?.occurrences;
        if self.reader.is_from_ledger {
            let mut kept = self.kept_flows(|it| it.key.as_deref() == Some(key)).await?;
            kept.sort_by_key(|family| family.occurrences[0].due_at);
            return Ok(kept.pop().into_iter().collect());
        }
        if newest.is_empty() {
            let cause = format!("no timer or delivery with the key `{key}` has been due");
            return Err(FlowError::new(ErrorCode::NoOccurrence, cause, "`chrono-flow job history JOB` lists the keys").at("key").into());
        }
        self.families_of(newest, UnixMs::MIN..UnixMs::MAX).await
    }

    async fn with_runs(&mut self, runs: &[RunId]) -> Result<Vec<Family>, EngineError> {
        if runs.is_empty() {
            return Ok(Vec::new());
        }
        // The id of a run begins with its due time. So one read finds nearly all of them.
        let near = self.reader.families_at(runs.iter().map(|run| (self.job.id, run.instant()))).await?;
        let by_run = BTreeMap::from_iter(near.iter().flat_map(|family| family.runs.iter().map(move |run| (run.id, family))));
        let mut families = Vec::new();
        let mut split_times = Vec::new();
        for &run in runs {
            let found = match by_run.get(&run) {
                _ if self.reader.is_from_ledger => self.kept_flow_with(run).await?,
                Some(family) => Family::clone(family),
                None => match self.reader.family_with(run).await {
                    Err(EngineError::NoSuchRun) => {
                        split_times.push(run);
                        continue;
                    }
                    found => found?,
                },
            };
            let family = self.flow_of_stray(found).await?;
            let is_of_job = family.occurrences.iter().any(|it| it.job_id == self.job.id || it.job_id == self.root.id);
            if !is_of_job {
                return Err(not_of_job(run));
            }
            families.extend(single_times::of(self.reader, family, UnixMs::MIN..UnixMs::MAX).await?);
        }
        families.extend(self.with_split_runs(&split_times).await?);
        Ok(families)
    }

    /// These ids may be those that a plan has given to single times of a range.
    async fn with_split_runs(&mut self, runs: &[RunId]) -> Result<Vec<Family>, EngineError> {
        let (Some(first), Some(last)) = (runs.iter().min(), runs.iter().max()) else { return Ok(Vec::new()) };
        let times = BTreeSet::from_iter(runs.iter().map(|run| run.instant()));
        let families = self.of_span(first.instant(), last.instant() + 1, |it| times.contains(&it.due_at) && !it.is_manual).await?;
        for run in runs {
            if *run != id_of_split_time(self.root.id, run.instant()) || families.iter().all(|it| it.occurrences[0].due_at != run.instant())
            {
                return Err(not_of_job(*run));
            }
        }
        Ok(families)
    }

    /// A step that has outlived its flow stands for that flow (PROTOCOL C7).
    async fn flow_of_stray(&mut self, family: Family) -> Result<Family, EngineError> {
        match family.runs.first() {
            Some(step) if family.is_stray(&Today(&self.reader.ledger)) => Ok(self.reader.flow_of_stray(step).await?.unwrap_or(family)),
            _ => Ok(family),
        }
    }

    /// The families of the occurrences in a list that are wanted. Fails if there are more than `max`.
    async fn listed(
        &mut self,
        query: OccurrenceQuery,
        max: usize,
        is_wanted: impl Fn(&Occurrence) -> bool,
    ) -> Result<Vec<Family>, EngineError> {
        let mut wanted = Vec::new();
        // The flows of a step are in the list of its root. Only its own list has the manual runs that began with it.
        for job in BTreeSet::from([self.root.id, self.job.id]) {
            let is_own = |it: &Occurrence| job == self.root.id || it.is_partial;
            let mut query = OccurrenceQuery { job: Some(job), limit: 2 * REPAIRS_MAX, ..query.clone() };
            for pages in 1.. {
                let page = self.reader.page(&query).await?;
                wanted.extend(page.occurrences.into_iter().filter(|it| is_own(it) && is_wanted(it)));
                if wanted.len() > max {
                    return Err(too_many(max));
                }
                let Some(next) = page.next else { break };
                if pages == PAGES_MAX {
                    let advice = "Name the times, or give a later `since`";
                    return Err(FlowError::new(ErrorCode::LimitReached, "the history of this job is too long to search", advice).into());
                }
                query.after = Some(next);
            }
        }
        self.families_of(wanted, query.since.unwrap_or(UnixMs::MIN)..query.until.unwrap_or(UnixMs::MAX)).await
    }

    /// Of times that were skipped together, it takes those in `span`.
    async fn families_of(&mut self, listed: Vec<Occurrence>, span: std::ops::Range<UnixMs>) -> Result<Vec<Family>, EngineError> {
        let mut sought = Sought::default();
        for it in &listed {
            match it.key.clone() {
                Some(key) => drop(sought.timers.insert(TimerName { job: it.job_id, due: it.due_at, key })),
                // The row of a range has its last time, which the entry leaves out once that has run.
                None => sought.times.extend([(it.job_id, it.due_at), (it.job_id, it.run_id.instant())]),
            }
        }
        let runs = BTreeSet::from_iter(listed.iter().map(|it| it.run_id));
        let mut families = Vec::new();
        for family in self.reader.complete(Found::default(), sought).await? {
            if !family.occurrences.is_empty() && family.runs.iter().any(|run| runs.contains(&run.id)) {
                families.extend(single_times::of(self.reader, family, span.clone()).await?);
            }
        }
        Ok(families)
    }

    /// Without the database, only the flows that the ledger has can be repaired. Fails if none of them is meant.
    async fn kept_flows(&mut self, is_meant: impl Fn(&Occurrence) -> bool) -> Result<Vec<Family>, EngineError> {
        let mut families = self.all_kept_flows().await?;
        families.retain(|family| family.occurrences.first().is_some_and(&is_meant));
        if families.is_empty() { Err(needs_database()) } else { Ok(families) }
    }

    async fn kept_flow_with(&mut self, run: RunId) -> Result<Family, EngineError> {
        self.all_kept_flows().await?.into_iter().find(|family| family.run(run).is_some()).ok_or_else(needs_database)
    }

    async fn all_kept_flows(&mut self) -> Result<Vec<Family>, EngineError> {
        let ledger = &self.reader.ledger;
        let flows = ledger.flows().resumable().map(|(_, id, flow)| (id, flow)).chain(ledger.open_flows());
        let flows = flows.filter(|(_, flow)| [self.root.id, self.job.id].contains(&flow.job())).map(|(id, _)| id).collect();
        self.reader.complete(Found::default(), Sought { flows, ..Sought::default() }).await
    }

    fn has_schedule(&self) -> bool {
        self.root.spec.schedule.is_some()
    }
}

/// Undone work, unless it is a timer that somebody has dismissed.
pub(super) fn is_taken_unnamed(ledger: &Ledger, it: &Occurrence) -> bool {
    // The second person who asks must learn that the work is being repaired, and not that there is none.
    if it.result == OccurrenceResult::Open {
        return it.is_repaired;
    }
    let timer = it.key.clone().map(|key| TimerName { job: it.job_id, due: it.due_at, key });
    it.needs_repair() && timer.is_none_or(|timer| ledger.occurrences().may_count_timer(&timer))
}

fn too_many(max: usize) -> EngineError {
    let cause = format!("more than {max} occurrences are not done");
    let advice = if max < REPAIRS_MAX { "Say how far back to go, with `since`" } else { "Give a later `since`, or name fewer" };
    FlowError::new(ErrorCode::LimitReached, cause, advice).into()
}

fn not_of_job(run: RunId) -> EngineError {
    let cause = format!("this job and its flow have no run {run}");
    FlowError::new(ErrorCode::NoSuchRun, cause, "`chrono-flow job history JOB` lists them").at("run").into()
}

fn needs_database() -> EngineError {
    EngineError::Unavailable("the database is down. Without it, only a flow of the last 7 days can be repaired, and not with `all`".into())
}

/// The root of a job's flow.
pub(super) fn root_of(reader: &Reader<'_>, job: JobId) -> Result<Job, EngineError> {
    reader.ledger.job(reader.ledger.graph().root_of(job)).ok_or(EngineError::NoSuchJob)
}

//! Lists of occurrences. They go through the list of runs, so they need no table of their own.
//!
//! The occurrences of a root and its steps stand at the position of their lowest run. Later tries have higher ones, so none moves while a
//! client turns the pages.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use uuid::Uuid;

use chrono_flow_engine::query::live_runs;
use chrono_flow_engine::query::occurrences::live::Sought;
use chrono_flow_interface::{EngineError, KeyFilter, OccurrenceCursor, OccurrencePage, OccurrenceQuery};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::occurrences::history::{Family, needs_parts};
use chrono_flow_model::rights::grant::covers;
use chrono_flow_model::runs::size;
use chrono_flow_model::{Cause, JobId, Occurrence, OccurrenceResult, Run, RunId, RunState, TimerName, UnixMs};
use chrono_flow_store::{RunCursor, RunFilter, Scan};

use super::reader::{Found, Reader, flow_of};

/// A page ends after this many runs. Each read doubles, up to the maximum.
const PAGE_RUNS_MAX: usize = 30_000;
const READ_RUNS_MIN: usize = 8;
pub(super) const READ_RUNS_MAX: usize = 2_000;
/// A search goes back through at most this many pages of occurrences that don't count, such as idle ones.
pub(super) const IDLE_PAGES_MAX: usize = 50;
/// Up to this many jobs of a folder are read by their own lists.
const LISTS_MAX: usize = 64;
/// About the size of one step of an occurrence in JSON, without its name.
const STEP_BYTES: usize = 150;
const FAILED: [RunState; 3] = [RunState::Failed, RunState::TimedOut, RunState::Lost];

/// The runs that a list goes through.
struct Source {
    /// None for all jobs.
    jobs: Option<BTreeSet<JobId>>,
    filter: RunFilter,
    key: KeyFilter,
}

impl Source {
    /// The position of a family. The failure of a cancelled fan-out is only in its parts, which are then all read.
    fn position(&self, family: &Family) -> Option<RunCursor> {
        let wholes = family.runs.iter().filter(|run| self.filter.states == FAILED && needs_parts(run));
        let with_parts = Vec::from_iter(wholes.map(flow_of));
        let is_read = |run: &Run| !run.is_part() || run.is_stray_part() || with_parts.contains(&flow_of(run));
        family.runs.iter().filter(|run| self.has(run) && is_read(run)).map(RunCursor::of).min()
    }

    fn has(&self, run: &Run) -> bool {
        let is_stand_in = flow_of(run) == Some(run.id);
        self.has_job(run.job_id)
            && !is_stand_in
            && self.key.accepts(run.key.as_deref())
            && (self.filter.states.is_empty() || self.filter.states.contains(&run.state))
    }

    fn has_job(&self, job: JobId) -> bool {
        self.jobs.as_ref().is_none_or(|jobs| jobs.contains(&job))
    }
}

fn shows(query: &OccurrenceQuery, ledger: &Ledger, job: JobId) -> bool {
    let is_in = |folder: &String| ledger.packed_job(job).is_some_and(|job| covers(folder, job.head().name));
    query.job.is_none_or(|wanted| wanted == job)
        && query.folder.iter().all(is_in)
        && query.within.as_ref().is_none_or(|folders| folders.iter().any(is_in))
}

/// An occurrence with one of these results has a run in one of these states. Empty for all states.
fn states_for(results: &[OccurrenceResult], lacks_steps: bool) -> Vec<RunState> {
    match results {
        [OccurrenceResult::Done] => vec![RunState::Succeeded],
        [OccurrenceResult::Failed] if !lacks_steps => FAILED.into(),
        _ if results.is_empty()
            || lacks_steps
            || results.iter().any(|it| !matches!(it, OccurrenceResult::Failed | OccurrenceResult::Missed)) =>
        {
            Vec::new()
        }
        _ => RunState::ALL.into_iter().filter(|state| state.is_final() && *state != RunState::Succeeded).collect(),
    }
}

impl Reader<'_> {
    pub async fn page(&mut self, query: &OccurrenceQuery) -> Result<OccurrencePage, EngineError> {
        let source = self.source(query).await;
        let now = self.inner.clock.wall();
        let limit = query.limit.max(1);
        // A page that has ended within a family begins with its run again.
        let above = |run: RunCursor| RunCursor { id: RunId(Uuid::from_u128(run.id.0.as_u128().saturating_add(1))), ..run };
        let mut top = query.after.map(|after| if after.shown > 0 { above(after.run) } else { after.run });
        let mut occurrences = self.skipped_across(query).await?;
        // An unfiltered list begins with runs that are still to come. In a filtered one, each spare run costs a search for its other tries.
        let spare = if source.filter.states.is_empty() { limit / 8 } else { 0 };
        let mut rows = (limit + spare).max(READ_RUNS_MIN);
        let mut rows_read = 0;
        let mut bytes = 0;
        let next = 'page: loop {
            let (families, end) = self.read(query, &source, top, rows).await?;
            for (run, family) in families {
                let root = family.occurrences.first().map(|root| root.job_id).unwrap_or_default();
                let before = query.after.filter(|after| after.run == run).map_or(0, |after| after.shown);
                for (shown, occurrence) in family.occurrences.into_iter().enumerate().skip(before as usize) {
                    let is_coming = occurrence.due_at > now && !occurrence.is_manual && !occurrence.result.has_run();
                    if is_coming || !self.matches(query, &occurrence) {
                        continue;
                    } else if occurrences.len() >= limit || bytes >= PAGE_BYTES_MAX {
                        break 'page Some(OccurrenceCursor { run: if shown == 0 { above(run) } else { run }, shown: shown as u32 });
                    }
                    bytes += size_of_occurrence(&occurrence);
                    occurrences.extend(self.without_repaired(occurrence, root).await?.filter(|it| Some(it.due_at) >= query.since));
                }
            }
            rows_read += rows;
            if end.is_none() || rows_read >= PAGE_RUNS_MAX || occurrences.len() >= limit || bytes >= PAGE_BYTES_MAX {
                break end.map(|run| OccurrenceCursor { run, shown: 0 });
            }
            top = end;
            rows = (2 * rows).min(READ_RUNS_MAX);
        };
        occurrences.sort_by_key(|occurrence| Reverse(occurrence.due_at));
        Ok(OccurrencePage { occurrences, next, is_from_ledger: self.is_from_ledger })
    }

    /// Like `page`, but goes on if only the runs of other work have ended the page.
    pub async fn full_page(&mut self, mut query: OccurrenceQuery) -> Result<OccurrencePage, EngineError> {
        let mut page = self.page(&query).await?;
        while page.next.is_some() && page.occurrences.len() < query.limit {
            query.after = page.next;
            let more = self.page(&query).await?;
            page = OccurrencePage { occurrences: [page.occurrences, more.occurrences].concat(), ..more };
        }
        Ok(page)
    }

    fn matches(&self, query: &OccurrenceQuery, occurrence: &Occurrence) -> bool {
        shows(query, &self.ledger, occurrence.job_id)
            && query.key.accepts(occurrence.key.as_deref())
            && (query.results.is_empty() || query.results.contains(&occurrence.result))
    }

    /// The times of one job that were skipped together with times from `until` on. Their row has the last of them.
    async fn skipped_across(&mut self, query: &OccurrenceQuery) -> Result<Vec<Occurrence>, EngineError> {
        let (Some(job), Some(until), None) = (query.job, query.until, query.after) else { return Ok(Vec::new()) };
        let root = self.ledger.graph().root_of(job);
        let filter = RunFilter { job: Some(root), states: vec![RunState::Skipped], since: Some(until), until: None };
        let mut later = self.stored(self.inner.store.runs(&filter, None, READ_RUNS_MAX as u32)).await?;
        later.extend(self.inner.look(self.ledger.clone(), move |ledger| live_runs::runs(ledger, &filter, None, READ_RUNS_MAX)).await);
        let Some(row) = later.into_iter().find(|run| run.skipped_from.is_some_and(|from| from < until)) else { return Ok(Vec::new()) };
        let Some(skipped) = self.family_with(row.id).await?.of(job).filter(|it| self.matches(query, it)).cloned() else {
            return Ok(Vec::new());
        };
        let left = self.without_repaired(skipped, root).await?;
        Ok(Vec::from_iter(left.filter(|it| it.first_due_at.unwrap_or(it.due_at) < until && Some(it.due_at) >= query.since)))
    }

    async fn source(&self, query: &OccurrenceQuery) -> Source {
        let shown = match query.job {
            Some(job) => Some(vec![job]),
            None if query.folder.is_none() && query.within.is_none() => None,
            None => {
                let query = query.clone();
                let few = move |ledger: &Ledger| {
                    Vec::from_iter(ledger.all_jobs().keys().copied().filter(|job| shows(&query, ledger, *job)).take(LISTS_MAX + 1))
                };
                Some(self.inner.look_aside(self.ledger.clone(), few).await).filter(|jobs| jobs.len() <= LISTS_MAX)
            }
        };
        // A step has an occurrence for each of its root's.
        let jobs = shown.map(|jobs| BTreeSet::from_iter(jobs.into_iter().flat_map(|job| [job, self.ledger.graph().root_of(job)])));
        let states = states_for(&query.results, jobs.is_some());
        Source { jobs, key: query.key.clone(), filter: RunFilter { job: None, states, since: query.since, until: query.until } }
    }

    /// The families whose positions are among the next runs, newest first, and the end of those runs.
    async fn read(
        &mut self,
        query: &OccurrenceQuery,
        source: &Source,
        top: Option<RunCursor>,
        rows: usize,
    ) -> Result<(Vec<(RunCursor, Family)>, Option<RunCursor>), EngineError> {
        let (mut found, end) = self.next_runs(source, top, rows).await?;
        let is_within = |position: RunCursor| Some(position) >= end && top.is_none_or(|top| position < top);
        let is_related = |run: &Run| {
            run.flow.is_some() || shows(query, &self.ledger, run.job_id) || self.ledger.children_of(run.job_id).next().is_some()
        };
        found.runs.retain(|_, run| is_within(RunCursor::of(run)) && is_related(run) && source.key.accepts(run.key.as_deref()));

        // Only the first and the last instant can have more runs than were read.
        let is_whole =
            |run: &&Run| source.filter.states.is_empty() && [top, end].iter().flatten().all(|edge| edge.scheduled_at != run.scheduled_at);
        let without_key = found.runs.values().filter(|run| is_whole(run) && run.key.is_none());
        found.read.times = without_key.map(|run| (run.job_id, run.scheduled_at)).collect();
        found.read.timers = found.runs.values().filter(is_whole).filter_map(TimerName::of).collect();
        found.read.flows = found.runs.values().filter(|run| source.jobs.is_none() && is_whole(run)).filter_map(flow_of).collect();

        let families = self.complete(found, Sought::default()).await?.into_iter();
        let placed = families.filter_map(|family| Some((source.position(&family)?, family)));
        let mut placed = Vec::from_iter(placed.filter(|(position, _)| is_within(*position)));
        placed.sort_unstable_by_key(|(position, _)| Reverse(*position));
        Ok((placed, end))
    }

    /// At least the runs from `top` down to the returned position. None: down to the oldest.
    async fn next_runs(&mut self, source: &Source, top: Option<RunCursor>, rows: usize) -> Result<(Found, Option<RunCursor>), EngineError> {
        let lists = source.jobs.as_ref().map_or(vec![None], |jobs| jobs.iter().copied().map(Some).collect());
        let filter_of = |job| RunFilter { job, ..source.filter.clone() };
        let filters = Vec::from_iter(lists.iter().copied().map(filter_of));
        let of_ledger =
            move |ledger: &Ledger| Vec::from_iter(filters.iter().flat_map(|filter| live_runs::runs(ledger, filter, top, rows + 1)));
        let mut live = self.inner.look(self.ledger.clone(), of_ledger).await;
        live.sort_unstable_by_key(|run| Reverse(RunCursor::of(run)));
        let live_end = (live.len() > rows).then(|| RunCursor::of(&live[rows - 1]));
        live.truncate(rows);

        let store = &self.inner.store;
        let scanning = async {
            let mut scan = Scan::new(&source.filter, top, rows, &lists);
            loop {
                let reads = scan.reads();
                if reads.is_empty() {
                    return Ok(scan.finish());
                }
                let filters = Vec::from_iter(reads.iter().map(|read| filter_of(read.job)));
                let queries = Vec::from_iter(reads.iter().zip(&filters).map(|(read, filter)| match &source.key {
                    KeyFilter::Only(key) => store.runs_with_key(key, filter, Some(read.after), read.rows as u32),
                    KeyFilter::All | KeyFilter::Without => store.runs(filter, Some(read.after), read.rows as u32),
                }));
                let results = try_join_all(queries).await?;
                reads.into_iter().zip(results).for_each(|(read, runs)| scan.take(read, runs, |_| true));
            }
        };
        let stored = self.stored(scanning).await?;
        let mut found = Found::default();
        self.add_stored(&mut found, stored.runs);
        self.add_live(&mut found, live);
        Ok((found, live_end.max(stored.end)))
    }

    /// See `OccurrencesApi::recent_occurrences`.
    pub async fn recent(&mut self, jobs: &[JobId], count: usize) -> Result<Vec<Occurrence>, EngineError> {
        let until = self.inner.clock.wall() + 1;
        let asked = BTreeSet::from_iter(jobs.iter().flat_map(|job| [*job, self.ledger.graph().root_of(*job)]));
        let stored = self.stored(self.inner.store.last_times(&Vec::from_iter(asked.iter().copied()), until, count as u32)).await?;
        let with_live = move |ledger: &Ledger| {
            let open = ledger.open_runs().map(|run| (run.job, run.scheduled_at));
            let ended = ledger.unrecorded().map(|(_, run)| (run.job_id, run.scheduled_at));
            let live = open.chain(ended).filter(|(job, due)| *due < until && asked.contains(job));
            last_of_each(Vec::from_iter(BTreeSet::from_iter(live.chain(stored))), count, |(job, _)| *job)
        };
        let times = self.inner.look(self.ledger.clone(), with_live).await;
        // The flow of a root leads to its steps. Only those that ran without it need a search of their own.
        let has_root = |job: JobId, due: UnixMs| {
            let root = self.ledger.graph().root_of(job);
            root != job && times.binary_search(&(root, due)).is_ok()
        };
        let times = Vec::from_iter(times.iter().copied().filter(|(job, due)| !has_root(*job, *due)));

        let mut all = Vec::new();
        for it in self.families_at(times).await?.into_iter().flat_map(|family| family.occurrences) {
            if it.cause != Some(Cause::Calendar) && jobs.contains(&it.job_id) {
                let root = self.ledger.graph().root_of(it.job_id);
                all.extend(self.without_repaired(it, root).await?);
            }
        }
        all.sort_by_key(|it| (it.job_id, it.due_at));
        Ok(last_of_each(all, count, |it| it.job_id))
    }

    /// See `OccurrencesApi::last_occurrences`.
    pub async fn last(&mut self, jobs: &[JobId]) -> Result<Vec<Occurrence>, EngineError> {
        let now = self.inner.clock.wall();
        let asked = Vec::from_iter(BTreeSet::from_iter(jobs.iter().flat_map(|job| [*job, self.ledger.graph().root_of(*job)])));
        let mut found = Found::default();
        let stored = self.stored(self.inner.store.last_runs_before(&asked, now.max(self.ledger.watermark()) + 1)).await?;
        self.add_stored(&mut found, stored);
        let live = self.inner.look(self.ledger.clone(), move |ledger| live_runs::last_runs(ledger, &asked, now)).await;
        self.add_live(&mut found, live);

        // A missed time has no launched run.
        let troubled = |job: &JobId| Some((*job, self.ledger.health().of(*job)?.newest()?.times.last));
        let troubled = BTreeSet::from_iter(jobs.iter().filter_map(troubled));
        let times = troubled.iter().flat_map(|(job, due)| [(*job, *due), (self.ledger.graph().root_of(*job), *due)]).collect();
        let timers = jobs.iter().filter_map(|job| self.ledger.occurrences().newest_undone_timer(*job)).collect();
        let sought = Sought { times, timers, ..Sought::default() };
        let mut all = Vec::from_iter(self.complete(found, sought).await?.into_iter().flat_map(|family| family.occurrences));
        let ledger = self.ledger.clone();
        let is_urgent = |it: &Occurrence| match it.key {
            // Other timers are nearly always open.
            Some(_) => it.verdict().leaves_timer_undone() && ledger.occurrences().undone_timers(it.job_id).is_some(),
            None => {
                it.result == OccurrenceResult::Open || troubled.contains(&(it.job_id, it.due_at)) && it.result != OccurrenceResult::Excused
            }
        };
        all.sort_by_key(|it| (is_urgent(it), it.due_at, it.is_repaired));
        let mut last = BTreeMap::from_iter(all.into_iter().map(|it| (it.job_id, (is_urgent(&it), it))));
        // A job that has only backfills has no last run, until one of their times is repeated. That must not hide a later one.
        for (_, it) in last.values_mut().filter(|(is_urgent, it)| !is_urgent && it.is_repaired && !it.is_manual) {
            if self.ledger.job(self.ledger.graph().root_of(it.job_id)).is_some_and(|root| it.due_at < root.created_at) {
                let results = OccurrenceResult::ALL.into_iter().filter(|result| *result != OccurrenceResult::Excused).collect();
                let later = OccurrenceQuery { since: Some(it.due_at + 1), results, limit: 1, ..OccurrenceQuery::without_timers(it.job_id) };
                if let Some(newest) = self.page(&later).await?.occurrences.pop() {
                    *it = newest;
                }
            }
        }
        Ok(jobs.iter().filter_map(|job| Some(last.remove(job)?.1)).collect())
    }
}

fn size_of_occurrence(occurrence: &Occurrence) -> usize {
    let steps: usize = occurrence.steps.iter().map(|step| STEP_BYTES + step.job_name.len()).sum();
    size::of_values(&occurrence.parameters) + steps
}

/// The last `count` items of each job. `sorted` has those of a job next to each other.
fn last_of_each<T>(sorted: Vec<T>, count: usize, job_of: impl Fn(&T) -> JobId) -> Vec<T> {
    let jobs = Vec::from_iter(sorted.iter().map(job_of));
    sorted.into_iter().enumerate().filter(|(index, _)| jobs.get(index + count) != jobs.get(*index)).map(|(_, item)| item).collect()
}

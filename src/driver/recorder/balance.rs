//! Compares the number of scheduled runs that were due with the number of recorded ones. If a run has no record, logs an error that names
//! it. The cause is a bug, or lost data of the ledger or the database.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::state::shared::EngineState;
use chrono_flow_engine::query::due::DueIndex;
use chrono_flow_engine::query::{due, live_runs};
use chrono_flow_ledger::{Command, Lane, Ledger};
use chrono_flow_model::fates::{start_of, step_of};
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{JobId, PastRevision, Revision, Run, RunState, Unexplained, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::{RunCursor, RunFilter, RunRecord};

/// How long after its instant a run is counted.
const LAG_MS: i64 = 3_000;
/// The longest time span of one count.
const SPAN_MS_MAX: i64 = HOUR_MS;
/// The pause between counts. If a count takes long, the pause is this many times longer, up to a limit.
const EVERY: Duration = Duration::from_secs(3);
const REST: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(30);
/// The same while nothing is due. Each count is a commit.
const QUIET_EVERY: Duration = Duration::from_secs(30);
/// How long to wait until the database has the changes of jobs that a count needs.
const CHANGES_WAIT: Duration = Duration::from_secs(2);
/// How long after its end a five-minute step is compared. By then, most of its runs have ended.
const COMPARED_AFTER_MS: i64 = 60_000;
/// How many steps back a new leader compares.
const COMPARED_STEPS: i32 = 12;
/// Maximum number of jobs to inspect for each step, and of runs for each job.
const JOBS_MAX: u32 = 100;
const RUNS_MAX: u32 = 5_000;
const PAST_MAX: u32 = 1_000;
/// A run that starts later than this has waited. The revision of its fire is sought among this many.
const STAGED_MS: i64 = 1_000;
const REVISIONS_MAX: u32 = 20;
/// How many instants the log names.
const NAMED_MAX: usize = 5;

/// Adds the scheduled runs that a row represents.
pub async fn with_fires(inner: &EngineState, record: RunRecord) -> RunRecord {
    let (ledger, run) = (inner.shared.current(), &record.run);
    if !ledger.is_of_schedule(run) {
        return record;
    }
    let is_one = run.skipped_from.is_none_or(|from| step_of(from) == step_of(run.scheduled_at));
    let job = if is_one { None } else { version(inner, &ledger, run).await };
    let fires = due::counted_for(&ledger, run, job.and_then(|job| JobFires::of(&job).ok()).as_ref());
    RunRecord { fires, due_as: earlier_name(inner, &ledger, run).await, ..record }
}

/// The name of a job at the due time of a run that has waited through a rename (PROTOCOL B6).
async fn earlier_name(inner: &EngineState, ledger: &Ledger, run: &Run) -> Option<String> {
    let current = ledger.packed_job(run.job_id).map(|job| job.head());
    if run.job_revision == 1 || current.is_some_and(|job| job.effective_from < run.scheduled_at) {
        return None;
    }
    // A run that started in time with a revision that is replaced by now was staged before that edit.
    let is_in_time = run.started_at.is_some_and(|at| at.since(run.scheduled_at) <= STAGED_MS);
    if is_in_time && current.is_none_or(|job| job.revision > run.job_revision) {
        return None;
    }
    let revisions = inner.store.revisions(run.job_id, Some(run.job_revision.saturating_add(1)), REVISIONS_MAX).await.ok()?;
    let in_force = revisions.iter().find(|old| old.effective_from < run.scheduled_at)?;
    Some(due::read(in_force)?.spec.name.into())
}

/// The revision of the job that the run used.
async fn version(inner: &EngineState, ledger: &Ledger, run: &Run) -> Option<chrono_flow_model::Job> {
    let current = ledger.packed_job(run.job_id).filter(|job| job.head().revision == run.job_revision);
    if let Some(current) = current {
        return Some(current.unpack());
    }
    let old = inner.store.revisions(run.job_id, Some(run.job_revision.saturating_add(1)), 1).await.ok()?;
    old.first().filter(|old| old.revision == run.job_revision).and_then(due::read)
}

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let (mut compared_to, mut index, mut counted_at) = (None, DueIndex::default(), Instant::now());
    while !shutdown.is_requested() {
        let began = Instant::now();
        let is_behind = if !inner.may_write() {
            (compared_to, index) = Default::default();
            false
        } else if counted_at.elapsed() < QUIET_EVERY && index.is_quiet(&inner.shared.current(), inner.clock.wall() - LAG_MS) {
            false
        } else {
            counted_at = began;
            count(&inner, &mut compared_to, &mut index).await.unwrap_or_else(|error| {
                log::debug!("due runs are not counted: {error}");
                false
            })
        };
        if is_behind {
            counted_at -= QUIET_EVERY;
            shutdown.pause(began.elapsed()).await;
            continue;
        }
        tokio::select! {
            () = inner.clock.rest((began.elapsed() * REST).clamp(EVERY, REST_MAX)) => {}
            () = shutdown.requested() => {}
        }
    }
}

/// Continues the count where the last leader or the last call stopped. Returns true if there is more to count.
async fn count(inner: &EngineState, compared_to: &mut Option<i32>, index: &mut DueIndex) -> anyhow::Result<bool> {
    let ledger = inner.shared.ledger();
    let end = inner.clock.wall() - LAG_MS;
    let awaits_rows = ledger.unknown_until().is_some() || ledger.health().is_replacing_ledger();
    if !ledger.has_begun() || awaits_rows || !has_changes_of(inner, &ledger).await {
        return Ok(false);
    }
    let counted = inner.volatile.database.note(inner.store.due_up_to().await)?;
    let from = match counted {
        Some(from) => from,
        None => beginning(inner, &ledger, end).await?,
    };
    let to = end.min(from + SPAN_MS_MAX);
    if to > from {
        let mut counts = HashMap::new();
        let mut add = |due: Vec<_>| due.into_iter().for_each(|(scope, step, count)| *counts.entry((scope, step)).or_default() += count);
        let mut past = Past::between(from, to);
        while let Some(page) = past.next(inner).await? {
            let ledger = ledger.clone();
            add(inner.aside(move || due::count_past(&ledger, &page, from, to)).await?);
        }
        // The first count reads every job, so searches don't wait for it.
        let (mut lent, ledger) = (std::mem::take(index), ledger.clone());
        let (due, updated) = inner.aside(move || (lent.count(&ledger, from, to), lent)).await?;
        *index = updated;
        add(due);
        let due = counts.into_iter().map(|((scope, step), count)| (scope, step, count)).collect();
        inner.volatile.database.note(inner.store.add_due(counted, to, due).await)?;
    }
    compare(inner, &ledger, to, compared_to).await?;
    Ok(to < end)
}

/// Waits until the database has all revisions that this ledger has.
async fn has_changes_of(inner: &EngineState, ledger: &Ledger) -> bool {
    let recorded = async {
        while inner.shared.current().recorded_up_to(Lane::Changes) < ledger.newest_change() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(CHANGES_WAIT, recorded).await.is_ok()
}

/// The time of the first job. No run was due before it.
async fn beginning(inner: &EngineState, ledger: &Ledger, end: UnixMs) -> anyhow::Result<UnixMs> {
    let (mut earliest, mut past) = (end, Past::between(UnixMs::MIN, end));
    while let Some(page) = past.next(inner).await? {
        earliest = page.iter().map(|past| past.job.effective_from).fold(earliest, Ord::min);
    }
    let first =
        inner.look_aside(ledger.clone(), |ledger| ledger.jobs_after(JobId(i64::MIN)).map(|job| job.head().effective_from).min()).await;
    Ok(first.unwrap_or(end).min(earliest))
}

/// Reads the replaced revisions of a time in pages. After a large `apply`, they are as large as all jobs.
struct Past {
    from: UnixMs,
    to: UnixMs,
    after: Option<(JobId, Revision)>,
}

impl Past {
    fn between(from: UnixMs, to: UnixMs) -> Past {
        Past { from, to, after: Some((JobId(i64::MIN), 0)) }
    }

    async fn next(&mut self, inner: &EngineState) -> anyhow::Result<Option<Vec<PastRevision>>> {
        let Some(after) = self.after else { return Ok(None) };
        let page = inner.volatile.database.note(inner.store.past_revisions(self.from, self.to, after, PAST_MAX).await)?;
        self.after = page.next;
        Ok(Some(page.revisions))
    }
}

/// Compares the steps that are counted but not yet compared.
async fn compare(inner: &EngineState, ledger: &Ledger, counted_to: UnixMs, compared_to: &mut Option<i32>) -> anyhow::Result<()> {
    let end = step_of(counted_to - COMPARED_AFTER_MS);
    let first = compared_to.unwrap_or(end - COMPARED_STEPS).max(end - COMPARED_STEPS);
    for step in first..end {
        let (from, to) = (start_of(step) - 1, start_of(step + 1) - 1);
        let (jobs, mut past) = (inner.volatile.database.note(inner.store.unbalanced(step, JOBS_MAX).await)?, Vec::new());
        let mut pages = Past::between(from, to);
        while !jobs.is_empty()
            && let Some(page) = pages.next(inner).await?
        {
            past.extend(page.into_iter().filter(|past| jobs.contains(&past.job.id)));
        }
        for job in jobs {
            // Deciding pauses after a jump of the clock. Those fires are late, and not lost.
            let due = due::instants(ledger, &past, job, from, to.min(ledger.decided_up_to(job)).max(from));
            let missing = due::without_row(&due, &rows(inner, job, from, to).await?);
            // A backup names only so many of the runs that were open (PROTOCOL A6).
            let at = inner.clock.wall();
            let unknown = missing.iter().map_while(|due| ledger.earlier_ledger().unknown_row(job, *due, at));
            let unknown: Vec<Command> = unknown.map(|run| Command::Correct { at, run: Box::new(run) }).collect();
            let missing = &missing[unknown.len()..];
            if !unknown.is_empty() {
                inner.proposer.propose(unknown).await?;
            }
            if !missing.is_empty() {
                report(inner, ledger, &past, job, missing).await?;
            }
        }
        *compared_to = Some(step + 1);
    }
    *compared_to = Some(end);
    Ok(())
}

/// All runs of a job that may represent fires in this time span.
async fn rows(inner: &EngineState, job: JobId, from: UnixMs, to: UnixMs) -> anyhow::Result<Vec<Run>> {
    let exact = RunFilter { job: Some(job), since: Some(from), until: Some(to + 1), states: Vec::new() };
    // One row can represent many skipped runs, and has the instant of the last one.
    let skipped = RunFilter { states: vec![RunState::Skipped], until: None, ..exact.clone() };
    // Reads the ledger first. A run that is recorded in between is then in the database.
    let mut rows = live_runs::runs(&inner.shared.current(), &RunFilter { until: None, ..exact.clone() }, None, RUNS_MAX as usize);
    for filter in [exact, skipped] {
        let mut after = None;
        loop {
            let page = inner.volatile.database.note(inner.store.runs(&filter, after, RUNS_MAX).await)?;
            // The runs of timers can fill a page, and the fires behind them would seem to be missing.
            after = page.get(RUNS_MAX as usize - 1).filter(|_| page.iter().any(|run| run.key.is_some())).map(RunCursor::of);
            rows.extend(page.into_iter().filter(|run| run.key.is_none()));
            if after.is_none() {
                break;
            }
        }
    }
    Ok(rows)
}

async fn report(inner: &EngineState, ledger: &Ledger, past: &[PastRevision], job: JobId, missing: &[UnixMs]) -> anyhow::Result<()> {
    let old = || past.iter().rev().find(|past| past.job.id == job).and_then(|past| due::read(&past.job));
    let job_name = ledger.packed_job(job).map(|job| job.head().name.to_owned()).or_else(|| Some(old()?.spec.name.into()));
    let job_name = job_name.unwrap_or_default();
    let named: Vec<String> = missing.iter().take(NAMED_MAX).map(UnixMs::to_string).collect();
    let more = if missing.len() > NAMED_MAX { ", …" } else { "" };
    log::error!("job {job_name:?}: {} runs were due, but are missing in the history: {}{more}", missing.len(), named.join(", "));
    let runs = missing.iter().map(|at| Unexplained { job_id: job, job_name: job_name.clone(), at: *at }).collect();
    inner.volatile.database.note(inner.store.add_unexplained(runs).await)?;
    Ok(())
}

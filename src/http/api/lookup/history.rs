//! The list of runs, newest first. Combines open and unrecorded runs from the ledger with recorded ones from the database.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::fmt;

use futures::future::try_join_all;

use crate::auth::guard::{EngineGuard, StoreGuard};
use crate::message::problem::Problem;
use crate::message::query::not_allowed;
use chrono_flow_api::parameters::CURSOR;
use chrono_flow_model::{Run, RunId, RunState, Trigger, UnixMs};
use chrono_flow_store::{RunCursor, RunFilter, RunSelection, Scanned, StoreError, rows_of_page};

/// A run that has ended, and is due more than this ahead, was dated by a wrong clock (PROTOCOL H4).
const AHEAD_MS_MAX: i64 = 60_000;
/// How many runs are read at a time to find the retries of an instant.
const RETRIES_PAGE_ROWS: u32 = 500;
/// The most retries that a page reads from the ledger, and the most queries that it sends at once.
const LIVE_RETRIES_MAX: usize = 10_000;
const AT_ONCE: usize = 4;

/// A page of the history.
#[derive(Debug, PartialEq)]
pub struct Page {
    pub runs: Vec<Run>,
    /// The position of the next page. None if this is the last page.
    pub next: Option<RunCursor>,
    /// The database was down, so older runs are missing.
    pub is_from_ledger: bool,
    /// If the page stopped early: the instant down to which it has all matching runs.
    pub searched_to: Option<UnixMs>,
    /// The cost of the page.
    pub rows_read: usize,
}

/// The instant from which ended runs come from a clock that was forgiven (PROTOCOL H5). They must not hide the present. None if no clock
/// was forgiven.
pub fn horizon(engine: &EngineGuard, now: UnixMs) -> Option<UnixMs> {
    engine.for_cluster().forgiven_after().map(|_| now + AHEAD_MS_MAX)
}

/// Finds a run in the ledger or in the database.
pub async fn run(store: &StoreGuard, engine: &EngineGuard, id: RunId) -> Result<Option<Run>, StoreError> {
    match known(store, engine, id).await {
        Ok(None) => {
            // Another controller may already have shown this run.
            engine.for_cluster().catch_up().await;
            known(store, engine, id).await
        }
        Err(error) => {
            engine.for_cluster().catch_up().await;
            engine.live_run(id).map(Some).ok_or(error)
        }
        found => found,
    }
}

async fn known(store: &StoreGuard, engine: &EngineGuard, id: RunId) -> Result<Option<Run>, StoreError> {
    // Reads the ledger first. A run that is recorded in between is then in the database.
    match engine.live_run(id) {
        Some(run) => Ok(Some(run)),
        None => store.run(id).await,
    }
}

pub async fn page(
    store: &StoreGuard,
    engine: &EngineGuard,
    filter: &RunFilter,
    after: Option<RunCursor>,
    limit: u32,
) -> Result<Page, StoreError> {
    select(store, engine, &RunSelection::of(filter.clone()), after, limit).await
}

/// Like `page`, also for conditions that have no index.
pub async fn select(
    store: &StoreGuard,
    engine: &EngineGuard,
    selection: &RunSelection,
    after: Option<RunCursor>,
    limit: u32,
) -> Result<Page, StoreError> {
    let limit = limit as usize;
    // Reads the ledger first, as above.
    let live = engine.scan_live(selection, after, limit).await;
    let (stored, is_from_ledger) = match store.scan(selection, after, limit).await {
        Ok(stored) => (stored, false),
        Err(StoreError::Unavailable(_)) => (Scanned::default(), true),
        Err(error) => return Err(error),
    };
    let (runs, next) = merge(live.runs, stored.runs, |id| engine.live_run(id).is_some(), live.end.max(stored.end), limit);
    let is_full = runs.len() >= limit || rows_of_page(&runs).is_some();
    let searched_to = next.filter(|_| !is_full).map(|next| next.scheduled_at);
    Ok(Page { runs, next, is_from_ledger, searched_to, rows_read: stored.rows_read })
}

/// The retries that may have followed these runs, in any order. If the database fails, some are missing. `is_from_ledger` says that it is
/// down, so that nobody waits for it again.
pub async fn retries(store: &StoreGuard, engine: &EngineGuard, runs: &[Run], is_from_ledger: bool) -> Vec<Run> {
    let has_none =
        |run: &Run| engine.job(run.job_id).is_some_and(|job| job.revision == run.job_revision && job.spec.retry.max_attempts == 1);
    let may_have_one = |run: &&Run| run.state == RunState::Lost || run.state.is_failure() && !has_none(run);
    let mut fires: Vec<_> = runs.iter().filter(may_have_one).map(|run| (run.scheduled_at, run.job_id, run.is_part())).collect();
    fires.sort_unstable();
    fires.dedup();
    let between = |job, since: UnixMs, until: UnixMs| RunSelection {
        trigger: Some(Trigger::Retry),
        ..RunSelection::of(RunFilter { job, states: Vec::new(), since: Some(since), until: Some(until + 1) })
    };
    let (Some(first), Some(last)) = (fires.first(), fires.last()) else { return Vec::new() };
    let mut retries = engine.scan_live(&between(None, first.0, last.0), None, LIVE_RETRIES_MAX).await.runs;
    if is_from_ledger {
        return retries;
    }
    // One query finds all but the retries of parts.
    let whole = Vec::from_iter(fires.iter().map(|(at, job, _)| (*job, *at)));
    let first_attempts = Vec::from_iter(runs.iter().filter(|run| run.trigger != Trigger::Retry).map(|run| run.id));
    let Ok(stored) = store.runs_at(&whole, &first_attempts).await else { return retries };
    retries.extend(stored.into_iter().filter(|run| run.trigger == Trigger::Retry));
    let of_fires: Vec<_> = fires.iter().filter(|(.., is_part)| *is_part).map(|(at, job, _)| between(Some(*job), *at, *at)).collect();
    for some in of_fires.chunks(AT_ONCE) {
        let scans: Vec<_> = some.iter().map(|selection| store.scan(selection, None, RETRIES_PAGE_ROWS as usize)).collect();
        let Ok(found) = try_join_all(scans).await else { break };
        retries.extend(found.into_iter().flat_map(|found| found.runs));
    }
    retries
}

/// Merges both lists. Leaves out rows of the database that are live, because `runs` has their current version, or that version does not
/// match the filter. Both lists are complete down to `end`. Runs after it belong to the next page.
fn merge(
    mut runs: Vec<Run>,
    stored: Vec<Run>,
    is_live: impl Fn(RunId) -> bool,
    end: Option<RunCursor>,
    limit: usize,
) -> (Vec<Run>, Option<RunCursor>) {
    let live_ids: HashSet<RunId> = runs.iter().map(|run| run.id).collect();
    runs.extend(stored.into_iter().filter(|run| !live_ids.contains(&run.id) && !is_live(run.id)));
    runs.retain(|run| Some(RunCursor::of(run)) >= end);
    runs.sort_by_key(|run| Reverse(RunCursor::of(run)));
    let limit = limit.min(rows_of_page(&runs).unwrap_or(limit));
    let is_cut = runs.len() > limit;
    runs.truncate(limit);
    let next = if is_cut { runs.last().map(RunCursor::of) } else { end };
    (runs, next)
}

/// A position in the history, as clients hold it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Cursor {
    After(RunCursor),
    /// A cursor of a release that sorted the runs of an instant by id alone. The list finishes this instant in that order, so that the
    /// client gets each run exactly once.
    BelowId(UnixMs, RunId),
}

/// The page after a client's cursor, and the cursor of the next page.
pub async fn page_at(
    store: &StoreGuard,
    engine: &EngineGuard,
    selection: &RunSelection,
    cursor: Option<Cursor>,
    limit: u32,
) -> Result<(Page, Option<Cursor>), StoreError> {
    let after = cursor.map(|cursor| match cursor {
        Cursor::After(after) => after,
        Cursor::BelowId(scheduled_at, id) => RunCursor { scheduled_at, attempt: 1, id },
    });
    let mut found = select(store, engine, selection, after, limit).await?;
    let Some(Cursor::BelowId(at, below)) = cursor else {
        let next = found.next.map(Cursor::After);
        return Ok((found, next));
    };
    // The retries of this instant lie above `after`.
    let is_retry = |place: &RunCursor| place.scheduled_at == at && place.attempt > 1;
    let mut retries = Some(RunCursor { scheduled_at: at, attempt: u32::MAX, id: below });
    while let Some(after) = retries.filter(is_retry) {
        let more = select(store, engine, selection, Some(after), RETRIES_PAGE_ROWS).await?;
        found.runs.extend(more.runs.into_iter().filter(|run| is_retry(&RunCursor::of(run)) && run.id < below));
        retries = more.next;
    }
    found.runs.sort_by_key(|run| Reverse((run.scheduled_at, if run.scheduled_at == at { 0 } else { run.attempt }, run.id)));
    if found.runs.len() > limit as usize {
        found.runs.truncate(limit as usize);
        (found.next, found.searched_to) = (found.runs.last().map(RunCursor::of), None);
    }
    let next = found.next.map(|next| if next.scheduled_at == at { Cursor::BelowId(at, next.id) } else { Cursor::After(next) });
    Ok((found, next))
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cursor::After(RunCursor { scheduled_at, attempt, id }) => write!(f, "r{}.{attempt}.{}", scheduled_at.0, id.0.simple()),
            Cursor::BelowId(scheduled_at, id) => write!(f, "r{}.{}", scheduled_at.0, id.0.simple()),
        }
    }
}

pub fn read_cursor(text: &str) -> Result<Cursor, Problem> {
    let read = || {
        let (ms, rest) = text.strip_prefix('r')?.split_once('.')?;
        let (scheduled_at, id) = (UnixMs(ms.parse().ok()?), |id| uuid::Uuid::try_parse(id).ok().map(RunId));
        Some(match rest.split_once('.') {
            Some((attempt, rest)) => Cursor::After(RunCursor { scheduled_at, attempt: attempt.parse().ok()?, id: id(rest)? }),
            None => Cursor::BelowId(scheduled_at, id(rest)?),
        })
    };
    read().ok_or_else(|| not_allowed(CURSOR, text, "a cursor from the `Link` header of this list"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::{JobId, RunState, Trigger};

    fn run(at: i64, id: u128, state: RunState) -> Run {
        Run::blank(RunId(uuid::Uuid::from_u128(id)), JobId(1), Trigger::Schedule, UnixMs(at), state)
    }

    /// Reads all pages of both lists, with `limit` rows each.
    fn all_pages(live: &[Run], stored: &[Run], hidden: &[u128], limit: usize) -> Vec<(i64, RunState)> {
        let is_live = |id: RunId| live.iter().any(|run| run.id == id) || hidden.contains(&id.0.as_u128());
        let mut after = None;
        let mut all = Vec::new();
        loop {
            let behind = |runs: &[Run]| -> Vec<Run> {
                runs.iter().filter(|run| after.is_none_or(|after| RunCursor::of(run) < after)).take(limit + 1).cloned().collect()
            };
            let stored_page = behind(stored);
            let stored_end = stored_page.last().filter(|_| stored_page.len() > limit).map(RunCursor::of);
            let (runs, next) = merge(behind(live), stored_page, is_live, stored_end, limit);
            assert!(runs.len() <= limit);
            all.extend(runs.iter().map(|run| (run.scheduled_at.0, run.state)));
            match next {
                None => return all,
                Some(_) => {
                    assert!(next != after, "every page gets further");
                    after = next;
                }
            }
        }
    }

    #[test]
    fn pages_show_every_run_once_and_the_live_version_of_it() {
        use RunState::{Running, Succeeded};
        let live = [run(9, 9, Running), run(6, 6, Succeeded), run(3, 3, Running), run(1, 1, Succeeded)];
        let stored: Vec<Run> = (1..=8).rev().map(|at| run(at, at as u128, RunState::Lost)).collect();
        let expected: Vec<(i64, RunState)> = vec![
            (9, Running),
            (8, RunState::Lost),
            (7, RunState::Lost),
            (6, Succeeded),
            (5, RunState::Lost),
            (4, RunState::Lost),
            (3, Running),
            (2, RunState::Lost),
            (1, Succeeded),
        ];
        for limit in 1..=10 {
            assert_eq!(all_pages(&live, &stored, &[], limit), expected, "limit {limit}");
        }
    }

    #[test]
    fn a_stored_row_whose_live_version_no_longer_matches_is_not_shown() {
        let stored: Vec<Run> = (1..=8).rev().map(|at| run(at, at as u128, RunState::Lost)).collect();
        for limit in 1..=9 {
            let shown = all_pages(&[], &stored, &[8, 7, 6, 3], limit);
            assert_eq!(shown.iter().map(|(at, _)| *at).collect::<Vec<_>>(), [5, 4, 2, 1], "limit {limit}");
        }
    }

    #[test]
    fn a_cursor_reads_back_and_others_are_refused() {
        let run = run(1_790_000_000_123, 77, RunState::Running);
        for cursor in [Cursor::After(RunCursor::of(&run)), Cursor::BelowId(run.scheduled_at, run.id)] {
            assert_eq!(read_cursor(&cursor.to_string()), Ok(cursor));
        }
        for bad in ["", "r", "r1", "r1.", "rx.0", "j7", "1.0", "r1.zz", "r1.2.", "r1.x.00000000000000000000000000000001"] {
            assert_eq!(read_cursor(bad).unwrap_err().code, "invalid_parameter", "{bad}");
        }
    }
}

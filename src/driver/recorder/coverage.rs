//! Gives the ledger the last scheduled successes that it has not seen: after an upgrade, a new founding, or a new `overlap` (PROTOCOL J6).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::backfills::history::state_with_flow;
use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_engine::query::live_runs;
use chrono_flow_ledger::{CalendarCommand, Command, Ledger};
use chrono_flow_model::{JobId, Run, RunState, Trigger, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::{RunCursor, RunFilter};

const POLL: Duration = Duration::from_millis(250);
/// Maximum number of jobs in one entry.
const JOBS_MAX: usize = 100;
/// The search in the history of a job ends after this many successful runs that don't count.
const PASSED_MAX: usize = 1_000;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let mut pace = Pace::new(&inner, &shutdown);
    while !shutdown.is_requested() {
        let ledger = inner.is_licensed().then(|| inner.shared.current());
        if let Some(ledger) = ledger.filter(|ledger| ledger.has_begun() && ledger.unasked_jobs().next().is_some()) {
            match supply(&inner, &ledger).await {
                Ok(()) => continue,
                Err(error) => log::debug!("can't look up the last successes yet: {error}"),
            }
        }
        pace.next(POLL).await;
    }
}

async fn supply(inner: &EngineState, ledger: &Ledger) -> anyhow::Result<()> {
    // The orders for open runs wait for this.
    let urgent = ledger.open_runs().filter_map(|run| ledger.coverage_source(run)).filter(|job| ledger.is_unasked(*job));
    let jobs = Vec::from_iter(urgent.chain(ledger.unasked_jobs()).take(JOBS_MAX).collect::<BTreeSet<_>>());
    let (stored, mut found) = (inner.store.last_successes(&jobs).await?, Vec::new());
    for job in jobs {
        // Later instants come from a wrong clock (PROTOCOL H5).
        let until = ledger.decided_up_to(job) + 1;
        let stored = stored.iter().find(|(of, due)| *of == job && *due < until).map(|(_, due)| *due);
        let filter = RunFilter { job: Some(job), states: vec![RunState::Succeeded], since: stored.map(|due| due + 1), until: Some(until) };
        found.push((job, search(inner, ledger, job, filter).await?.or(stored)));
    }
    inner.proposer.propose(vec![Command::Calendar(CalendarCommand::Covered(found))]).await?;
    Ok(())
}

/// The due time of the newest matching run that was scheduled, and whose flow has succeeded.
async fn search(inner: &EngineState, ledger: &Ledger, job: JobId, mut filter: RunFilter) -> anyhow::Result<Option<UnixMs>> {
    let all = RunFilter { job: Some(job), ..RunFilter::default() };
    let live = inner.look(ledger.clone(), move |ledger| live_runs::runs(ledger, &all, None, PASSED_MAX)).await;
    let live: Vec<Run> = live.into_iter().map(|run| ledger.with_parameters(run)).collect();
    for _ in 0..PASSED_MAX {
        let is_within = |due: &UnixMs| filter.since <= Some(*due) && Some(*due) < filter.until;
        let stored = inner.store.runs(&filter, None, 1).await?;
        let successes = live.iter().chain(&stored).filter(|run| run.state == RunState::Succeeded);
        let Some(due) = successes.map(|run| run.scheduled_at).filter(is_within).max() else { break };
        let mut runs = rows_at(inner, job, due).await?;
        runs.extend(live.iter().filter(|run| run.scheduled_at == due).cloned());
        runs.retain(|run| !run.is_part() && !run.is_backfill());
        // A root that has outlived its ledger has lost its flow, so its later steps never ran (PROTOCOL C7).
        runs.retain(|run| run.flow.is_some() || ledger.children_of(job).next().is_none());
        if runs.iter().any(|run| matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp))
            && let Some(run) = runs.iter().find(|run| run.state == RunState::Succeeded && !(run.has_parts() && run.error.is_some()))
            && state_with_flow(inner, ledger, run).await? == RunState::Succeeded
        {
            return Ok(Some(due));
        }
        filter.until = Some(due);
    }
    Ok(None)
}

async fn rows_at(inner: &EngineState, job: JobId, due: UnixMs) -> anyhow::Result<Vec<Run>> {
    let (filter, mut rows) =
        (RunFilter { job: Some(job), states: RunState::launched(), since: Some(due), until: Some(due + 1) }, Vec::new());
    loop {
        let page = inner.store.runs(&filter, rows.last().map(RunCursor::of), PASSED_MAX as u32).await?;
        let is_last = page.len() < PASSED_MAX;
        rows.extend(page);
        if is_last {
            return Ok(rows);
        }
    }
}

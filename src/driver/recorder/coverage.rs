//! Gives the ledger the last scheduled successes that it has not seen: after an upgrade, a new founding, or a new `overlap` (PROTOCOL J6).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::occurrences::reader::Reader;
use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_engine::query::live_runs;
use chrono_flow_engine::query::occurrences::live::Today;
use chrono_flow_ledger::{CalendarCommand, Command, Ledger};
use chrono_flow_model::occurrences::history;
use chrono_flow_model::{JobId, Occurrence, OccurrenceResult, RunState, Trigger, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::RunFilter;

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
        found.push((job, search(inner, job, stored.map(|due| due + 1), until).await?.or(stored)));
    }
    inner.proposer.propose(vec![Command::Calendar(CalendarCommand::Covered(found))]).await?;
    Ok(())
}

/// The newest due time in `since..until` whose scheduled run has succeeded with its flow. Backfills and whole repeats don't count.
async fn search(inner: &EngineState, job: JobId, since: Option<UnixMs>, until: UnixMs) -> anyhow::Result<Option<UnixMs>> {
    let mut reader = Reader::strict(inner);
    let filter = RunFilter { job: Some(job), states: vec![RunState::Succeeded], since, until: Some(until) };
    let of_ledger = filter.clone();
    let live = inner.look(reader.ledger.clone(), move |ledger| live_runs::runs(ledger, &of_ledger, None, PASSED_MAX)).await;
    let mut before = until;
    for _ in 0..PASSED_MAX {
        let stored = inner.store.runs(&RunFilter { until: Some(before), ..filter.clone() }, None, 1).await?;
        let Some(due) = live.iter().chain(&stored).map(|run| run.scheduled_at).filter(|due| *due < before).max() else { break };
        let runs = reader.families_at([(job, due)]).await?.into_iter().flat_map(|family| family.runs);
        let of_fire = runs.filter(|run| !run.is_backfill() && run.trigger != Trigger::Repeat).collect();
        let is_covered = |it: &Occurrence| it.job_id == job && it.result == OccurrenceResult::Done && !it.is_manual && it.cause.is_none();
        let edges = Today(&reader.ledger);
        let mut families = history::families(of_fire, &edges).into_iter().filter(|family| !family.is_stray(&edges));
        if families.any(|family| family.occurrences.first().is_some_and(is_covered)) {
            return Ok(Some(due));
        }
        before = due;
    }
    Ok(None)
}

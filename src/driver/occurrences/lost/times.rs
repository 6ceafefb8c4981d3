//! Finds the due times at which a new ledger may have untold work. It may find too many, because `untold` checks each.

use std::collections::BTreeSet;

use crate::occurrences::gaps;
use crate::occurrences::reader::Reader;
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, OccurrenceQuery};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Cause, JobId, Reason, RunState, UnixMs};
use chrono_flow_store::RunFilter;

/// A lost flow is sought among this many occurrences of its root.
const OCCURRENCES_MAX: usize = 32;
/// The runs that were open at a backup are sought among this many skipped ones.
const SKIPPED_MAX: u32 = 30_000;

/// Roots with due times.
type Times = BTreeSet<(JobId, UnixMs)>;

/// Also records the fires of the outage, up to `outage_end`, that have no run.
pub(super) async fn to_check(inner: &EngineState, ledger: &Ledger, outage_end: UnixMs) -> anyhow::Result<Vec<(JobId, UnixMs)>> {
    let mut times = open_at_backup(&Reader::strict(inner)).await?;
    if must_fill_gaps(ledger) {
        times.extend(gaps::fill(inner, outage_end).await?);
    }
    // The gaps have changed the health of their jobs.
    let with_gaps = inner.shared.current();
    times.extend(lost_flows(&mut Reader::strict(inner)).await?);
    times.extend(newest_troubles(&with_gaps));
    Ok(times.into_iter().collect())
}

fn must_fill_gaps(ledger: &Ledger) -> bool {
    if mutation::is(Mutation::LeavesGaps) {
        return false;
    }
    // A restored ledger begins at its backup, and decides the later fires itself.
    ledger.restored().is_none()
}

/// The runs that were open at the backup. A restore records each as skipped, with the reason `unknown` and the backup as its end.
async fn open_at_backup(reader: &Reader<'_>) -> Result<Times, EngineError> {
    let Some(backup_at) = reader.ledger.restored().map(|restored| restored.backup_at) else { return Ok(Times::new()) };
    let filter = RunFilter { states: vec![RunState::Skipped], until: Some(backup_at + 1), ..RunFilter::default() };
    let skipped = reader.inner.store.runs(&filter, None, SKIPPED_MAX).await?;
    let open = skipped.iter().filter(|run| run.reason == Some(Reason::Unknown) && run.finished_at == Some(backup_at));
    Ok(open.map(|run| (reader.ledger.graph().root_of(run.job_id), run.scheduled_at)).collect())
}

/// The flows that lack the rows of some steps: `extract` is on record, and the ledger was lost before `load` ended.
async fn lost_flows(reader: &mut Reader<'_>) -> Result<Times, EngineError> {
    // Retention can leave a part of the oldest flow, which then looks lost.
    let since = reader.inner.store.deleted_up_to().await?.map(|cut_at| cut_at + 1);
    let is_restored = reader.ledger.restored().is_some();
    let mut times = Times::new();
    for root in reader.ledger.roots() {
        let query = OccurrenceQuery { since, limit: OCCURRENCES_MAX, ..OccurrenceQuery::without_timers(root) };
        let newest_first = reader.page(&query).await?.occurrences;
        for occurrence in newest_first {
            // A backup names its open runs. So a lost flow before a success is from an earlier restore, which has told it.
            if is_restored && occurrence.verdict().is_success() {
                break;
            }
            if occurrence.cause == Some(Cause::NoRecord) {
                times.insert((root, occurrence.due_at));
            }
        }
    }
    Ok(times)
}

/// The newest failure and the newest undone time of each job in trouble. Their results are known, but their message may have been lost
/// with the ledger, or left to a retry that was.
fn newest_troubles(ledger: &Ledger) -> Times {
    let mut times = Times::new();
    for (job, health) in ledger.health().iter() {
        for undone in health.newest_failure().into_iter().chain(health.newest()) {
            times.insert((ledger.graph().root_of(job), undone.times.last));
        }
    }
    times
}

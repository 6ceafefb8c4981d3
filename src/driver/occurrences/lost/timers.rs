//! Lets a new ledger count the timers and deliveries in the history that are not done (PROTOCOL K7). Each must count exactly once.

use crate::occurrences::reader::Reader;
use crate::state::shared::EngineState;
use chrono_flow_ledger::{Command, Ledger, OccurrenceCommand, PastTimer};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{JobId, TimerName, UnixMs, Verdict};
use chrono_flow_store::is_unsuccessful;

use super::row::row_to_tell;

const TIMERS_AT_ONCE: u32 = 100;

/// Hands in those that were due up to `until`. The new ledger sees the ends of later ones itself. Each command notes how far the
/// search has come, so a new leader goes on from there.
pub(super) async fn recall(inner: &EngineState, until: UnixMs) -> anyhow::Result<()> {
    let mut after = inner.shared.current().earlier_ledger().recalled_timer().unwrap_or(TimerName::before(JobId(0), UnixMs::MIN));
    loop {
        let mut reader = Reader::strict(inner);
        let mut page = inner.store.unsuccessful_timers(&after, TIMERS_AT_ONCE).await?;
        let Some(last) = page.last().cloned() else { return Ok(()) };
        page.retain(|name| name.due <= until);

        let mut timers = Vec::new();
        for family in reader.families_of(page.clone()).await? {
            timers.extend(undone_steps(&reader.ledger, &family, &page));
        }
        if !timers.is_empty() {
            let recall = OccurrenceCommand::RecallTimers { up_to: (last.job, last.due, last.key.clone()), timers };
            inner.proposer.propose(vec![Command::Occurrence(recall)]).await?;
        }
        after = last;
    }
}

/// The root and the steps of one timer that are not done.
fn undone_steps(ledger: &Ledger, family: &Family, page: &[TimerName]) -> Vec<PastTimer> {
    // If two steps of one flow have failed, two pages can lead to this family. It counts on the page that has the first of them.
    let first = family.runs.iter().filter(|run| is_unsuccessful(run)).filter_map(TimerName::of).min();
    let Some(first) = first.filter(|first| page.contains(first)) else { return Vec::new() };
    let Some(root) = family.occurrences.first() else { return Vec::new() };

    let mut undone = Vec::new();
    for occurrence in &family.occurrences {
        // A worker has brought this run from the lost ledger, but without its key. It counts as unknown until it ends, because its
        // end finds the key only among the undone timers.
        let verdict = if ledger.earlier_ledger().is_adopted(occurrence.run_id) { Verdict::NO_RECORD } else { occurrence.verdict() };
        if verdict.leaves_timer_undone() {
            undone.push(PastTimer { root: root.job_id, key: first.key.clone(), run: row_to_tell(family, occurrence), verdict });
        }
    }
    undone
}

//! Gives a new ledger the work that was open in a backup, or in a lost ledger (PROTOCOL K3).
//!
//! The ledger sends messages when it sees runs end. If the 02:00 import was running when the ledger was lost, no ledger sees its end,
//! and nobody would hear that it is not done. So the leader searches the history for such work, and the new ledger judges it.
//!
//! That happens once for each new ledger: the last command ends the search for good. After an error or a takeover, the search begins
//! again, except for the timers, whose position is in the ledger.
//!
//! - `timers` hands in the undone timers and deliveries, which are counted apart (PROTOCOL K7).
//! - `times` finds the due times to look at. `untold` picks their occurrences that need a message.
//! - `row` makes the run that stands for an occurrence in that message.

mod row;
mod timers;
mod times;
mod untold;

use crate::state::shared::EngineState;
use chrono_flow_engine::core::WORKERS_COME_MS;
use chrono_flow_ledger::{Command, Ledger, LostWork, OccurrenceCommand};
use chrono_flow_model::UnixMs;

use super::reader::Reader;

/// One read of the history covers this many due times.
const TIMES_AT_ONCE: usize = 100;
const WORK_PER_ENTRY_MAX: usize = 500;

/// The leader calls this again and again. It does nothing if the search is over, or can't begin yet.
pub async fn supply(inner: &EngineState) -> anyhow::Result<()> {
    let ledger = inner.shared.current();
    let Some(first_watermark) = ledger.health().replacing_since() else { return Ok(()) };
    let Ok(now) = inner.good_now() else { return Ok(()) };
    if workers_may_still_report(inner, first_watermark, now) || is_still_recovering(&ledger) {
        return Ok(());
    }

    // The original of a backup may have run timers until the restored server was resumed.
    let resumed_after = ledger.restored().and_then(|restored| restored.resumed_after);
    timers::recall(inner, resumed_after.unwrap_or(first_watermark)).await?;

    let times = times::to_check(inner, &ledger, first_watermark.min(now)).await?;
    for some_times in times.chunks(TIMES_AT_ONCE) {
        let untold = untold::find(&mut Reader::strict(inner), some_times).await?;
        for work in untold.chunks(WORK_PER_ENTRY_MAX) {
            hand_in(inner, work.to_vec()).await?;
        }
    }
    end_search(inner).await
}

/// A run that a worker brings to the new ledger is not lost. So the search waits until workers have had time to connect.
fn workers_may_still_report(inner: &EngineState, first_watermark: UnixMs, now: UnixMs) -> bool {
    // A watermark that is further ahead comes from a wrong clock (PROTOCOL H4). A wait for it could take years.
    let is_plausible = first_watermark <= inner.settings.staged_up_to(now);
    is_plausible && first_watermark >= now - WORKERS_COME_MS
}

/// Whether the new ledger still lacks facts that the search builds on.
fn is_still_recovering(ledger: &Ledger) -> bool {
    let lacks_old_troubles = ledger.health().is_recalling();
    let lacks_fires_since_backup = ledger.unknown_until().is_some();
    let has_timers_that_may_have_run = ledger.timers().unsettled_up_to().is_some();
    lacks_old_troubles || lacks_fires_since_backup || has_timers_that_may_have_run
}

async fn hand_in(inner: &EngineState, work: Vec<LostWork>) -> anyhow::Result<()> {
    let lost = OccurrenceCommand::Lost { at: inner.good_now()?, work, is_last: false };
    inner.proposer.propose(vec![Command::Occurrence(lost)]).await?;
    Ok(())
}

async fn end_search(inner: &EngineState) -> anyhow::Result<()> {
    let last = OccurrenceCommand::Lost { at: inner.good_now()?, work: Vec::new(), is_last: true };
    inner.proposer.propose(vec![Command::Occurrence(last)]).await?;
    Ok(())
}

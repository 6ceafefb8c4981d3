//! The leader's loop for backfills: whenever one has room, it proposes the next instants. A new leader goes on at the cursor.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use crate::volatile::clocks::reading;
use chrono_flow_engine::query::calendars::backfill::instants;
use chrono_flow_engine::wide::Width;
use chrono_flow_interface::{EngineError, Requester};
use chrono_flow_ledger::{CalendarCommand, Command, Ledger, OpenBackfill};
use chrono_flow_model::schedule::Due;
use chrono_flow_model::{Backfill, BackfillAction, RunId, UnixMs};
use chrono_flow_platform::os::shutdown::Shutdown;

use super::history;

/// The pause between checks for new backfills, and the one after a failure.
const POLL: Duration = Duration::from_millis(250);
/// The number of instants in one look at the history, and the time for which its result is used.
const INSTANTS_MAX: usize = 200;
const FRESH_FOR: Duration = Duration::from_secs(1);

/// The instants to run from `from` to `until`.
struct Ahead {
    from: UnixMs,
    until: UnixMs,
    instants: VecDeque<Due>,
    read_at: Instant,
}

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let (mut driven, mut drivers) = (BTreeSet::new(), FuturesUnordered::new());
    let mut pace = Pace::new(&inner, &shutdown);
    loop {
        if inner.is_licensed() {
            let ledger = inner.shared.ledger();
            drivers
                .extend(ledger.open_backfills().map(|open| open.progress.id).filter(|id| driven.insert(*id)).map(|id| drive(&inner, id)));
        }
        tokio::select! {
            biased;
            () = shutdown.requested() => return,
            Some(id) = drivers.next() => drop(driven.remove(&id)),
            () = pace.next(POLL) => {}
        }
    }
}

/// Ends with the backfill, or with the licence.
async fn drive(inner: &EngineState, id: RunId) -> RunId {
    let (mut status, mut ahead) = (inner.consensus.status(), None);
    loop {
        status.mark_unchanged();
        let ledger = inner.shared.ledger();
        let Some(open) = ledger.open_backfill(id).filter(|_| inner.is_licensed()).cloned() else { return id };
        let room = room(inner, &ledger, &open);
        if room == 0 || !inner.volatile.clocks.is_good() {
            drop(ledger);
            if let Ok(Err(_)) = tokio::time::timeout(POLL, status.changed()).await {
                tokio::time::sleep(POLL).await;
            }
        } else if let Err(error) = release(inner, &ledger, &open, room, &mut ahead).await {
            log::debug!("backfill {id} waits: {error}");
            tokio::time::sleep(POLL).await;
        }
    }
}

/// The number of further instants that may be open.
fn room(inner: &EngineState, ledger: &Ledger, open: &OpenBackfill) -> usize {
    let room = ledger.room_of(open);
    // The other half of the room for unrecorded runs stays with the live ones (PROTOCOL B10).
    if room == 0 || ledger.unrecorded_len() > inner.settings.unrecorded_max / 2 {
        return 0;
    }
    let width = Width::of_flow(ledger, open.progress.job_id);
    if width.waits_for_database(ledger, open.progress.job_id, inner.settings.unrecorded_max) {
        return 0;
    }
    room.min((width.open_max() as usize).saturating_sub(open.open_instants()))
}

async fn release(
    inner: &EngineState,
    ledger: &Ledger,
    open: &OpenBackfill,
    room: usize,
    known: &mut Option<Ahead>,
) -> Result<(), EngineError> {
    let Backfill { id: backfill, cursor: from, .. } = open.progress;
    let ahead = match known.take().filter(|it| it.from == from && from < it.until && it.read_at.elapsed() < FRESH_FOR) {
        Some(ahead) => Ok(ahead),
        None => look_ahead(inner, ledger, open).await,
    };
    // A run with the time of a clock that has just jumped ahead would wait until then.
    let now = Some(reading(&inner.clock)).filter(|now| inner.volatile.clocks.is_good() && !inner.volatile.clocks.has_jumped(*now));
    let at = now.ok_or_else(|| EngineError::Unavailable("the clock of this machine is in doubt".into()))?.wall;
    let command = match ahead {
        Ok(mut ahead) => {
            let instants = ahead.instants.drain(..room.min(ahead.instants.len())).map(|due| (due.at, due.moved_from)).collect();
            ahead.from = ahead.instants.front().map_or(ahead.until, |due| due.at);
            CalendarCommand::Release { at, backfill, from, until: known.insert(ahead).from, instants }
        }
        Err(EngineError::Flow(unknown)) => {
            let (request, action) = (inner.request(&Requester::default()), BackfillAction::Pause);
            CalendarCommand::Steer { request, at, backfill, action, cause: Some(unknown.cause) }
        }
        Err(error) => return Err(error),
    };
    inner.proposer.propose(vec![Command::Calendar(command)]).await.map(drop)
}

async fn look_ahead(inner: &EngineState, ledger: &Ledger, open: &OpenBackfill) -> Result<Ahead, EngineError> {
    let (Backfill { cursor: from, until, only, .. }, job) = (open.progress.clone(), open.job.unpack());
    let mut rest = instants(ledger, &job, open.as_of, open.progress.created_at, from..until);
    let due: Vec<_> = rest.by_ref().take(INSTANTS_MAX).collect();
    let until = rest.next().map_or(until, |next| next.at);
    Ok(Ahead {
        from,
        until,
        instants: history::choose(inner, &job, only, from..from, &due).await?.instants.into(),
        read_at: Instant::now(),
    })
}

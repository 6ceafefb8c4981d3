//! The recorder: writes changes and ended runs from the ledger into the database, each lane in the order of the log. When the database has
//! them, the ledger forgets them (PROTOCOL F).

use std::sync::Arc;
use std::time::Duration;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_ledger::Lane;
use chrono_flow_platform::os::shutdown::Shutdown;

use super::revisions::{self, BATCH_ROWS_MAX};
use super::{audit, history};

/// How long to wait for a full batch, so that runs that end together are written together.
const GATHER: Duration = Duration::from_millis(20);
/// While many runs are open, the recorder waits this many times more. Each batch costs a dozen statements, and an entry in every log.
const BUSY_GATHERS: u32 = 12;
const BUSY_RUNS: usize = 100;
/// The same after a batch with this many changes.
const BUSY_CHANGES: usize = 50;
const BUSY_CHANGES_GATHER: Duration = Duration::from_millis(100);
/// The shortest pause between checks of a busy ledger.
const POLL: Duration = Duration::from_millis(50);
/// The pause after a failure. It doubles from the first limit to the second.
const AGAIN_MIN: Duration = Duration::from_millis(100);
const AGAIN_MAX: Duration = Duration::from_secs(5);

/// Writes one lane until shutdown.
pub async fn run(inner: Arc<EngineState>, lane: Lane, shutdown: Shutdown) {
    let mut again = AGAIN_MIN;
    let mut pace = Pace::new(&inner, &shutdown);
    while !shutdown.is_requested() {
        let ledger = inner.shared.current();
        if lane == Lane::Changes
            && inner.may_write()
            && let Err(error) = audit::record(&inner, &ledger).await
        {
            log::debug!("the audit waits: {error}");
        }
        let is_empty = match lane {
            Lane::Changes => ledger.changes().next().is_none(),
            Lane::Runs => !history::has_work(&ledger),
        };
        let wait = if is_empty || !inner.may_write() {
            if lane == Lane::Runs {
                inner.volatile.database.note_history(false);
            }
            drop(ledger);
            pace.next(POLL).await;
            Duration::ZERO
        } else {
            let written = match lane {
                Lane::Changes => revisions::record(&inner, &ledger).await,
                // After a failure, a slow database must get a batch that it can write in time.
                Lane::Runs if again > AGAIN_MIN => history::record(&inner, &ledger, BATCH_ROWS_MAX).await,
                Lane::Runs => history::record(&inner, &ledger, history::BATCH_RUNS_MAX).await,
            };
            match written {
                Ok(rows) => {
                    again = AGAIN_MIN;
                    match rows {
                        BATCH_ROWS_MAX.. => Duration::ZERO,
                        BUSY_CHANGES.. if lane == Lane::Changes => BUSY_CHANGES_GATHER,
                        _ => GATHER,
                    }
                }
                Err(error) => {
                    log::debug!("the recorder waits: {error}");
                    again = (again * 2).min(AGAIN_MAX);
                    again
                }
            }
        };
        if !wait.is_zero() {
            shutdown.pause(wait).await;
        }
        if lane == Lane::Runs && inner.may_write() && inner.shared.current().unrecorded_len() > 0 {
            gather_while_busy(&inner, &shutdown).await;
        }
    }
}

async fn gather_while_busy(inner: &EngineState, shutdown: &Shutdown) {
    for _ in 0..BUSY_GATHERS {
        let ledger = inner.shared.current();
        let rows_max = (history::BATCH_RUNS_MAX as u64).min(inner.settings.unrecorded_max / 2);
        if ledger.unrecorded_len() >= rows_max || ledger.open_runs_len() <= BUSY_RUNS {
            return;
        }
        shutdown.pause(GATHER).await;
    }
}

//! Reads of this controller's ledger.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinError;

use crate::state::shared::EngineState;
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::budget::{Abandoned, Budget};
use chrono_flow_model::testing::mutation::{self, Mutation};

/// How long a read waits for this ledger to catch up with the leader's.
const CATCH_UP_WAIT: Duration = Duration::from_secs(2);

impl EngineState {
    /// Waits until this ledger has everything that the leader's had at the call (PROTOCOL A4). Returns whether it does.
    pub async fn catch_up(&self) -> bool {
        if mutation::is(Mutation::ReadsStale) {
            return true;
        }
        let is_current = matches!(tokio::time::timeout(CATCH_UP_WAIT, self.consensus.read_index()).await, Ok(Ok(_)));
        is_current && self.shared.current().has_begun()
    }

    /// Reads the runs of the ledger. While the database is down, there can be a million. Then this runs on a separate thread, one read at a
    /// time, so that it never delays decisions.
    pub async fn look<T: Send + 'static>(&self, ledger: impl Into<Arc<Ledger>>, look: impl FnOnce(&Ledger) -> T + Send + 'static) -> T {
        const FEW: u64 = 5_000;
        let ledger = ledger.into();
        if ledger.unrecorded_len() + ledger.open_runs_len() as u64 <= FEW {
            return look(&ledger);
        }
        self.in_turn(&self.reads.searches(), move || look(&ledger)).await
    }

    /// Reads the whole ledger on a separate thread, one read at a time.
    pub async fn look_aside<T: Send + 'static>(&self, ledger: Ledger, look: impl FnOnce(&Ledger) -> T + Send + 'static) -> T {
        self.in_turn(&self.reads.searches(), move || look(&ledger)).await
    }

    /// Like `in_turn`, for work that fills no cache. It ends when its reader leaves.
    pub async fn for_reader<T: Send + 'static>(
        &self,
        turns: &Arc<Semaphore>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, EngineError> {
        let budget = Budget::of_this_reader();
        self.in_turn(turns, move || budget.run(work)).await.map_err(|Abandoned| EngineError::Unavailable("the client has left".into()))
    }

    /// Waits for a turn, and then calculates on a separate thread. The work keeps the turn until it ends, even if its caller has left.
    pub async fn in_turn<T: Send + 'static>(&self, turns: &Arc<Semaphore>, work: impl FnOnce() -> T + Send + 'static) -> T {
        let turn = turns.clone().acquire_owned().await;
        let work = move || {
            let _turn = turn;
            work()
        };
        self.aside(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Calculates on a separate thread, if this engine has threads.
    pub async fn aside<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
        if self.has_threads { tokio::task::spawn_blocking(work).await } else { Ok(work()) }
    }
}

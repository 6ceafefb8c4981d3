//! The knowledge of this controller that is not in the ledger. It is lost with the process.
//!
//! - `workers`: heartbeats and leases. `runs`: reports about runs. `timeline`: when runs were decided and sent, and their usage.
//! - `clocks`: this clock beside the others. `database`: whether it works, and which ledger has claimed it. `hooks`: their calls.

pub mod clocks;
pub mod database;
pub mod hooks;
pub mod runs;
pub mod timeline;
pub mod workers;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use chrono_flow_engine::wide::FolderTurns;
use clocks::Clocks;
use database::Database;
use hooks::Hooks;
use runs::Runs;
use timeline::Timeline;
use workers::Workers;

pub struct VolatileState {
    pub clocks: Arc<Clocks>,
    pub workers: Workers,
    pub runs: Runs,
    pub timeline: Timeline,
    pub database: Database,
    pub hooks: Hooks,
    /// The pace of wide runs that users start at this controller.
    pub wide_starts: Mutex<FolderTurns>,
    /// Counts the turns of the main loop.
    pub turns: AtomicU64,
    /// Held while a message starts a job, so that two messages never find the same job free.
    pub job_targets: tokio::sync::Mutex<()>,
}

impl VolatileState {
    pub fn new(skew_ms_max: i64) -> VolatileState {
        let clocks = Arc::new(Clocks::new(skew_ms_max));
        VolatileState {
            workers: Workers::new(clocks.clone()),
            clocks,
            runs: Runs::default(),
            timeline: Timeline::default(),
            database: Database::default(),
            hooks: Hooks::default(),
            wide_starts: Mutex::default(),
            turns: AtomicU64::default(),
            job_targets: tokio::sync::Mutex::default(),
        }
    }
}

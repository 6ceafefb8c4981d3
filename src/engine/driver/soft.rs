//! The knowledge of this controller that is not in the ledger. It is lost with the process.

use std::sync::Arc;

use super::clocks::Clocks;
use super::database::Database;
use super::runs::Runs;
use super::timeline::Timeline;
use super::workers::Workers;

pub struct Soft {
    pub clocks: Arc<Clocks>,
    pub workers: Workers,
    pub runs: Runs,
    pub timeline: Timeline,
    pub database: Database,
}

impl Soft {
    pub fn new(skew_ms_max: i64) -> Soft {
        let clocks = Arc::new(Clocks::new(skew_ms_max));
        Soft {
            workers: Workers::new(clocks.clone()),
            clocks,
            runs: Runs::default(),
            timeline: Timeline::default(),
            database: Database::default(),
        }
    }
}

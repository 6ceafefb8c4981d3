//! Finds the steps of a repair that have a newer success (PROTOCOL K2).
//!
//! If Tuesday is done and the repair of Monday fails, that must open no alarm. The ledger does not keep the successes of a healthy
//! job, so the request reads them from the history, and brings them along as `Repair::overtaken`.

use crate::occurrences::reader::Reader;
use crate::state::shared::EngineState;
use chrono_flow_interface::EngineError;
use chrono_flow_model::{JobId, UnixMs};

/// Each step costs a query. A failed repair of a further step opens an alarm, even if a later time of that step is done.
const ASKED_STEPS_MAX: usize = 100;

/// Not for timers: the success of one says nothing about another (PROTOCOL K7).
pub(super) async fn steps(inner: &EngineState, root: JobId, due: UnixMs) -> Result<Vec<JobId>, EngineError> {
    let mut reader = Reader::strict(inner);
    let mut overtaken = Vec::new();
    if reader.newest_done(root, Some(due)).await?.is_some() {
        overtaken.push(root);
        // The success of a root covers all its steps. But a manual flow can begin at a step, whose success covers only itself.
        if !reader.ledger.graph().is_step(root) {
            return Ok(overtaken);
        }
    }
    for step in reader.ledger.later_steps(root).into_iter().take(ASKED_STEPS_MAX) {
        if reader.newest_done(step, Some(due)).await?.is_some() {
            overtaken.push(step);
        }
    }
    Ok(overtaken)
}

//! Fires that get a row, and no run.

use serde::{Deserialize, Serialize};

use chrono_flow_model::{JobId, Reason, UnixMs};

/// Consecutive fires of a job that are skipped. They share one row (PROTOCOL B9).
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Skip {
    pub job: JobId,
    /// The instants of the first and the last fire.
    pub from: UnixMs,
    pub to: UnixMs,
    pub count: u64,
    pub reason: Reason,
}

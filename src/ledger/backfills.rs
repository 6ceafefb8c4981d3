//! The part of the ledger about the past of jobs: their backfills (PROTOCOL J4), and the time that their successes cover (J6).

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use chrono_flow_model::{Backfill, JobId, RunId, UnixMs};

use super::messages::read_map;
use super::packed::PackedJob;

/// A format of level 6.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct PastState {
    #[serde(deserialize_with = "read_map")]
    pub open: OrdMap<RunId, Arc<OpenBackfill>>,
    /// The newest backfills that have ended.
    #[serde(deserialize_with = "read_map")]
    pub ended: OrdMap<RunId, Arc<Backfill>>,
    /// The backfill of each run until it is recorded, and of each flow while it is kept. With the instant that it has moved from.
    #[serde(deserialize_with = "read_map")]
    pub members: OrdMap<RunId, (RunId, Option<UnixMs>)>,

    /// The due time of the newest scheduled success of each job whose runs can't overlap.
    #[serde(deserialize_with = "read_map")]
    pub covered: OrdMap<JobId, UnixMs>,
    /// The changes of `covered` that the database lacks, by index.
    #[serde(deserialize_with = "read_map")]
    pub unrecorded: OrdMap<(u64, JobId), UnixMs>,
    /// The jobs whose history may have a newer success than `covered`.
    #[serde(deserialize_with = "read_map")]
    pub unasked: OrdMap<JobId, ()>,

    /// The keys of `open`, by job.
    #[serde(skip)]
    pub of_job: OrdSet<(JobId, RunId)>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct OpenBackfill {
    pub progress: Backfill,
    /// The revision whose schedule gives the instants. The runs get the current one (PROTOCOL B6).
    pub job: PackedJob,
    /// The watermark at the start. It selects the revision of the calendar.
    pub as_of: UnixMs,
    /// The duration of its last run or flow. Before the first, that of the job's.
    pub took_ms: i64,
    /// The open instants. Within a command, one that has ended has its success here, until a retry opens it again.
    pub(super) window: BTreeMap<UnixMs, Option<bool>>,
}

impl OpenBackfill {
    #[doc(hidden)]
    pub fn open_instants(&self) -> usize {
        self.window.len()
    }
}

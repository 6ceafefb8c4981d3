//! The part of the ledger about occurrences (PROTOCOL K). Formats of level 7. A job whose work gets done has no entry, unless another job
//! needs it, or it has a deadline.
//!
//! - `health`: the jobs in trouble. `alarm`: what their targets have heard. `needed`: the results that `needs` asks for.
//! - `repairs`: the repairs that have just ended. `deadline`: the results that `notify.finish_by` asks for.
//! - `digest`: the timers and deliveries that are not done.

mod alarm;
pub mod deadline;
mod digest;
mod health;
mod needed;
mod repairs;

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::messages::read_map;
use chrono_flow_model::{JobId, Run, RunId, UnixMs, WorkerId};

pub(crate) use alarm::{Alarm, Report, is_slow};
pub use alarm::{Detail, Remark, TimerCount};
pub(crate) use digest::Digest;
pub use health::Healths;
pub use needed::{Awaited, Needed};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct WorkState {
    pub health: Healths,
    pub needed: Needed,
    pub repairs: repairs::Repairs,
    /// These are apart, because a flood of them would push out the others.
    pub timer_repairs: repairs::Repairs,
    #[serde(deserialize_with = "read_map")]
    pub digests: OrdMap<JobId, Arc<Digest>>,
    /// A new ledger has counted the timers in the history up to this job, due time and key.
    pub recalled_timer: Option<(JobId, UnixMs, String)>,
    /// The jobs and due times of the timers that a lost ledger may have started. Workers bring their runs without keys.
    #[serde(deserialize_with = "read_map")]
    pub lost_timers: OrdMap<(JobId, UnixMs), ()>,
    /// The row of the attempt before each open retry. It counts if the retry never starts.
    #[serde(deserialize_with = "read_map")]
    pub before_retry: OrdMap<RunId, Arc<Run>>,
    /// The workers that have failed the attempts before each open retry.
    #[serde(deserialize_with = "read_map")]
    pub failed_on: OrdMap<RunId, Vec<WorkerId>>,
    /// For each open retry of a request that may have had its effect: the attempt whose id stays its idempotency key.
    #[serde(deserialize_with = "read_map")]
    pub idempotency_keys: OrdMap<RunId, RunId>,
    #[serde(deserialize_with = "read_map")]
    pub alarms: OrdMap<JobId, Arc<Alarm>>,
    /// Steps that were left out without a message, with the time at which they are overdue.
    #[serde(deserialize_with = "read_map")]
    pub deadlines: OrdMap<JobId, (UnixMs, Arc<Report>)>,
    /// The failures of each open backfill, by job.
    #[serde(deserialize_with = "read_map")]
    pub of_backfills: OrdMap<(RunId, JobId), Arc<Report>>,
    /// The details of the runs in each waiting message, in their order.
    #[serde(deserialize_with = "read_map")]
    pub details: OrdMap<(Uuid, u32), (JobId, RunId, Arc<Detail>)>,
    /// The earlier zones of each job, by the time of their change.
    #[serde(deserialize_with = "read_map")]
    pub zones: OrdMap<(JobId, UnixMs), Box<str>>,
    /// The time since which a step has had its parents, if that is before its revision.
    #[serde(deserialize_with = "read_map")]
    pub joined: OrdMap<JobId, UnixMs>,
    /// The open runs that a lost ledger has begun, and their retries (PROTOCOL C7).
    #[serde(deserialize_with = "read_map")]
    pub adopted: OrdMap<RunId, ()>,
    /// The jobs with `notify.finish_by`.
    #[serde(deserialize_with = "read_map")]
    pub watches: OrdMap<JobId, Arc<deadline::Watch>>,
    /// The last invariant that did not hold.
    pub broken: Option<(UnixMs, Box<str>)>,
}

impl WorkState {
    /// The repairs among which those of an occurrence with this key are.
    pub fn repairs_of(&self, key: Option<&str>) -> &repairs::Repairs {
        if key.is_some() { &self.timer_repairs } else { &self.repairs }
    }
}

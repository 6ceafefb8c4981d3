//! The part of the ledger about occurrences (PROTOCOL K). Formats of level 7. A job whose work gets done has no entry, unless another job
//! needs it, or it has a deadline.
//!
//! - `health`: the jobs in trouble. `alarm`: what their targets have heard. `needed`: the results that `needs` asks for.
//! - `repairs`: the repairs that have just ended. `deadline`: the results that `notify.finish_by` asks for.

mod alarm;
pub mod deadline;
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
pub use alarm::{Detail, Remark};
pub use health::Healths;
pub use needed::{Awaited, Needed};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct WorkState {
    pub health: Healths,
    pub needed: Needed,
    pub repairs: repairs::Repairs,
    /// The row of the attempt before each open retry. It counts if the retry never starts.
    #[serde(deserialize_with = "read_map")]
    pub before_retry: OrdMap<RunId, Arc<Run>>,
    /// The workers that have failed the attempts before each open retry.
    #[serde(deserialize_with = "read_map")]
    pub failed_on: OrdMap<RunId, Vec<WorkerId>>,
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

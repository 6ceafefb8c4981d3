//! The interface between the engine and the HTTP server. Every controller implements all of it: a follower forwards requests that only the
//! leader can fulfil.
//!
//! - `jobs`, `runs`, `flows`, `calendars`, `workers`, `rights`, `notifications`, `clock` and `cluster` have one trait each. The files of
//!   the same names in `driver::requests` implement them, and those in `http::auth::guard` check the caller's rights.
//! - `error` and `requester` are for all topics.
//! - `slot` holds the engine, and answers for it while the controller starts.
//!
//! Give a new method a default that refuses or finds nothing, because the engines of other programs don't have it.

mod calendars;
mod clock;
mod cluster;
mod error;
mod flows;
mod jobs;
mod notifications;
mod requester;
mod rights;
mod runs;
mod slot;
mod workers;

pub use crate::engine::query::plan::{Peak, Plan};
pub use crate::engine::query::search::{Coming, JobList};
pub use crate::views::calendars::effects::CalendarEffects;
pub use crate::views::runs::FailedFlows;
pub use crate::views::status::{ClusterInfo, DatabaseInfo, MemberInfo};
pub use calendars::{CalendarChange, CalendarsApi};
pub use clock::ClockWait;
pub use cluster::{BackupStart, JobMeasures, Measures};
pub use error::{EngineError, FlowError};
pub use jobs::{Changed, JobChange};
pub use notifications::{Notifications, NotificationsChange};
pub use requester::Requester;
pub use rights::AuditEnd;
pub use runs::{LiveOutput, Triggered};

pub(crate) use crate::engine::query::sorted::{SortedJobs, Sorting};
pub(crate) use crate::engine::query::spellings::Spellings;
pub(crate) use clock::ClockApi;
pub(crate) use cluster::ClusterApi;
pub(crate) use flows::{FlowsApi, Relation};
pub(crate) use jobs::JobsApi;
pub(crate) use notifications::NotificationsApi;
pub(crate) use rights::RightsApi;
pub(crate) use runs::RunsApi;
pub(crate) use slot::{EngineApi, EngineSlot};
pub(crate) use workers::WorkersApi;

released_paths!(engine::api);

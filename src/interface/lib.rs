//! The interface between the engine and the HTTP server. Every controller implements all of it: a follower forwards requests that only the
//! leader can fulfil.
//!
//! - `jobs`, `runs`, `occurrences`, `flows`, `calendars`, `workers`, `rights`, `notifications`, `clock` and `cluster` have one trait each.
//!   The files of the same names in `driver::requests` implement them, and those in `http::auth::guard` check the caller's rights.
//! - `hooks` has one, too. `driver::hooks` implements it.
//! - `error` and `requester` are for all topics.
//! - `slot` holds the engine, and answers for it while the controller starts.
//! - `released` has all topics as the one trait `Engine`, for other programs.
//!
//! Only the released `CalendarsApi` has default bodies. So an engine of ours does not compile if it lacks a method. For the engines of
//! other programs, give a new method a fallback in `released`.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod calendars;
mod clock;
mod cluster;
mod error;
mod flows;
mod hooks;
mod jobs;
mod notifications;
mod occurrences;
pub mod released;
mod requester;
mod rights;
mod runs;
mod slot;
mod workers;

pub use calendars::{CalendarChange, CalendarsApi};
pub use chrono_flow_api::views::calendars::effects::CalendarEffects;
pub use chrono_flow_api::views::runs::FailedFlows;
pub use chrono_flow_api::views::secrets::SecretInfo;
pub use chrono_flow_api::views::status::{ClusterInfo, DatabaseInfo, MemberInfo};
pub use chrono_flow_engine::query::plan::{Peak, Plan};
pub use chrono_flow_engine::query::search::{Coming, JobList};
pub use clock::ClockWait;
pub use cluster::{BackupStart, JobMeasures, Measures};
pub use error::{EngineError, FlowError};
pub use jobs::{Changed, JobChange};
pub use notifications::{Notifications, NotificationsChange};
pub use requester::Requester;
pub use rights::AuditEnd;
pub use runs::{LiveOutput, Triggered};

pub use chrono_flow_engine::query::occurrences::deadlines::DeadlineQuery;
pub use chrono_flow_engine::query::occurrences::repair::RepairPlan;
pub use chrono_flow_engine::query::sorted::{SortedJobs, Sorting};
pub use chrono_flow_engine::query::spellings::Spellings;
pub use chrono_flow_engine::timers::status::{TimerInfo, TimerQueue, TimerWait};
pub use clock::ClockApi;
pub use cluster::ClusterApi;
pub use flows::{FlowsApi, Relation};
pub use hooks::HooksApi;
pub use jobs::JobsApi;
pub use notifications::NotificationsApi;
pub use occurrences::{KeyFilter, OccurrenceCursor, OccurrencePage, OccurrenceQuery, OccurrencesApi, PlannedRepair};
pub use rights::RightsApi;
pub use runs::RunsApi;
pub use runs::timers::{TimerEdited, TimersApi};
pub use slot::{EngineApi, EngineSlot};
pub use workers::WorkersApi;

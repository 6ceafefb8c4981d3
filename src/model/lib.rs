//! Types that all parts share: jobs, runs, workers, output, identifiers and instants. Pure: no clock, no IO, no randomness.
//!
//! - `jobs`, `runs`, `worker`: what runs, and where. `env_value`: a variable of a job. `fates`: counts of runs by their result.
//! - `occurrences`: the work of a job for one due time, and its result. `secrets`: those that the cluster stores.
//! - `flows`: edges, fan-outs and locks. `calendars`: working days, moved and skipped fires, and backfills.
//! - `hooks`: addresses at which other services start jobs. `containers`: the back ends, and the rules of a worker.
//! - `rights`: callers and the audit. `notifications`: rules and targets. `trouble`: a problem of the cluster.
//! - `codes`: those of errors and troubles, and who sees each.
//! - `settings`: the kinds of settings. `tables`: the rows of the database, as a backup has them. `variants`: lists those of an enum.
//! - `schedule`: expressions and their fires. `level`: the version of the replicated formats.
//! - `version`: that of the program. `testing`: hooks for tests. Only they are not pure. `budget`: limits the work for a reader.
//! - `filter`: selects jobs and runs for lists. `proxy_variables`: says which variable names the proxy for a host.
//! - `ids`, `time`, `limits`, `text`: the basics.
//! - `form`: checks JSON against the schema of a type. `input`: reads text from people.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

// The `clone` of musl refuses a flag that the guardian needs. This check is here because this crate of ours compiles first.
#[cfg(target_env = "musl")]
compile_error!("Chrono-Flow needs glibc. With musl, no command would start. Build it for a target that ends in -linux-gnu");

pub mod budget;
pub(crate) mod calendars;
pub mod codes;
pub mod containers;
pub mod env_value;
pub mod fates;
pub mod filter;
pub mod flows;
pub mod form;
pub mod hooks;
pub mod ids;
pub mod input;
pub mod jobs;
pub mod level;
pub mod limits;
pub mod notifications;
pub mod occurrences;
pub mod proxy_variables;
pub mod rights;
pub mod runs;
pub mod schedule;
pub mod secrets;
pub mod settings;
pub mod tables;
pub mod testing;
pub mod text;
pub mod time;
pub mod trouble;
pub mod variants;
pub mod version;
pub mod worker;

pub use calendars::backfill::{Backfill, BackfillAction, BackfillPreview, BackfillRequest, BackfillState, Only};
pub use calendars::calendar::{Calendar, CalendarRevision, WhenClosed, Window};
pub use calendars::date::{Date, Weekday};
pub use calendars::marks::{Marks, Move, SkipOrder};
pub use codes::errors::ErrorCode;
pub use codes::troubles::TroubleCode;
pub use env_value::EnvValue;
pub use fates::{Fates, Scope, Unexplained};
pub use filter::{JobFilter, RunCursor, RunFilter};
pub use flows::fields::{Edge, FanOut, Need, On, Stage};
pub use flows::lock::{Lock, LockInfo, LockUser, Per};
pub use flows::member::{Membership, StepEdge, Values};
pub use form::Misfit;
pub use ids::{ClusterId, Epoch, JobId, NodeId, Revision, RunId, SessionId, WorkerId};
pub use jobs::container::field::{Container, Login, Pull};
pub use jobs::cores::Cores;
pub use jobs::folder::{Folder, FolderInfo, Pause, PausedBy, Policy};
pub use jobs::parameters::{ParameterRule, ParameterType};
pub use jobs::revision::{Job, JobRecord, PastRevision};
pub use jobs::spec::{Action, CatchUp, HttpRequest, JobSpec, Method, OnWorkerLost, Overlap, RequestPart, Retry};
pub use jobs::spec_text::SpecText;
pub use jobs::warning::{Code, Warning};
pub use notifications::rules::{ClusterTrouble, Event, JobTrouble, Notify, Rule};
pub use notifications::target::{Announcements, DeliveryState, Target, TargetKind};
pub use occurrences::deadline::{Deadline, DeadlineState};
pub use occurrences::health::{JobHealth, Times, Undone};
pub use occurrences::occurrence::{CauseStep, Occurrence, TimerName};
pub use occurrences::repair::{RepairRequest, Repaired};
pub use rights::access::{Grant, Rights, Role};
pub use rights::accounts::Accounts;
pub use rights::audit::AuditRecord;
pub use rights::audit_object::AuditObject;
pub use rights::grant::{GrantedJob, Reach};
pub use rights::identity::{AccessRule, Identity};
pub use rights::invitation::{Invitation, InvitedWorker, NotInvited, WorkerLimits};
pub use rights::role::{Permit, Permits};
pub use rights::sponsor::Sponsor;
pub use rights::token::Token;
pub use runs::cause::Cause;
pub use runs::error_detail::ErrorDetail;
pub use runs::flow::{Flow, JobFlow, JobStep, Part, Step};
pub use runs::output::{OutputPart, Stream};
pub use runs::run::{Origin, Outcome, Reason, Run, RunState, Trigger, Usage};
pub use runs::timer::{Timer, TimerEdit};
pub use runs::verdict::{Concern, OccurrenceResult, Verdict};
pub use runs::wait::{Wait, WaitKind};
pub use time::UnixMs;
pub use time::of_day::TimeOfDay;
pub use trouble::Trouble;
pub use worker::{WorkerInfo, WorkerState, has_labels};

//! The state that the tasks of the driver share.
//!
//! - `shared`: the settings, and the struct that holds everything below.
//! - `machine`: the ledger behind consensus. `queue`: commands on their way to it. `members`, `peers`: the other controllers.
//! - `quorum` confirms the leader for many heartbeats at once. `pace` lets the background tasks sleep.
//! - `outputs`: output that the database does not have yet. `job_health`, `traces`: measurements of ended runs.
//! - `parameters` checks the values of a manual run. `binding` finds the job of a hook, and its problems.

pub(super) mod binding;
pub(super) mod job_health;
pub(super) mod machine;
pub(super) mod members;
pub(super) mod outputs;
pub(super) mod pace;
pub mod parameters;
pub(super) mod peers;
pub(super) mod queue;
pub(super) mod quorum;
pub(super) mod shared;
pub(super) mod traces;

//! The state that the tasks of the driver share.
//!
//! - `shared`: the settings, and the struct that holds everything below.
//! - `machine`: the ledger behind consensus. `queue`: commands on their way to it. `members`, `peers`: the other controllers.
//! - `outputs`: output that the database does not have yet. `job_health`, `traces`: measurements of ended runs.

pub(crate) mod job_health;
pub(crate) mod machine;
pub(crate) mod members;
pub(crate) mod outputs;
pub(crate) mod peers;
pub(crate) mod queue;
pub(crate) mod shared;
pub(crate) mod traces;

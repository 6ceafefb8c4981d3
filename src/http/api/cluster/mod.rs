//! The cluster.
//!
//! - `nodes`: workers and controllers. `invitations`: for new workers. `clock`: the wait after a clock that was ahead.
//! - `health`, `metrics`, `usage`: for monitoring. `backup`: backups, and the hold after a restore.

pub mod backup;
pub mod clock;
pub mod health;
pub mod invitations;
pub mod metrics;
mod nodes;
mod usage;

pub use nodes::{add_member, cluster, drain_worker, forget_worker, label_worker, remove_member, transfer, undrain_worker, worker, workers};

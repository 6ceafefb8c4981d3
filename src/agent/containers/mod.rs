//! Runs jobs in containers and Pods (PROTOCOL E8, E9). Each run has a task, on a thread beside that of the main loop.
//!
//! - `tasks`: the executor, which passes orders to the tasks. `shared`: their common state, and the removal of leftovers.
//! - A `task` goes through `start`, and then follows the pure `course` to the end, while `output` reads the log.
//! - `service`: the calls that each back end has. `docker`, which also serves Podman, and `kubernetes` implement them.
//! - `plan`: the container of a run. `registry`: logins, and the errors of a pull. `host`: checks of paths on this machine.
//! - `notes`: the files by which the next process takes over. `fuzz`: entry points for the fuzz targets.
//!
//! Invariants:
//! - A start is repeated only if it surely had no effect, and its note is on disk before it.
//! - A run ends only with proof, or after `lost_after_s`.
//! - Only containers with the name of a note, or with this worker's label, are touched.
//! - No secret is written to this worker's disk.

pub mod course;
mod docker;
pub mod fuzz;
mod host;
mod kubernetes;
mod notes;
mod output;
mod plan;
mod registry;
mod service;
mod shared;
mod start;
mod task;
mod tasks;

pub(crate) use notes::{Note, Notes};
pub use service::{Exited, Interruption, State};
pub(crate) use shared::News;
pub(crate) use tasks::Containers;

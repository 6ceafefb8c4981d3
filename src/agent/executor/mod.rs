//! The ways to execute a run. The run table decides when, and the main loop passes its actions to the [`Executor`] of the job.
//!
//! - `order`: the trait. `environment`: the variables of a run.
//! - `processes`: commands and requests, by the guardian. `crate::containers` has the other executor.

pub mod environment;
mod order;
mod processes;

pub use order::{Executor, Lease, StartOrder, check_parameters};
pub use processes::{Processes, SpawnResult};

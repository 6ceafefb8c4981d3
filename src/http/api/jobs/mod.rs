//! Jobs and their folders.
//!
//! - `crud`: creates, reads, changes and deletes jobs. `revisions`: their versions. `folders`: the settings of folders.
//! - `batch`: creates several jobs in their order. `timers`: their later runs. `pauses`: the runs that a pause would drop.
//! - `schedules`: when jobs run next. `plan`: how many run at once. `why`: why one ran, or did not.
//! - `sorting`: the order of lists. `deadlines`: whether the work of a day is done in time. `dropped`: the work that a pause has dropped.

pub mod batch;
mod crud;
pub mod deadlines;
pub mod dropped;
pub mod folders;
pub mod pauses;
pub mod plan;
pub mod revisions;
pub mod schedules;
pub mod sorting;
pub mod timers;
pub mod why;

pub use crud::{create, delete, list, patch, put_by_name, read, read_by_name, replace};

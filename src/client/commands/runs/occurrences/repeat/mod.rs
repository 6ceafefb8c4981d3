//! `chrono-flow run repeat` and `chrono-flow run mark-done`. The server has their guards and their warnings.
//!
//! - `look_up` finds the run that the user means. `send` makes the request, and shows its answer.
//! - `command`: the steps of both commands.

mod command;
mod look_up;
mod send;

pub use command::{mark_done, repeat};
pub use send::warn_of_old_defaults;

//! Hooks on a controller. Only an accepted delivery writes to the log.
//!
//! - `api` implements `HooksApi`. `receive` takes a call from its check to the commit.
//! - `binding` finds the job of a hook, and its problems. `counts` has the numbers and the rates of calls.

mod api;
pub mod binding;
pub mod counts;
mod receive;

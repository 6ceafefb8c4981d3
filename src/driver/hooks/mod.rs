//! Hooks on a controller. Only an accepted delivery writes to the log.
//!
//! - `api` implements `HooksApi`. `receive` takes a call from its check to the commit.
//! - `counts` has the numbers and the rates of calls.

mod api;
pub mod counts;
mod receive;

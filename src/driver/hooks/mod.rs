//! Hooks on a controller. Only an accepted delivery writes to the log.
//!
//! - `requests` implements `HooksApi`. `receive` takes a call from its check to the commit.
//! - `counts` has the numbers and the rates of calls.

pub mod counts;
mod receive;
mod requests;

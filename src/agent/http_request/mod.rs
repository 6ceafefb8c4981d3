//! Runs HTTP jobs. A request has output and an exit code, so the rest of the worker treats it like a command.
//!
//! - `exchange` is one request. Most run in a shared process (`guardian::requests`), and the others in a `process` of their own.
//! - `secrets` passes secrets and values to a request, and finds the texts to mask. `report` passes the reason for a failure back.

mod exchange;
mod process;
mod report;
mod secrets;

pub(super) use exchange::{Clients, Sink, exchange};
pub use process::{SUBCOMMAND, encode, run_process};
pub(super) use report::Report;
pub(super) use secrets::{credentials, variables};

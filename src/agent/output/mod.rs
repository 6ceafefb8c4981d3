//! The output of commands, from the pipe until the database has it.
//!
//! - `capture` reads the pipes, and `mask` removes secrets. `joblog` writes the lines to the log.
//! - `buffer` keeps the first and the last part of one run, and `spool` has what is too large for memory.
//! - `backlog` has what a command prints while no worker is there.

pub(super) mod backlog;
pub(super) mod buffer;
pub(super) mod capture;
pub(super) mod joblog;
pub(super) mod mask;
pub(super) mod spool;

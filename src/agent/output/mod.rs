//! The output of commands, from the pipe until the database has it.
//!
//! - `capture` reads the pipes, and `mask` removes secrets. `joblog` writes the lines to the log.
//! - `buffer` keeps the first and the last part of one run, and `spool` has what is too large for memory.

pub(crate) mod buffer;
pub(crate) mod capture;
pub(crate) mod joblog;
pub(crate) mod mask;
pub(crate) mod spool;

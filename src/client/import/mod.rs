//! `chrono-flow import`: the IO around `crate::documents::import`.
//!
//! - `command` runs it: `input` reads the files, and `output` prints the result.

mod command;
mod input;
mod output;

pub use command::run;

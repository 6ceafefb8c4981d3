//! `chrono-flow import`: the IO around `chrono_flow_api::documents::import`.
//!
//! - `command` runs it: `input` reads the files, and `output` prints the result.

mod command;
mod input;
mod output;

pub use command::run;

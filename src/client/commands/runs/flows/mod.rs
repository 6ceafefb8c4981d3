//! Flows and fan-outs.
//!
//! - `command`: `flow show`, `run resume` and `run cancel --flow`. `tree` prints a flow. `output` prints and follows its output.

pub mod command;
pub mod output;
mod tree;

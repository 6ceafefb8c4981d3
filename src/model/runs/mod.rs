//! Runs.
//!
//! - `run`: one attempt, from its decision to its end. `ending`: that end as a sentence. `output`: what the command has printed.
//! - `flow`: a whole flow, and its result.

pub mod ending;
pub mod flow;
pub mod output;
pub mod run;

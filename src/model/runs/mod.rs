//! Runs.
//!
//! - `run`: one attempt, from its decision to its end. `ending`: that end as a sentence. `output`: what the command has printed.

pub mod ending;
pub mod output;
pub mod run;

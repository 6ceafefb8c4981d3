//! The output of a command as numbered lines.
//!
//! - `lines` splits it, and says whether a line contains a text. `sheet`: the lines on the page of a run. `grep`: all lines with a text.

mod grep;
mod lines;
mod sheet;

pub use grep::{Findings, Gap, Grep, Match, RunMatches};
pub use lines::Place;
pub use sheet::{Goal, Search, Sheet, last_lines, lines};

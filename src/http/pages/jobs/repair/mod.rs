//! The repairs that keep the due time.
//!
//! - `run`: those for the occurrence of one run. `cells`: those for a selection in the grid.

pub mod cells;
mod run;

pub use run::{ask_to_mark, ask_to_repeat, choose, submit};

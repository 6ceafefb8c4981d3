//! The pages that ask before work is repaired, or marked as done.
//!
//! - `plan`: the planner's answer, and the button that starts it. `ways_out`: its doubts, as links. `address`: the links to that page.
//! - `mark`: marks one step as done. `cells`: marks a selection in the grid.

mod address;
pub mod cells;
mod mark;
mod plan;
mod ways_out;

pub use address::address;
pub use mark::{MarkPage, mark_done};
pub use plan::{RepairPage, Visited, repair};

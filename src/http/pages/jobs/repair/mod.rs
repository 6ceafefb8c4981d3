//! Gets the work of a due time done.
//!
//! - `plan`: shows the plan of a repair, and starts it. `mark`: marks one step as done. `cells`: both for a selection in the grid.

pub mod cells;
pub mod mark;
pub mod plan;

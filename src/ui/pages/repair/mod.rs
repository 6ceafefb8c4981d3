//! The pages that ask before a repair.
//!
//! - `choice`: the repair that fits an occurrence. `forms`: repeat it, or mark it as done. `cells`: both for a selection in the grid.

pub mod cells;
mod choice;
mod forms;

pub use choice::{choice, done_parts, needs_first_step};
pub use forms::{RepairPage, mark_done, repeat, version};

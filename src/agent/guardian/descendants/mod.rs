//! Finds and kills processes by /proc.
//!
//! - `proc_table` reads it, and `fence` sends the signals. `leftover` kills the runs of a guardian that has died.
//! - `victims` makes the kernel kill runs first when memory runs out.

pub mod fence;
pub mod leftover;
pub mod proc_table;
pub mod victims;

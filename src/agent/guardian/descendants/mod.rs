//! Finds and kills processes by /proc.
//!
//! - `proc_table` reads it, and `fence` sends the signals. `leftover` kills the runs of a guardian that has died.

pub mod fence;
pub mod leftover;
pub mod proc_table;

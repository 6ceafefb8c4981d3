//! `chrono-flow run …`
//!
//! - `command`: the subcommands. `list`, `grep`, `start` and `follow` are the larger ones.
//! - `find`: the run that the user means. `describe`: its state in words. `terminal`: prints its output.
//! - `selection`: the filters of `list` and `grep`. `waiting`: the progress of a run.
//! - `flows`: the commands for whole flows. `member`: the place of a run in one. `occurrences`: their history, repeats and marks.
//! - `repair`: `chrono-flow repair`. `advice` names it in other commands. `timers`: `chrono-flow timer …`

mod advice;
mod command;
pub mod describe;
mod find;
pub mod flows;
mod follow;
mod grep;
mod list;
mod member;
pub mod occurrences;
pub mod repair;
mod selection;
pub mod start;
mod terminal;
pub mod timers;
pub mod waiting;

pub use command::run;

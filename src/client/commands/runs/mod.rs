//! `chrono-flow run …`
//!
//! - `command`: the subcommands. `list`, `start` and `follow` are the larger ones.
//! - `find`: the run that the user means. `describe`: its state in words. `terminal`: prints its output.
//! - `waiting`: its progress.

mod command;
mod describe;
mod find;
mod follow;
mod list;
pub mod start;
mod terminal;
mod waiting;

pub use command::run;

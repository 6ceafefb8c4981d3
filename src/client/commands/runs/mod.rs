//! `chrono-flow run …`
//!
//! - `command`: the subcommands. `list`, `start` and `follow` are the larger ones.
//! - `find`: the run that the user means. `describe`: its state in words. `terminal`: prints its output.

mod command;
mod describe;
mod find;
mod follow;
mod list;
pub mod start;
mod terminal;

pub use command::run;

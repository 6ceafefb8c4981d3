//! `chrono-flow import`: converts the schedules of other programs to documents for `apply`.
//!
//! - `command` runs it: `input` reads the files, and `output` prints the result. All other files are pure.
//! - `crontab`, `systemd`, `records`: the other programs. They turn texts into the types in `carried`.
//! - `fields`, `units`, `shell_words`: notations that several programs use. `names`: the names of the jobs.
//! - `fuzz`: entry points for the fuzz targets.

mod carried;
mod command;
mod crontab;
mod fields;
pub mod fuzz;
mod input;
mod names;
mod output;
mod records;
mod shell_words;
mod systemd;
mod units;

pub use command::run;

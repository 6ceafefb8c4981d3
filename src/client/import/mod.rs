//! `chrono-flow import`: converts the schedules of other programs to documents for `apply`.
//!
//! - `command` reads the input and prints the result. All other files are pure.
//! - `crontab`, `systemd`, `kubernetes`, `dkron`, `cronicle`: one for each program. They turn texts into the types in `carried`.
//! - `fields`, `go`, `units`, `shell_words`: notations that several programs use. `names`: the names of the jobs.

mod carried;
mod command;
mod cronicle;
mod crontab;
mod dkron;
mod fields;
mod go;
mod kubernetes;
mod names;
mod shell_words;
mod systemd;
mod units;

pub use command::run;

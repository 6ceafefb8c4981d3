//! Converts the schedules of other programs to documents.
//!
//! - `importer` chooses among `crontab`, `systemd` and `records`: the other programs. They turn texts into the types in `carried`.
//! - `convert` checks the jobs, and writes their documents. `chains` ties them to each other.
//! - `fields`, `units`, `shell_words`: notations that several programs use. `names`: the names of the jobs.
//! - `release_2` recognises the jobs that release 2 has imported under other names.

mod carried;
mod chains;
pub mod convert;
mod crontab;
mod fields;
mod importer;
mod names;
mod records;
pub mod release_2;
mod shell_words;
mod systemd;
mod units;

pub use carried::{Import, Source};
pub use convert::{Output, Syntax, WARNINGS_MAX, convert, convert_and_save};
pub use crontab::is_read as is_read_by_cron;
pub use importer::Importer;
pub use systemd::Disk;

//! Imports crontab(5) as Debian's cron reads it, with the options of cronie and the BSDs. Refuses the lines that cron never ran.
//!
//! - `file` goes through the lines, and makes the jobs.
//! - `entry` parses the line of a job, with `schedule` for its five fields. `variables` and `comments` read the other lines.

mod comments;
mod entry;
mod file;
mod schedule;
mod variables;

#[cfg(test)]
mod tests;

pub use file::{is_read, read};

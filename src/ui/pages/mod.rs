//! The content of each page.
//!
//! - `overview`, `jobs`, `job`, `runs`, `run`, `locks`, `plan`, `why`, `cluster`, `targets` and `audit`: the pages with these names.
//! - `calendars`: their list and their days. `coming`: the next runs of a job, with skips and moves. `backfills`: their progress.
//! - `occurrences`: the results of due times. `repair`: the pages that repair them, or mark them as done.
//! - `files`: importing and exporting. `flow`: the pictures of flows and fan-outs.
//! - `policy`: the limits of a folder. `secrets`: the stored ones. `hooks`: their list and their form.
//! - `edit`: the form of a job. `access`: signing in, tokens and access rules. `confirm`: asks before an action.

pub mod access;
pub mod audit;
pub mod backfills;
pub mod calendars;
pub mod cluster;
pub mod coming;
pub mod confirm;
pub mod edit;
pub mod files;
pub mod flow;
pub mod hooks;
pub mod job;
pub mod jobs;
pub mod locks;
pub mod occurrences;
pub mod overview;
pub mod plan;
pub mod policy;
pub mod repair;
pub mod run;
pub mod runs;
pub mod secrets;
pub mod targets;
pub mod why;

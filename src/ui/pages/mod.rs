//! The markup of each page, in a file with its name. `confirm` asks before an action, and `edit` is the form of a job.

pub mod access;
pub mod audit;
pub mod cluster;
pub mod confirm;
pub mod edit;
pub mod job;
pub mod jobs;
pub mod overview;
pub mod plan;
pub mod run;
pub mod runs;
pub mod targets;
pub mod why;

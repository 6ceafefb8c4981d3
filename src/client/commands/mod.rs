//! The commands, in one file for each noun.

pub mod access;
pub mod audit;
pub mod clock;
pub mod cluster;
pub mod folders;
pub mod jobs;
pub mod runs;
pub mod schedules;
pub mod service;
pub mod targets;
pub mod tokens;

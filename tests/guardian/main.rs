//! Tests of the guardian as a real process, through the agent's client. Every test has its own guardian and directory.

#[path = "../support/dead_disk.rs"]
mod dead_disk;
mod ends;
mod fence;
mod hanging;
mod launch;
mod load;
mod starts;
mod support;
mod users;

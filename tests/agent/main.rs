//! Tests of the agent with real processes and the real guardian. The leader is simulated.

#[path = "../support/dead_disk.rs"]
mod dead_disk;
mod flows;
mod guardian;
mod leader;
mod load;
mod log;
mod orders;
mod outcomes;
mod output;
mod report_frame;
mod restart;
mod sessions;
mod support;

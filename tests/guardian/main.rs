//! Tests of the guardian as a real process, through the agent's client. Every test has its own guardian and directory.

mod descendants;
mod ends;
mod fence;
mod hanging;
mod launch;
mod load;
mod requests;
mod scripts;
mod starts;
mod support;
mod usage;
mod users;

use chrono_flow_test_support::dead_disk;

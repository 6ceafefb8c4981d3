//! Tests of the agent with real processes and the real guardian. The leader is simulated.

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

use chrono_flow_test_support::dead_disk;

//! Tests of ledger and engine in virtual time: transcripts (scripts/*), and random histories that are compared with the schedules.
//! `UPDATE_GOLDENFILES=1` updates the transcripts. Then read the diff.

mod calendars;
mod changes;
mod commands;
mod containers;
mod deadlines;
mod driver;
mod formats;
mod health;
mod monitors;
mod notified;
mod occurrences;
mod policies;
mod random;
mod reserves;
mod script;
mod secrets;
mod sessions;
mod timers;
mod workers;
mod world;
mod zone_rules;

use chrono_flow_test_support::{calendar_seed, random as support, timer_seed};

//! Tests of a real cluster: controllers, workers and PostgreSQL are processes of this machine, which are killed and paused. A witness shows
//! what really ran.
//!
//! - `node` is one process, with its directory and its log. `cluster` has all of them and the database.
//! - `witness` is a file to which jobs write when they run. `work` knows when each job should have run. `audit` compares that with the
//!   witness, and with the history of every controller. No test relies on the program's own judgement.
//! - `storm` has random faults. It prints its seed.

mod pages;

mod backfills;
mod by_hand;
mod carried;
mod database;
mod dialing;
mod edits;
mod failed_nights;
mod first_steps;
mod flows;
mod hooks;
mod invited;
mod kept;
mod leader;
mod many_timers;
mod members;
mod monitoring;
mod moved;
mod notified;
mod ready;
mod refused;
mod renewal;
mod repairs;
mod request_keys;
mod rotation;
mod sealed;
mod secrets;
mod sharing;
mod sign_in;
mod storm;
mod target_troubles;
mod workers;

use chrono_flow_test_support::{
    api, audit, backups, browser, cluster, examples, inbox, node, postgres, provider, random, wait, witness, work,
};

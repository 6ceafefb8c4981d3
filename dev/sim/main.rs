//! A simulation of a whole cluster, in one thread and virtual time. It has the real consensus nodes, ledgers, engines and run tables, with
//! faults of disks, network, database and clocks. Each seed gives one history. Some rules are checked at every step. At the end, all faults
//! are repaired, and the cluster must work normally.
//!
//! CHRONO_FLOW_SEED repeats a failing seed, CHRONO_FLOW_TRACE=1 prints its steps, and CHRONO_FLOW_SHRINK=1 removes unnecessary faults.

#[macro_use]
mod violation;

mod absence;
mod calendars;
mod checks;
mod clocks;
mod controller;
mod faults;
mod flood;
mod flows;
mod guardian;
mod history;
mod kept_parts;
mod links;
mod mending;
mod mutations;
mod network;
mod old_defaults;
mod outside;
mod plots;
mod promises;
mod restoring;
mod secrets;
mod shrink;
mod sim;
mod store;
mod suite;
mod tasks;
mod users;
mod witness;
mod worker;
mod worker_link;
mod worker_tasks;

use chrono_flow_test_support::{disk, random};
use promises::{bad_nights, races};

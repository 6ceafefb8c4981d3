//! Tests that this version opens the data of every release, and offers everything that a release has offered. `data/README.md` describes
//! the files.
//!
//! - `opens` starts the program with the data of each release, and `surface` checks each release's list of routes, fields, commands, flags
//!   and variables. `library` has the public names of the library.
//! - `unfinished`, `applications` and `alarms`: the work that a release has left open goes on.
//! - `first` tests the upgrade from release 1, and `newer` the refusal of data from a later version.
//! - `rolling` and `record` need the program of a release. `scripts/test-upgrade` and `scripts/add-release` run them.

mod calls;
mod stored;

mod alarms;
mod applications;
mod first;
mod library;
mod newer;
mod opens;
mod record;
mod rolling;
mod surface;
mod unfinished;

use chrono_flow_test_support::{api, clock, cluster, node, postgres, wait, work};

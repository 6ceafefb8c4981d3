//! Tests that this version opens the data of every release, and offers everything that a release has offered. `data/README.md` describes
//! the files.
//!
//! - `opens` starts the program with the data of each release, and `surface` checks each release's list of routes, fields, commands, flags
//!   and variables. `library` has the public names of the library.
//! - `unfinished`: the work that a release has left open goes on.
//! - `first` tests the upgrade from release 1, and `newer` the refusal of data from a later version.
//! - `rolling` and `record` need the program of a release. `scripts/test-upgrade` and `scripts/add-release` run them.

#[allow(dead_code)] // Not every target uses everything in the shared code.
#[path = "../support/api.rs"]
mod api;
#[allow(dead_code)]
#[path = "../support/audit.rs"]
mod audit;
#[allow(dead_code)]
#[path = "../faults/clock.rs"]
mod clock;
#[allow(dead_code)]
#[path = "../cluster/cluster.rs"]
mod cluster;
#[allow(dead_code)]
#[path = "../cluster/node.rs"]
mod node;
#[path = "../support/port.rs"]
mod port;
#[allow(dead_code)]
#[path = "../support/postgres.rs"]
mod postgres;
mod stored;
#[allow(dead_code)]
#[path = "../support/wait.rs"]
mod wait;
#[allow(dead_code)]
#[path = "../support/witness.rs"]
mod witness;
#[allow(dead_code)]
#[path = "../cluster/work.rs"]
mod work;

mod first;
mod library;
mod newer;
mod opens;
mod record;
mod rolling;
mod surface;
mod unfinished;

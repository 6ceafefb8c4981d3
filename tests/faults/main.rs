//! Tests of machine faults with real processes: separated networks, wrong clocks, full disks, wrong bits, deaths at the worst moment, and
//! commands without limits. The tests share their code with `tests/cluster`: after each fault, every fire must have a fate.
//!
//! - `network` gives each node a network namespace, `clock` gives a node its own wall clock, and `disk` creates a small disk.
//! - All tests need PostgreSQL. Some also need root, `ip`, `iptables` or libfaketime.

#[allow(dead_code)] // Not every target uses everything in the shared code.
#[path = "../support/api.rs"]
mod api;
#[allow(dead_code)]
#[path = "../support/audit.rs"]
mod audit;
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
#[path = "../support/wait.rs"]
mod wait;
#[allow(dead_code)]
#[path = "../support/witness.rs"]
mod witness;
#[allow(dead_code)]
#[path = "../cluster/work.rs"]
mod work;

mod clock;
mod disk;
mod network;

mod bits;
mod clocks;
mod deaths;
mod disks;
mod latency;
mod loads;
mod nat;
mod partitions;
mod pauses;
mod standby;

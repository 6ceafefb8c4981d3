//! Tests of machine faults with real processes: separated networks, wrong clocks, full disks, wrong bits, deaths at the worst moment, and
//! commands without limits. The tests share their code with `tests/cluster`: after each fault, every fire must have a fate.
//!
//! - `network` gives each node a network namespace, `clock` gives a node its own wall clock, and `disk` creates a small disk.
//! - All tests need PostgreSQL. Some also need root, `ip`, `iptables` or libfaketime.

mod disk;
mod network;

mod bits;
mod clocks;
mod deaths;
mod disks;
mod full;
mod latency;
mod loads;
mod nat;
mod partitions;
mod pauses;
mod standby;

use chrono_flow_test_support::{api, backups, clock, cluster, node, port, postgres, wait, work};

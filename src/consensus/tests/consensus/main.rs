//! Tests of consensus: recovery on disks that lose unsynced data, damaged directories, groups of several members in virtual time, and the
//! real thread.
//!
//! Random tests use a fixed list of seeds, and also CHRONO_FLOW_SEED if it is set.

mod cluster;
mod damage;
mod recovery;
mod sim;
mod storms;
mod thread;

use chrono_flow_test_support::{disk, machine, random};

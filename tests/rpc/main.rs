//! Tests of TCP between controllers and workers: accepted and refused callers, and consensus over real connections.

mod carried;
mod chains;
mod founding;
mod group;
mod handshake;
mod heartbeat;
mod hostile;
mod listener;
mod peers;
mod plain;
mod process;
mod proxy;
mod pulse;
mod support;
mod tls;

use chrono_flow_test_support::machine;

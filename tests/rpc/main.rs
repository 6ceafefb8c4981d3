//! Tests of TCP between controllers and workers: accepted and refused callers, and consensus over real connections.

mod carried;
mod founding;
mod group;
mod handshake;
mod heartbeat;
mod hostile;
mod listener;
#[path = "../consensus/machine.rs"]
mod machine;
mod peers;
mod plain;
mod process;
mod proxy;
mod pulse;
mod support;
mod tls;

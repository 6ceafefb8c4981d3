//! The sockets of the server.
//!
//! - `accept`: accepts and serves connections. `tls`: their handshake. `bodies`: the bodies between hyper and the handlers.

mod accept;
mod bodies;
mod tls;

pub use accept::Server;

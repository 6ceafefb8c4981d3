//! Finds out who is at the other end of a connection.
//!
//! - `credentials`: what this node shows and checks, from the `secret` or from `certificates`. `handshake`: the first messages.
//! - `ended`: closes TLS connections that are no longer valid. `callers`: counts the open ones.

pub mod callers;
pub mod certificates;
pub mod credentials;
pub mod ended;
pub mod handshake;
pub mod secret;

//! Keeps the public interface of earlier releases. Nothing else in the library uses it.
//!
//! - `paths`: the public names of items that have moved.
//! - `engine` and `store`: the traits `Engine` and `Store`. `bridge` connects them with the traits of the library.
//! - `services`: hands both to the HTTP server.
//! - `rpc`: stand-ins for plain text between nodes with a secret.

#[macro_use]
mod paths;

mod bridge;
pub mod engine;
pub mod rpc;
pub mod services;
pub mod store;

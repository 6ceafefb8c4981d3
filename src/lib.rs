//! Chrono-Flow runs commands and HTTP requests on a schedule, on one machine or on many. Each job runs when it is due, or the history says
//! why it did not.
//!
//! This is a map of the modules. Modules import only from lines below. `tests/tidy.rs` checks that.
//!
//! ```text
//! main → cli · config · standalone · controller · worker · health         start a role
//!      → upgrade                                      opens the data of release 1
//!      → client                                       the client commands: only the API's types, and schedules
//!      → http · engine::driver · agent · peers · consensus · store · rpc · notify
//!      → ledger · engine::{core, timers, policy, placement} · schedule      pure
//!      → model                                                              pure
//! ```
//!
//! Only `engine::driver` connects store, consensus and rpc. `peers` transports the messages of consensus over rpc.

#[macro_use]
mod released;
#[macro_use]
mod testing;

pub mod agent;
pub mod cli;
pub mod client;
pub mod config;
pub mod consensus;
pub mod engine;
pub mod http;
pub mod ledger;
pub mod level;
pub mod model;
mod node;
pub mod notify;
pub mod oidc;
mod os;
pub mod peers;
pub mod rpc;
pub mod schedule;
pub mod store;
pub mod telemetry;
pub mod tls;
pub mod ui;
mod upgrade;

released_paths!(crate);

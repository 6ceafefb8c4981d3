//! Tests of the HTTP API with the real server, the real database, and a simulated engine.

#![recursion_limit = "256"] // For a complete job in one `json!`.

mod client;
mod cluster;
mod connections;
mod docs;
mod doors;
mod earlier;
mod engine;
mod finding;
mod hostile;
mod identity;
mod job_charts;
mod job_form;
mod jobs;
mod output;
mod overview;
mod pages;
mod prefix;
#[path = "../support/provider.rs"]
mod provider;
#[path = "../support/random.rs"]
mod random;
mod requests;
mod runs;
mod server;
mod store;
#[allow(dead_code, reason = "shared with the tests of the whole program")]
#[path = "../support/wait.rs"]
mod wait;

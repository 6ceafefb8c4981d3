//! Tests of the HTTP API with the real server, the real database, and a simulated engine. `every_door` uses the whole program.

#![recursion_limit = "256"] // For a complete job in one `json!`.

mod client;
mod cluster;
mod connections;
mod docs;
mod doors;
mod earlier;
mod engine;
mod every_door;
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
mod released;
mod requests;
mod runs;
mod server;
mod store;

use chrono_flow_test_support::{provider, random, wait};

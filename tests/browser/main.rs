//! Tests of the pages in a real browser with the real program: typical tasks, and accessibility.
//!
//! `browser` controls Chromium. Every test checks the console at its end, and fails if there are errors, for example about the content
//! security policy.

#[allow(dead_code)] // Not every target uses everything in the shared code.
#[path = "../support/api.rs"]
mod api;
mod browser;
mod everybody;
mod journeys;
mod output;
#[path = "../support/port.rs"]
mod port;
#[allow(dead_code)]
#[path = "../support/provider.rs"]
mod provider;
#[allow(dead_code, unused_imports)]
#[path = "../standalone/server.rs"]
mod server;
mod sign_in;
#[allow(dead_code)]
#[path = "../support/wait.rs"]
mod wait;

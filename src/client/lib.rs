//! The client commands for people and scripts. They reach a server only by the REST API.
//!
//! - `cli` has the arguments.
//! - The commands: `commands` has one file for each noun. `apply`, `backup`, `import` and `completion` are commands too.
//! - `api` sends requests over `connection`, with `credentials`. It retries them if that is safe, and changes the server if necessary.
//!   `many` sends them in parallel. The types of the bodies are in `api::views`.
//! - `screen` prints results as tables or as unchanged JSON. `failure` has all errors, with messages and exit codes.
//!   `progress` shows long work. `hints` points out mistyped filters.
//! - `times`, `job_fields` and `editor` read the input of the user.
//!
//! Invariants:
//! - A request that is not idempotent is repeated only if it surely did not arrive.
//! - With `-o json`, standard output has exactly one JSON document.
//! - If the reader closes the pipe (`| head`), the command ends without an error message.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

pub mod api;
pub mod apply;
pub mod backup;
pub mod cli;
pub mod commands;
pub mod completion;
mod connection;
pub mod credentials;
mod editor;
pub mod failure;
mod hints;
pub mod import;
mod job_fields;
mod many;
pub mod progress;
pub mod screen;
mod times;

//! HTTP requests share a process, their sender: one for each user and top folder (PROTOCOL E7).
//!
//! The guardian starts a sender like a command, below a keeper, so users and the fence apply. Each request brings its own two pipes, and
//! the guardian reports it like a process. So the agent reads, masks, stops and keeps it as any other run.
//!
//! - `senders` is the guardian's table, and `sender` one process in it, with its requests.
//! - `process` is the sender itself, and `messages` its connection to the guardian.
//!
//! Invariants:
//! - A request goes to one sender, once. From then on it counts as started, unless the sender refuses it.
//! - A request ends when its sender has dropped it, or is dead.
//! - A sender runs as the user of its jobs, so the guardian believes it only about its own requests, and never waits for it.

mod messages;
mod process;
mod sender;
mod senders;

pub use process::run_sender;
pub(super) use senders::Senders;

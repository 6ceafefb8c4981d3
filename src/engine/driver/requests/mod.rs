//! Serves the calls of the API and of workers.
//!
//! - `handle`: implements `engine::api`, with `changes` (jobs), `manual_runs`, `targets`, `tokens` and `invitations`.
//! - `worker_service`: heartbeats, sessions and reports of workers.
//! - `reads` makes a read current, `forward` brings a write to the leader, and `audit` adds its record.

pub mod audit;
pub mod forward;
pub mod handle;
pub mod jobs;
pub mod notifications;
pub mod reads;
pub mod rights;
pub mod runs;
pub mod worker_service;
pub mod workers;

//! Serves the calls of the API and of workers.
//!
//! - `handle`: implements `engine::api`, with `changes` (jobs), `manual_runs`, `targets`, `tokens` and `invitations`.
//! - `worker_service`: heartbeats, sessions and reports of workers.
//! - `reads` makes a read current, `forward` brings a write to the leader, and `audit` adds its record.

pub mod audit;
pub mod changes;
pub mod forward;
pub mod handle;
pub mod invitations;
pub mod manual_runs;
pub mod reads;
pub mod targets;
pub mod tokens;
pub mod worker_service;

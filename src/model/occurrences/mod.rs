//! An occurrence is the work of one job for one due time: its attempts, parts, steps and repairs (PROTOCOL K).
//!
//! - `history` puts runs together as an `occurrence`. `health` follows the occurrences of a job in trouble.
//! - `repair`: the requests to do work again, or to record it. `deadline`: the time of day by which it must be done.

pub mod deadline;
pub mod health;
pub mod history;
pub mod occurrence;
pub mod repair;

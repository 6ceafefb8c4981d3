//! An occurrence is the work of one job for one due time: its attempts, parts, steps and repairs (PROTOCOL K).
//!
//! - `verdict` is the only judge of work. `cause` has its reasons, and their words.
//! - `history` puts runs together as an `occurrence`. `health` follows the occurrences of a job in trouble.
//! - `repair`: the requests to do work again, or to record it. `wait`: what open work waits for.

pub mod cause;
pub mod health;
pub mod history;
pub mod occurrence;
pub mod repair;
pub mod verdict;
pub mod wait;

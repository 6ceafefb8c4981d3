//! An occurrence is the work of one job for one due time: its attempts, parts, steps and repairs (PROTOCOL K).
//!
//! - `history` puts runs together as an `occurrence`. `health` follows the occurrences of a job in trouble.
//! - `repairs`: the request to get work done, and its plan. `doubt`: what stops it. `advice`: the commands that we suggest.
//! - `repair`: the requests for a repeat or a mark. `deadline`: the time of day by which work must be done.

pub mod advice;
pub mod deadline;
pub mod doubt;
pub mod health;
pub mod history;
pub mod occurrence;
pub mod repair;
pub mod repairs;

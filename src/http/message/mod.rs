//! Requests and responses, as handlers see them.
//!
//! - `request`, with `query`, `json` and `job_json` for its parts.
//! - `reply`: responses. `problem`: errors. `sse`: streams of events.

pub mod job_json;
pub mod json;
pub mod problem;
pub mod query;
pub mod reply;
pub mod request;
pub mod sse;

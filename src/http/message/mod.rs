//! Requests and responses, as handlers see them.
//!
//! - `request`, with `query`, `form`, `json` and `job_json` for its parts.
//! - `reply`: responses. `problem`: errors. `sse`: streams of events. `buffered`: a response that can be sent twice.
//! - `cookies`: in both directions.

pub mod buffered;
pub mod cookies;
pub mod form;
pub mod job_json;
pub mod json;
pub mod problem;
pub mod query;
pub mod reply;
pub mod request;
pub mod sse;

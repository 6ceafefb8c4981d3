//! Flows, fan-outs and locks (PROTOCOL I).
//!
//! - `fields`: the parts of a job that tie it to others. `lock`: a lock, and its users.
//! - `member`: the place of a run in its flow. `values`: the file that a command writes.

pub mod fields;
pub mod lock;
pub mod member;
pub mod values;

//! Flows, fan-outs and locks (PROTOCOL I).
//!
//! - `fields`: the parts of a job that tie it to others. `lock`: a lock, and its users.
//! - `member`: the place of a run in its flow. `values`: the file that a command writes.
//! - `step_refusal`: the note that a step has refused the values of another folder.

pub mod fields;
pub mod lock;
pub mod member;
pub mod step_refusal;
pub mod values;

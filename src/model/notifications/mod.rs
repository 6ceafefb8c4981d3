//! Notifications.
//!
//! - `rules`: the events that a job reports. `target`: where messages go. `health`: whether they arrive.

pub mod health;
pub mod rules;
pub mod target;

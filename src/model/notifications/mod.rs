//! Notifications.
//!
//! - `rules`: the events that a job reports. `target`: where messages go. `health`: whether they arrive.
//! - `cluster`: the messages about troubles.

pub mod cluster;

pub mod health;
pub mod rules;
pub mod target;

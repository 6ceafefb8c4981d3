//! Notifications.
//!
//! - `rules`: the events that a job reports. `target`: where messages go.

pub mod rules;
pub mod target;

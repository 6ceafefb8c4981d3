//! The handlers of the JSON API.

pub mod cluster;
pub mod jobs;
pub mod rights;
pub mod runs;
pub mod targets;

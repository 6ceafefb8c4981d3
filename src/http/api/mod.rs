//! The handlers of the JSON API.

pub mod cluster;
pub mod jobs;
pub(crate) mod lookup;
pub mod rights;
pub mod runs;
pub mod targets;

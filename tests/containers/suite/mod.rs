//! The scenarios of `conformance`, by topic. `scenario` has their surroundings.

pub mod answers;
pub mod faults;
pub mod images;
pub mod jobs;
pub mod pods;
pub mod rules;
pub mod scenario;
pub mod stops;

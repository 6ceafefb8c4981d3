//! The reports of this process about itself.
//!
//! - `logging`: the log, with its `targets`. `metrics`: the counters and histograms for `/metrics`.

mod logging;
pub mod metrics;
mod targets;

pub use logging::start;

//! The reports of this process about itself.
//!
//! - `logging`: the log, with its `targets`. `metrics`: the counters and timers for `/metrics`.

mod logging;
pub mod metrics;
mod targets;

pub use logging::start;

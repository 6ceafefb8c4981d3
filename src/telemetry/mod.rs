//! The reports of this process about itself.
//!
//! - `logging`: the log. `metrics`: the counters and timers for `/metrics`.

mod logging;
pub(crate) mod metrics;

pub use logging::start;

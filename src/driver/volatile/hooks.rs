//! The calls to hooks that this controller has received.

use std::collections::HashMap;
use std::sync::Mutex;

use tokio::sync::Semaphore;

use chrono_flow_model::hooks::CallCount;

/// At most this many unverified calls ask the leader at once whether their key is new. The others are refused without that.
const LOOKUPS_MAX: usize = 8;

pub struct Hooks {
    /// By name.
    pub calls: Mutex<HashMap<String, Calls>>,
    pub lookups: Semaphore,
}

#[derive(Default)]
pub struct Calls {
    pub counts: Vec<CallCount>,
    /// The boot time up to which deliveries have used up the rate.
    pub used_until_us: i64,
}

impl Default for Hooks {
    fn default() -> Hooks {
        Hooks { calls: Mutex::default(), lookups: Semaphore::new(LOOKUPS_MAX) }
    }
}

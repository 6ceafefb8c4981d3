//! Named places in the code at which a test can kill the process, as with kill -9: `failpoint!("after-fsync")`.
//!
//! `CHRONO_FLOW_FAILPOINT` names a file. The test writes the name of a place into it while the process is running. The process that reaches
//! this place deletes the file and dies.

use super::hooks;

/// All places, in the order in which a launch passes them.
pub const NAMES: &[&str] = &[
    "before-log-write",
    "before-log-commit",
    "after-log-commit",
    "after-apply",
    "before-stage",
    "worker-after-accepted",
    "after-stage",
    "worker-after-starting",
    "worker-after-spawn",
    "worker-after-ended",
    "before-close",
    "after-close",
    "worker-after-report",
    "worker-after-revoked",
    "before-record",
    "before-recorded",
    "after-recorded",
];

/// The places in the upgrade from release 1, in the order in which one machine passes them.
pub const UPGRADE_NAMES: &[&str] = &[
    "upgrade-before-log-moved",
    "upgrade-after-log-moved",
    "upgrade-before-journal-moved",
    "upgrade-after-journal-moved",
    "upgrade-while-converting",
    "upgrade-after-converted",
    "upgrade-after-carried-over",
    "upgrade-after-report",
    "upgrade-before-begin",
];

/// The places that only a run with a container passes, in their order.
pub const CONTAINER_NAMES: &[&str] = &[
    "container-after-pull",
    "container-after-create",
    "container-before-start",
    "container-after-start",
    "container-after-exit",
    "container-before-remove",
];

/// A place at which the process can die, if the condition is true.
#[macro_export]
macro_rules! failpoint {
    ($name:literal) => {
        $crate::failpoint!($name, true)
    };
    ($name:literal, $is_here:expr) => {
        if $crate::testing::IS_ON && $is_here {
            $crate::testing::failpoint::pass($name);
        }
    };
}

/// Kills the process if the file names this place.
pub fn pass(name: &str) {
    debug_assert!(!hooks::IS_ON || [NAMES, UPGRADE_NAMES, CONTAINER_NAMES].iter().any(|names| names.contains(&name)), "{name}");
    hooks::die_at(name);
}

/// Blocks the thread for as long as the file says `stall`.
pub fn stall() {
    hooks::stall();
}

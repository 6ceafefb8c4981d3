//! Named places in the code at which a test can kill the process, as with kill -9: `failpoint!("after-fsync")`. They exist only in debug
//! builds.
//!
//! `CHRONO_FLOW_FAILPOINT` names a file. The test writes the name of a place into it while the process is running. The process that reaches
//! this place deletes the file and dies.

/// All places, in the order in which a launch passes them.
#[cfg(debug_assertions)]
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
#[cfg(debug_assertions)]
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

/// A place at which the process can die, if the condition is true.
macro_rules! failpoint {
    ($name:literal) => {
        failpoint!($name, true)
    };
    ($name:literal, $is_here:expr) => {
        #[cfg(debug_assertions)]
        {
            if $is_here {
                crate::testing::failpoint::pass($name);
            }
        }
    };
}

/// Kills the process if the file names this place.
#[cfg(debug_assertions)]
pub fn pass(name: &str) {
    use std::path::PathBuf;
    use std::sync::OnceLock;

    use rustix::process::{Signal, getpid, kill_process};

    static FILE: OnceLock<Option<PathBuf>> = OnceLock::new();
    debug_assert!(NAMES.contains(&name) || UPGRADE_NAMES.contains(&name), "{name}");
    let Some(file) = FILE.get_or_init(|| std::env::var_os("CHRONO_FLOW_FAILPOINT").map(PathBuf::from)) else { return };
    let is_told = std::fs::read_to_string(file).is_ok_and(|told| told.trim() == name);
    if is_told && std::fs::remove_file(file).is_ok() {
        log::error!("dies at {name}, as it was told to");
        while kill_process(getpid(), Signal::KILL).is_ok() {
            std::thread::yield_now();
        }
    }
}

//! The hooks of a build for tests.

use std::cell::Cell;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::LazyLock;

use rustix::process::{Signal, getpid, kill_process};

pub const IS_ON: bool = true;

thread_local! {
    static BUGS: [Cell<bool>; 256] = const { [const { Cell::new(false) }; 256] };
}

/// The value of an environment variable that only tests set.
pub fn variable<T: FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok()?.parse().ok()
}

/// Whether the deliberate bug with this number is on in this thread.
pub fn has_bug(number: u8) -> bool {
    BUGS.with(|bugs| bugs[usize::from(number)].get())
}

pub fn set_bug(number: u8, is_on: bool) {
    BUGS.with(|bugs| bugs[usize::from(number)].set(is_on));
}

/// The file of `CHRONO_FLOW_FAILPOINT`, if it has this name.
fn file_naming(name: &str) -> Option<&'static PathBuf> {
    static FILE: LazyLock<Option<PathBuf>> = LazyLock::new(|| variable("CHRONO_FLOW_FAILPOINT"));
    FILE.as_ref().filter(|file| std::fs::read_to_string(file).is_ok_and(|named| named.trim() == name))
}

pub fn stall() {
    while file_naming("stall").is_some() {
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

/// Kills the process if the file names this place.
pub fn die_at(name: &str) {
    if file_naming(name).is_some_and(|file| std::fs::remove_file(file).is_ok()) {
        log::error!("dies at {name}, as it was told to");
        while kill_process(getpid(), Signal::KILL).is_ok() {
            std::thread::yield_now();
        }
    }
}

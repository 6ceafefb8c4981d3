//! Waits for conditions without events, up to a limit. A failure names the condition.

use std::time::{Duration, Instant};

/// If something takes longer, it hangs.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// The pause between two checks is a tenth of the wait so far, within these limits. Each check is work for the server under test.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Calls `look` until it returns something.
#[track_caller]
pub fn eventually<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        assert!(began.elapsed() < PATIENCE, "this did not happen in {PATIENCE:?}: {what}");
        std::thread::sleep((began.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// The wall-clock time in milliseconds since 1970.
pub fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Waits until this wall-clock time.
pub fn wait_until_ms(ms: i64) {
    while now_ms() < ms {
        std::thread::sleep(Duration::from_millis((ms - now_ms()).clamp(1, 1000) as u64));
    }
}

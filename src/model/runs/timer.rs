//! A timer: a later run of an existing job (PROTOCOL M). The delivery of a hook is a timer that is due at once.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};

use crate::text::visible;
use crate::{JobId, RunId, Trigger, UnixMs, Values, limits, testing};

/// The ledger and the database keep the key of a run among its parameters, under this name. No variable can have it.
pub const KEY_ENTRY: &str = "=key";
/// The variable in which a command gets that key.
pub const KEY_VARIABLE: &str = "CHRONO_FLOW_KEY";
/// The id of a run ends with the number of its timer, and some bits from the key.
const NUMBER_MASK: u64 = (1 << 48) - 1;
const KEY_BITS: u32 = 14;

/// An accepted timer or delivery.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Timer {
    pub job: JobId,
    /// The due time of its run.
    pub at: UnixMs,
    /// Counts all accepted timers, also replacements. It orders those with the same time.
    pub number: u64,
    /// `Timer` or `Hook`.
    pub trigger: Trigger,
    /// For a delivery: the name of its hook, and the id from its sender. Only timers are found by it.
    pub key: String,
    /// The caller that has set it. Empty for a delivery.
    pub owner: String,
    pub parameters: Values,
}

/// A change of the timers of one job. A format of the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum TimerEdit {
    Set {
        key: String,
        at: UnixMs,
        parameters: Values,
    },
    Delete {
        key: String,
    },
    /// It starts nothing if another delivery had one of these ids within a day.
    Deliver {
        key: String,
        ids: Vec<[u8; 16]>,
        parameters: Values,
    },
}

impl Timer {
    /// The id of its first run. Every ledger gets the same one, so a late result finds the row of its timer (PROTOCOL C7).
    pub fn run_id(&self) -> RunId {
        let (of_time, offset) = scatter(self.job, self.at);
        let of_key = digest(self.job, self.key.as_bytes()) >> (64 - KEY_BITS);
        RunId::at(self.at, u128::from(of_time) << 64 | u128::from((offset.wrapping_add(self.number) & NUMBER_MASK) << KEY_BITS | of_key))
    }

    /// The time and the number of the timer that would have this first run.
    pub fn place_of(job: JobId, run: RunId) -> (UnixMs, u64) {
        let (_, offset) = scatter(job, run.instant());
        (run.instant(), (run.0.as_u64_pair().1 >> KEY_BITS).wrapping_sub(offset) & NUMBER_MASK)
    }
}

/// The bits of an id before the number, and an offset for the number. The ids for one job and time keep the order of their timers.
fn scatter(job: JobId, at: UnixMs) -> (u64, u64) {
    let hash = digest(job, &at.0.to_be_bytes());
    (hash >> 52, hash & NUMBER_MASK >> 1)
}

/// A hash that is the same in all versions.
pub fn digest(job: JobId, bytes: &[u8]) -> u64 {
    let hash = Sha1::new_with_prefix(job.0.to_be_bytes()).chain_update(bytes).finalize();
    u64::from_be_bytes(std::array::from_fn(|place| hash[place]))
}

/// Whether a text can be the key of a timer. Clients would remove `.` and `..` from a path.
pub fn is_key(text: &str) -> bool {
    let is_plain = !text.chars().any(char::is_control) && visible(text) == text && text.trim() == text;
    (1..=limits::TIMER_KEY_BYTES_MAX).contains(&text.len()) && is_plain && text != "." && text != ".."
}

/// How far the time of a new timer may be in the past. The ledger remembers an ended timer as long.
pub fn past_ms() -> i64 {
    static PAST_MS: LazyLock<i64> = LazyLock::new(|| testing::variable("CHRONO_FLOW_TIMER_PAST_MS").unwrap_or(limits::TIMER_PAST_MS));
    *PAST_MS
}

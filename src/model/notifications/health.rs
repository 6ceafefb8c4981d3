//! What the last message or test has shown about a target. Pure.
//!
//! The ledger keeps it as a setting, because every controller can write one, and those of a release keep settings that they don't know.

use serde::{Deserialize, Serialize};

use crate::{TroubleCode, UnixMs};

/// The key for `heartbeat_url`. No target has this name.
pub const HEARTBEAT: &str = "";
/// How long later messages don't hide a dropped one. `cluster_to` and Prometheus report only troubles that last for minutes.
const DROPPED_SHOWN_MS: i64 = 600_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    Works,
    /// It has accepted nothing at its current address.
    Untested,
    /// A test or a heartbeat has failed. Failures of waiting messages are in `DeliveryState`.
    Fails,
    /// The job of a `job` target does not exist.
    LacksJob,
    /// A message was dropped.
    Dropped,
    /// A mail has not reached all recipients.
    Partial,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Health {
    pub condition: Condition,
    pub since: UnixMs,
    /// What is wrong. Only admins see it.
    pub why: Option<Box<str>>,
    /// The target has accepted a test, so the leader ends its pause.
    pub is_tested: bool,
}

impl Health {
    pub fn new(condition: Condition, since: UnixMs, why: Option<String>) -> Health {
        Health { condition, since, why: why.map(Into::into), is_tested: false }
    }

    /// Whether this is news that must be stored. A target without a record works.
    pub fn replaces(&self, old: Option<&Health>) -> bool {
        let Some(old) = old else { return self.condition != Condition::Works };
        match (old.condition, self.condition) {
            (_, Condition::Dropped) => true,
            (Condition::Dropped, Condition::Works | Condition::Partial) => self.since.since(old.since) >= DROPPED_SHOWN_MS,
            (before, now) => before != now || old.why != self.why,
        }
    }
}

/// Whether a trouble, given as its code and subject, says that this target accepts no messages.
pub fn is_failure_of(trouble: &str, target: &str) -> bool {
    trouble.split_once(' ') == Some((TroubleCode::TargetFailing.name(), target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_message_stays_visible_for_ten_minutes() {
        let at = |condition, seconds: i64| Health::new(condition, UnixMs(seconds * 1_000), None);
        let dropped = at(Condition::Dropped, 0);
        assert_eq!([599, 600].map(|seconds| at(Condition::Works, seconds).replaces(Some(&dropped))), [false, true]);
        assert!(!at(Condition::Works, 1).replaces(Some(&at(Condition::Works, 0))), "a target that works causes no writes");
    }
}

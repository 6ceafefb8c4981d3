//! Identifiers. Each kind has its own type, so they can't be mixed up.

use std::cmp::Ordering;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use uuid::Uuid;

use super::{UnixMs, limits};

/// A job's number: given by the ledger, positive, never used twice.
#[derive(Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct JobId(pub i64);

/// The revision of a job. 1 at its creation, and one more with each edit.
pub type Revision = u64;
/// The number of a controller in its cluster, from 1.
pub type NodeId = u64;
/// Counts the assignments of a run. An order with a lower epoch than the last one is outdated (PROTOCOL C2).
pub type Epoch = u64;

/// A worker's name (`--node-id`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct WorkerId(pub String);

impl WorkerId {
    pub fn is_name(text: &str) -> bool {
        (1..=limits::NAME_CHARS_MAX).contains(&text.chars().count()) && !text.chars().any(|c| c.is_control() || c == '/')
    }
}

/// One life of a worker: the ledger index of the `OpenSession` that began it (PROTOCOL C1).
#[derive(Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct SessionId(pub u64);

/// Drawn when a cluster is founded; every data directory, database and handshake names it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct ClusterId(#[schemars(with = "String")] pub Uuid);

/// One attempt at one launch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct RunId(#[schemars(with = "String")] pub Uuid);

/// The order of the bytes. As numbers, they are compared without branches.
impl Ord for RunId {
    #[inline]
    fn cmp(&self, other: &RunId) -> Ordering {
        u128::from_be_bytes(*self.0.as_bytes()).cmp(&u128::from_be_bytes(*other.0.as_bytes()))
    }
}

impl PartialOrd for RunId {
    #[inline]
    fn partial_cmp(&self, other: &RunId) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl RunId {
    /// The id of a scheduled launch. It has the form of UUID version 7 (RFC 9562, section 5.7): first the instant in milliseconds, then a
    /// hash of cluster, ledger, job, instant and attempt. All controllers with the same ledger calculate the same id, and another ledger
    /// gives another id (PROTOCOL C7).
    pub fn of_launch(cluster: ClusterId, ledger: u64, job: JobId, scheduled_at: UnixMs, attempt: u32) -> RunId {
        let mut name = [0u8; 28];
        name[..8].copy_from_slice(&ledger.to_be_bytes());
        name[8..16].copy_from_slice(&job.0.to_be_bytes());
        name[16..24].copy_from_slice(&scheduled_at.0.to_be_bytes());
        name[24..].copy_from_slice(&attempt.to_be_bytes());
        // The hash of UUID version 5. This crate uses the instructions that processors have for it.
        let hash = Sha1::new_with_prefix(cluster.0).chain_update(name).finalize();
        RunId::at(scheduled_at, u128::from_be_bytes(std::array::from_fn(|place| hash[place])))
    }

    /// The span of the command in the trace of its run. The trace has the id of the run (W3C Trace Context).
    pub fn command_span(self) -> u64 {
        self.0.as_u128() as u64
    }

    /// The instant in the id: the due time of its run or flow.
    #[doc(hidden)]
    pub fn instant(self) -> UnixMs {
        UnixMs((self.0.as_u128() >> 80) as i64)
    }

    /// An id in the form of UUID version 7. Its 74 free bits come from `bits`.
    pub fn at(instant: UnixMs, bits: u128) -> RunId {
        let ms = (instant.0.clamp(0, (1 << 48) - 1)) as u128;
        let free = bits & !(0xFFFF_FFFF_FFFF_F000_C000_0000_0000_0000_u128);
        RunId(Uuid::from_u128((ms << 80) | (0x7 << 76) | (0b10 << 62) | free))
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
impl fmt::Display for WorkerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(7));

    #[test]
    fn launch_ids_are_deterministic_and_sort_by_time() {
        let at = UnixMs::from_secs(1_790_000_000);
        let id = RunId::of_launch(CLUSTER, 5, JobId(1), at, 1);
        assert_eq!(id.to_string(), "01a0c450-6c00-7284-8c8e-07f8315b646c", "frozen: a change would launch again what was launched before");
        assert_eq!(id.0.get_version_num(), 7);
        let others = [
            RunId::of_launch(CLUSTER, 5, JobId(2), at, 1),
            RunId::of_launch(CLUSTER, 5, JobId(1), at, 2),
            RunId::of_launch(ClusterId(Uuid::from_u128(8)), 5, JobId(1), at, 1),
            RunId::of_launch(CLUSTER, 6, JobId(1), at, 1),
        ];
        assert!(others.iter().all(|other| *other != id && other.cmp(&id) == other.0.cmp(&id.0)));
        assert!(RunId::of_launch(CLUSTER, 5, JobId(9), at + 1, 1) > id);
    }
}

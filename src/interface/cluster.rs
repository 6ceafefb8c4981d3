//! The controllers, and the state of the cluster.

use async_trait::async_trait;

use chrono_flow_api::views::status::ClusterInfo;
use chrono_flow_engine::query::troubles::Queue;
use chrono_flow_model::{Backfill, JobId, LockInfo, NodeId, UnixMs};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait ClusterApi: Send + Sync + 'static {
    /// Waits until this node has applied everything that any controller answered before this call (PROTOCOL A4). Returns false if there is
    /// no known leader: the next read may then be outdated.
    async fn catch_up(&self) -> bool;
    /// The members of the cluster and its troubles.
    fn cluster(&self) -> ClusterInfo;
    /// The values for `/metrics`, for at most `jobs_max` jobs, and for the reserves of top folders if the engine has them.
    async fn measure(&self, jobs_max: usize) -> Measures;

    /// Adds a controller as a learner, and makes it a voter when it has caught up. Returns when it is a learner or voter. Does nothing if a
    /// member has this address already.
    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Result<(), EngineError>;
    /// Removes a controller. Returns when the members have agreed.
    async fn remove_member(&self, id: NodeId, requester: Requester) -> Result<(), EngineError>;
    /// Transfers the leadership to `to`, or to the most up-to-date voter. Returns when the new leader is elected.
    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Result<(), EngineError>;

    /// The time of the backup, while the cluster is on hold after a restore (PROTOCOL A6).
    fn hold(&self) -> Option<UnixMs>;
    /// Ends the hold. Returns the instant after which jobs fire.
    async fn resume(&self, requester: Requester) -> Result<UnixMs, EngineError>;
    /// Notes a backup in the audit, and waits until the database has everything that the ledger has now.
    async fn begin_backup(&self, requester: Requester) -> Result<BackupStart, EngineError>;
}

/// The parts of a backup that are not in the database.
pub struct BackupStart {
    /// The fires after this instant are unknown to the backup.
    pub at: UnixMs,
    /// The content of a file with the cluster secret.
    pub secret: Vec<u8>,
    /// The backfills that had not ended. The backup knows of all their runs before the cursor.
    pub backfills: Vec<Backfill>,
}

/// The values for `/metrics`.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Measures {
    pub is_leader: bool,
    pub jobs: u64,
    /// Runs that were decided and have not ended.
    pub open_runs: u64,
    /// Data that is not in the database yet.
    pub unrecorded_runs: Queue,
    pub unrecorded_change_bytes: Queue,
    pub jobs_bytes: Queue,
    /// Filled only on the leader. Jobs with problems come first.
    pub of_jobs: Vec<JobMeasures>,
    pub open_flows: u64,
    /// Filled only on the leader. Those with the longest queues come first.
    pub locks: Vec<LockInfo>,
    /// Filled only on the leader: the calendars with `valid_until` and the end of that day in UTC, and the open backfills.
    pub calendar_ends: Vec<(String, UnixMs)>,
    pub backfills: Vec<Backfill>,
}

#[derive(Clone, PartialEq, Debug)]
pub struct JobMeasures {
    pub id: JobId,
    pub name: String,
    /// A scheduled run should have started by now, and neither it nor a later one has.
    pub is_overdue: bool,
    /// Failed runs since the last success.
    pub failures: u32,
    pub last_success_at: Option<UnixMs>,
    pub next_run_at: Option<UnixMs>,
}

//! The controllers, and the state of the cluster.

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Serialize;

use crate::engine::query::troubles::Queue;
use crate::model::{Backfill, ClusterId, JobId, LockInfo, NodeId, Trouble, UnixMs};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait ClusterApi: Send + Sync + 'static {
    /// Waits until this node has applied everything that any controller answered before this call (PROTOCOL A4). Returns false if there is
    /// no known leader: the next read may then be outdated.
    async fn catch_up(&self) -> bool;
    /// The members of the cluster and its troubles.
    fn cluster(&self) -> ClusterInfo;
    /// The values for `/metrics`, for at most `jobs_max` jobs.
    async fn measure(&self, jobs_max: usize) -> Measures;

    /// Adds a controller as a learner, and makes it a voter when it has caught up. Returns when it is a learner or voter. Does nothing if a
    /// member has this address already.
    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Result<(), EngineError>;
    /// Removes a controller. Returns when the members have agreed.
    async fn remove_member(&self, id: NodeId, requester: Requester) -> Result<(), EngineError>;
    /// Transfers the leadership to `to`, or to the most up-to-date voter. Returns when the new leader is elected.
    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Result<(), EngineError>;

    /// The time of the backup, while the cluster is on hold after a restore (PROTOCOL A6).
    fn hold(&self) -> Option<UnixMs> {
        None
    }
    /// Ends the hold. Returns the instant after which jobs fire.
    async fn resume(&self, _: Requester) -> Result<UnixMs, EngineError> {
        Err(EngineError::Conflict("the cluster is not on hold".into()))
    }
    /// Notes a backup in the audit, and waits until the database has everything that the ledger has now.
    async fn begin_backup(&self, _: Requester) -> Result<BackupStart, EngineError> {
        Err(EngineError::Conflict("this server can't make backups".into()))
    }
}

/// The parts of a backup that are not in the database.
pub struct BackupStart {
    /// The fires after this instant are unknown to the backup.
    pub at: UnixMs,
    /// The content of a file with the cluster secret.
    pub secret: Vec<u8>,
}

#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct ClusterInfo {
    /// The id of the cluster.
    pub cluster_id: ClusterId,
    /// The `--node-id` of the leader. null: unknown.
    pub leader: Option<NodeId>,
    /// The number of the current term. Each election raises it.
    pub term: u64,
    /// The last log entry that a majority of the controllers has.
    pub commit: u64,
    /// The last log entry that this controller has applied.
    pub applied: u64,
    /// The feature level that all controllers support. It rises after the upgrade of the last controller.
    pub level: u32,
    /// The controllers.
    pub members: Vec<MemberInfo>,
    /// The problems of the cluster. Empty: all is well.
    pub troubles: Vec<Trouble>,
    /// Whether one process is the only controller and the only worker.
    pub standalone: bool,
    /// Why workers can't be invited. null: they can.
    pub no_invitations: Option<&'static str>,
    /// The database. null: unknown, or you have no role on everything.
    pub database: Option<DatabaseInfo>,
}

impl ClusterInfo {
    /// Whether this controller can do its work.
    pub fn is_ready(&self) -> bool {
        self.troubles.iter().all(|trouble| trouble.blocks.is_none())
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct MemberInfo {
    /// The `--node-id` of the controller.
    pub id: NodeId,
    /// The address at which other controllers reach it.
    pub address: String,
    /// `leader`, `follower` or `learner`.
    pub role: &'static str,
    /// Whether this controller reaches it.
    pub reachable: bool,
    /// The last log entry that it has applied.
    pub applied: Option<u64>,
    /// The feature level that it supports.
    pub level: Option<u32>,
    /// The version of its time zone data, such as `2026f`. null: unknown.
    pub time_zone_data: Option<String>,
    /// Its version of Chrono-Flow. null: unknown.
    pub version: Option<String>,
}

/// The database, as this controller sees it.
#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct DatabaseInfo {
    /// `PostgreSQL` or `SQLite`.
    pub kind: &'static str,
    /// The version of the database software. null: it has not answered yet.
    pub version: Option<String>,
    /// The hosts and the name of the database, or its file. Never contains a user or a password.
    pub place: String,
    /// Whether this controller can use it.
    pub reachable: bool,
    /// The number of ended runs that wait to be written.
    pub unrecorded_runs: u64,
    /// The size of the changes of jobs that wait to be written.
    pub unrecorded_changes_bytes: u64,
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

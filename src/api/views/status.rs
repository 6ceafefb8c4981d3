//! The state of the cluster, as `GET /cluster` and the pages show it.

use schemars::JsonSchema;
use serde::Serialize;

use chrono_flow_model::{ClusterId, NodeId, Trouble};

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
    /// The commit of that version. null: unknown.
    pub git_commit: Option<String>,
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

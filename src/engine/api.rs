//! The interface between the engine and the rest of a controller. Every controller implements all of it: a follower forwards requests that
//! only the leader can fulfil.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Serialize;

pub use crate::engine::query::plan::{Peak, Plan};

use crate::engine::query::troubles::Queue;
use crate::model::jobs::namer::Namers;
use crate::model::{
    AccessRule, Announcements, AuditRecord, ClusterId, DeliveryState, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, JobSpec,
    NodeId, OutputPart, PausedBy, Revision, Run, RunId, Target, Token, Trouble, UnixMs, WorkerId, WorkerInfo,
};
use crate::store::{JobFilter, RunCursor, RunFilter};

released_paths!(engine::api);

/// Why the engine refuses a request.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EngineError {
    #[error("there is no such job")]
    NoSuchJob,
    #[error("there is no such run")]
    NoSuchRun,
    #[error("there is no such worker")]
    NoSuchWorker,
    /// The caller may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// The caller's revision is not the current one.
    #[error("the job is at revision {current}")]
    Stale { current: Revision },
    #[error("job {by} already has the name `{name}`")]
    NameTaken { name: String, by: JobId },
    #[error("the target `{name}` is named by {by}")]
    TargetNamed { name: String, by: Namers },
    /// There is no leader, or the request was lost during a takeover. The caller may retry.
    #[error("temporarily unavailable: {0}")]
    NoLeader(String),
    /// A named limit is reached. The caller may retry later.
    #[error("too busy: {0}")]
    Busy(String),
    /// The database or a worker is needed for a correct answer, and is not available.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The request conflicts with the current state. A retry does not help.
    #[error("{0}")]
    Conflict(String),
}

/// A change of a job. `expected` is the revision that the client has seen, if it named one.
#[derive(Clone, PartialEq, Debug)]
pub enum JobChange {
    Create(JobSpec),
    Replace {
        id: JobId,
        expected: Option<Revision>,
        spec: JobSpec,
    },
    /// Replaces the job with this name, or creates it.
    PutByName {
        expected: Option<Revision>,
        spec: JobSpec,
    },
    Delete {
        id: JobId,
        expected: Option<Revision>,
    },
}

/// The sender of a request, for the audit and for idempotency.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Requester {
    pub author: String,
    /// The address of the client. Empty for requests that the program makes itself: the audit ignores them.
    pub address: String,
    /// Identifies the request if the client may repeat it: method, path and `Idempotency-Key`.
    pub key: Option<String>,
}

/// The result of a change.
#[derive(Clone, PartialEq, Debug)]
pub struct Changed {
    /// The job after the change. None if it was deleted.
    pub job: Option<Job>,
    /// Fires after this instant use the new revision, earlier ones the previous revision (PROTOCOL B3).
    pub effective_from: UnixMs,
    pub is_new: bool,
    /// Runs that a pause or a deletion takes back, but that may still start because their workers have not confirmed yet.
    pub pending: u32,
}

/// Jobs in the order of their ids.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct JobList {
    pub jobs: Vec<Job>,
    /// Jobs on all pages that match the filter.
    pub total: u64,
    pub has_more: bool,
}

/// The result of a request for a manual run.
#[derive(Clone, PartialEq, Debug)]
pub struct Triggered {
    pub run: Run,
    /// False if an earlier request with this `Idempotency-Key` created the run.
    pub is_new: bool,
}

/// A page of output that is not in the database yet.
#[derive(Clone, PartialEq, Debug)]
pub struct LiveOutput {
    pub parts: Vec<OutputPart>,
    /// The offset of the next page.
    pub next: u64,
    /// The run has ended, and there is no output after `next`.
    pub is_complete: bool,
}

/// The next run of a job.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, JsonSchema)]
pub struct Coming {
    /// When it is due.
    pub at: UnixMs,
    /// The job.
    pub job_id: JobId,
    /// The name of the job.
    pub job_name: String,
}

/// All settings of notifications, including their secrets.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notifications {
    /// Targets by name, with their delivery state.
    pub targets: Vec<(String, Target, DeliveryState)>,
    pub announcements: Announcements,
}

/// A change of the notification settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NotificationsChange {
    /// None deletes the target.
    Target {
        name: String,
        target: Option<Target>,
    },
    /// Deletes a target, unless a job, a folder or a rule names it.
    DeleteUnnamed {
        name: String,
    },
    Announcements(Announcements),
}

/// The newest records of the audit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AuditEnd {
    /// Ledger number, record number and hash of the newest record.
    pub newest: (u64, u64, String),
    /// Records that are not in the database yet.
    pub waiting: Vec<AuditRecord>,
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
}

impl ClusterInfo {
    /// Whether this controller can do its work.
    pub fn is_ready(&self) -> bool {
        self.troubles.iter().all(|trouble| trouble.blocks.is_none())
    }
}

/// The wait of existing jobs after a clock that was ahead (PROTOCOL H4).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockWait {
    pub until: UnixMs,
    pub jobs: u64,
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
    /// Filled only on the leader. Jobs with problems come first.
    pub of_jobs: Vec<JobMeasures>,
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
}

#[async_trait]
pub trait Engine: Send + Sync + 'static {
    /// The time, if the clock is good (PROTOCOL H).
    fn now(&self) -> Result<UnixMs, EngineError>;
    /// Like `now`, but waits briefly if the clock has not been compared yet.
    async fn checked_now(&self) -> Result<UnixMs, EngineError>;
    /// Waits until this node has applied everything that any controller answered before this call (PROTOCOL A4). Returns false if there is
    /// no known leader: the next read may then be outdated.
    async fn catch_up(&self) -> bool;

    /// Changes a job. Returns when the change is applied. After a pause or a deletion, also waits up to a second until no run is pending.
    async fn change(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError>;
    /// Whether the ledger remembers the result of this request. `change` then returns that result and ignores the content.
    fn is_repeated(&self, requester: &Requester) -> bool;
    fn job(&self, id: JobId) -> Option<Job>;
    fn job_named(&self, name: &str) -> Option<Job>;
    /// Whether a job with this id exists or has existed.
    fn job_existed(&self, id: JobId) -> bool;
    /// Matching jobs with ids greater than `after`.
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError>;
    /// See `Changed::pending`.
    fn pending(&self, job: JobId) -> u32;
    /// Revisions of a job that are not in the database yet, newest first.
    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord>;
    /// The next run of each job, in one folder or in all: the earliest `count`.
    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Result<Vec<Coming>, EngineError>;

    /// The plan for the next 24 hours. Reads every job.
    async fn plan(&self, now: UnixMs) -> Result<Plan, EngineError>;

    /// All folders that have jobs or settings, by path.
    async fn folders(&self) -> Result<Vec<FolderInfo>, EngineError>;
    /// Replaces the settings of a folder.
    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Result<(), EngineError>;
    /// The pause that applies to a job with this name.
    fn paused_by(&self, name: &str) -> Option<PausedBy>;

    /// Requests a run. Returns when the run is open, waiting or skipped, as the job's `overlap` says. If it waits, `error` says why.
    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Result<Triggered, EngineError>;
    /// Asks a run to end. Returns the run when the request is applied. A run that has ended does not change.
    async fn cancel(&self, run: RunId, requester: Requester) -> Result<Run, EngineError>;

    /// Returns a run that is open or not in the database yet.
    fn live_run(&self, id: RunId) -> Option<Run>;
    /// Matching runs that are open or not in the database yet, after the cursor `after`, newest first (see `RunCursor`), at most
    /// `limit`. If the database has a run with the same id, this one is newer.
    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run>;
    /// The latest open or unrecorded run of each job that was launched (not `skipped`) and is due by now.
    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run>;
    /// Output of a run that is open or not recorded yet, beginning at `from`. Waits up to `wait` for more output. None means that the
    /// database has the run.
    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError>;

    fn workers(&self) -> Vec<WorkerInfo>;
    /// Starts or ends draining a worker: it gets no new runs, and returns those that it has not started.
    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Result<(), EngineError>;
    /// Declares a worker as lost for good. Its open runs end as `lost`. Refused while the worker may be alive.
    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError>;

    /// Creates an invitation for a worker, and returns its text.
    async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Result<String, EngineError>;
    /// All invitations, with the workers that have joined by them. They don't contain the secrets.
    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)>;
    /// Revokes an invited worker. It can be invited again.
    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError>;

    /// A token or session, even if it has expired. Fails without a leader, because the token may have been revoked.
    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError>;
    /// All tokens and sessions, by id.
    fn tokens(&self) -> Vec<(String, Token)>;
    /// Stores a token. None revokes it.
    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Result<(), EngineError>;

    /// All targets and rules of notifications.
    fn notifications(&self) -> Notifications;
    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Result<(), EngineError>;
    /// Sends a test message to a target. The error says why the target did not accept it.
    async fn test_target(&self, name: &str, requester: Requester) -> Result<(), EngineError>;

    /// The rights of people and programs that an identity provider has identified. Fails without a leader, like `token`.
    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError>;
    /// Stores a rule. None deletes it.
    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Result<(), EngineError>;

    /// The newest audit records, which may not be in the database yet.
    fn audit(&self) -> AuditEnd;

    /// The members of the cluster and its troubles.
    fn cluster(&self) -> ClusterInfo;
    /// None if no job waits because of a clock.
    fn clock_wait(&self) -> Option<ClockWait> {
        None
    }
    /// The instant after which fires are decided again, if an admin has lifted such a wait.
    fn forgiven_after(&self) -> Option<UnixMs> {
        None
    }
    /// Lifts the wait that ends at `until`. Instants up to then may run a second time (PROTOCOL H5).
    async fn forgive_clock(&self, until: UnixMs, _: Requester) -> Result<(), EngineError> {
        Err(EngineError::Conflict(format!("no job waits until {until}")))
    }
    /// The values for `/metrics`, for at most `jobs_max` jobs.
    async fn measure(&self, jobs_max: usize) -> Measures;
    /// Adds a controller as a learner, and makes it a voter when it has caught up. Returns when it is a learner or voter. Does nothing if a
    /// member has this address already.
    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Result<(), EngineError>;
    /// Removes a controller. Returns when the members have agreed.
    async fn remove_member(&self, id: NodeId, requester: Requester) -> Result<(), EngineError>;
    /// Transfers the leadership to `to`, or to the most up-to-date voter. Returns when the new leader is elected.
    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Result<(), EngineError>;
}

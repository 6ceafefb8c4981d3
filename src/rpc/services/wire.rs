//! The services between workers and controllers. The leader sends orders to workers. Workers send heartbeats and reports to controllers.
//!
//! Clocks differ between machines. So a message with a `UnixMs` also has the current time of its sender. If something must work even if
//! somebody sets a clock, the message has a duration, which the receiver measures on CLOCK_BOOTTIME.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::secrets::{SecretFiles, SecretSource};
use chrono_flow_model::trouble::Finding;
use chrono_flow_model::version::GitCommit;
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{
    Accounts, ClusterId, Epoch, NodeId, Origin, Outcome, OutputPart, RunId, SessionId, SpecText, UnixMs, Usage, Values, WorkerId,
};

/// The version of these messages. The handshake refuses nodes with another version.
pub const PROTOCOL_VERSION: u32 = 2;
/// Maximum size of a frame. Larger than a full batch of stages or a page of output.
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum size of output in one answer.
pub const OUTPUT_PAGE_BYTES_MAX: u32 = 1024 * 1024;
/// Output up to this size is part of the report. Larger output is read by `read_output`.
pub const INLINE_OUTPUT_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of the job specifications in one stage call, and maximum number of runs.
pub const STAGE_BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;
pub const STAGE_BATCH_RUNS_MAX: usize = 1_000;
/// Maximum number of runs in one report.
pub const REPORT_BATCH_RUNS_MAX: usize = 1_000;

/// An order to a worker, with its sender and the intended session. A worker refuses orders for another cluster or session, and orders with
/// a lower ledger number or term than it knows (PROTOCOL C2).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order<T> {
    pub cluster: ClusterId,
    pub ledger: u64,
    pub term: u64,
    pub session: SessionId,
    pub body: T,
}

/// The reason why a node refuses a call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("this is cluster {ours}, not {theirs}")]
    OtherCluster { ours: ClusterId, theirs: ClusterId },
    #[error("term {given} is outdated; the newest known term is {seen}")]
    OldTerm { seen: u64, given: u64 },
    #[error("session {given} is not open here (ours: {ours:?})")]
    OtherSession { ours: Option<SessionId>, given: SessionId },
    /// `address` is the address of the leader, for callers that don't know it.
    #[error("this controller is not the leader ({})", known_leader(leader, address))]
    NotLeader { leader: Option<NodeId>, address: Option<String> },
    /// The caller may retry soon. Workers also return this for an order to a session that is just being opened: the leader has applied it,
    /// but its answer has not arrived at the worker.
    #[error("too busy: {what}")]
    Busy { what: String },
    #[error("unknown run {0}")]
    UnknownRun(RunId),
    #[error("{0}")]
    Failed(String),
    /// The request conflicts with the current state.
    #[error("{0}")]
    Conflict(String),
    /// For a request to open a session: there is a newer session in this data directory than the request names. The worker may have missed
    /// the answer. It can retry with this id.
    #[error("a newer session ({newest}) has been opened")]
    NewerSession { newest: SessionId },
    /// The cluster has another ledger, and one side does not know about it yet (PROTOCOL C7).
    #[error("this is ledger {ours} of the cluster, not {theirs}")]
    OtherLedger { ours: u64, theirs: u64 },
    /// For a request to open a session with `Keeping::kept`. The worker kills these runs, and retries (PROTOCOL E6).
    #[error("{} kept runs were given up while the worker was away", .0.len())]
    RunsClosed(Vec<RunId>),
}

fn known_leader(leader: &Option<NodeId>, address: &Option<String>) -> String {
    match (leader, address) {
        (None, _) => "there is no leader".into(),
        (Some(leader), None) => format!("controller {leader} is the leader"),
        (Some(leader), Some(address)) => format!("controller {leader} at {address} is the leader"),
    }
}

/// The service of a worker.
#[tarpc::service]
pub trait Worker {
    /// Accepts runs, to start them at their instants. Repeating a stage with the same epoch changes nothing.
    async fn stage(order: Order<Vec<Stage>>) -> Result<Vec<StageAck>, Refusal>;
    /// Takes back runs that have not started.
    async fn revoke(order: Order<Vec<RunRef>>) -> Result<Vec<RevokeAck>, Refusal>;
    /// Cancels runs. A run that has not started never will, and a running one is stopped.
    async fn cancel(order: Order<Vec<Cancel>>) -> Result<(), Refusal>;
    /// All runs of this session.
    async fn list(order: Order<()>) -> Result<Vec<HeldRun>, Refusal>;
    /// A page of a run's output, while it is running or until it is recorded. While it is running, waits up to `wait_ms` for more output.
    async fn read_output(request: ReadOutput) -> Result<OutputPage, Refusal>;
    /// The health of the worker, for monitoring.
    async fn health() -> WorkerHealth;
}

/// The health of a worker, as it sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WorkerHealth {
    /// None if no controller has accepted the worker yet, or if its lease has lapsed.
    pub session: Option<SessionId>,
    pub is_draining: bool,
    /// The reason why it takes no runs.
    pub trouble: Option<String>,
}

/// A run to start.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Stage {
    pub run: RunId,
    pub epoch: Epoch,
    pub origin: Origin,
    /// The start as wall-clock time. `in_ms` is the same as a duration from the time of sending (negative if overdue). The worker converts
    /// it once to BOOTTIME. It starts the run no earlier than receipt + `in_ms` − `max_skew_ms` (PROTOCOL C6).
    pub start_at: UnixMs,
    pub in_ms: i64,
    pub max_skew_ms: i64,
    /// The job in the revision that runs, with the values of its stored secrets. Never write it to a file (PROTOCOL L4).
    pub spec: SpecText,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RunRef {
    pub run: RunId,
    pub epoch: Epoch,
}

/// The answer for one staged run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StageAck {
    pub run: RunId,
    pub epoch: Epoch,
    pub result: StageResult,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum StageResult {
    /// The run is in the journal, and will start at its instant. A repeated stage gets the same answer, even if the run has ended by now.
    Accepted,
    /// This epoch or a later one was revoked here. The run has not started, and never will.
    Revoked,
    /// The worker is draining, its spool is full, or the journal has an error. The run has not started under this epoch, and never will.
    /// The worker remembers nothing, because orders arrive in sequence, so no copy of this one can follow.
    Declined(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RevokeAck {
    pub run: RunId,
    pub epoch: Epoch,
    /// True proves that the run has not started under this epoch, and never will in this session (PROTOCOL D1, E1). False means that it may
    /// have started.
    pub not_started: bool,
}

/// A run to cancel.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cancel {
    pub run: RunId,
    pub epoch: Epoch,
    pub reason: chrono_flow_model::Reason,
}

/// A run, as a session knows it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HeldRun {
    pub run: RunId,
    pub epoch: Epoch,
    pub phase: HeldPhase,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum HeldPhase {
    /// Accepted but not started.
    Waiting,
    Running {
        started_at: UnixMs,
    },
    /// Ended, but not acknowledged or not recorded.
    Ended,
    /// A tombstone.
    Revoked,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadOutput {
    pub cluster: ClusterId,
    pub run: RunId,
    /// The offset of the first byte (see `model::output`).
    pub from: u64,
    /// At most OUTPUT_PAGE_BYTES_MAX.
    pub bytes_max: u32,
    pub wait_ms: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OutputPage {
    pub parts: Vec<OutputPart>,
    /// The offset of the next page.
    pub next: u64,
    /// The run has ended, and there is no output after `next`.
    pub is_complete: bool,
}

/// The service of a controller.
#[tarpc::service]
pub trait Controller {
    /// Opens a session. Only the leader can do it. Returns when `OpenSession` is applied (PROTOCOL C1).
    async fn open_session(request: OpenSession) -> Result<SessionOpened, Refusal>;
    /// Shows that a session is alive. Every controller notes it, but only the leader returns a grant.
    async fn heartbeat(heartbeat: Heartbeat) -> Result<Grant, Refusal>;
    /// Reports events of runs. Only the leader accepts it (PROTOCOL E5). Returns when the ends are applied.
    async fn report(report: Report) -> Result<ReportAck, Refusal>;
    /// Closes a session for good. The worker is stopping: nothing is running, all ends are acknowledged, and nothing more starts. Only the
    /// leader accepts it. An unknown session counts as closed.
    async fn close_session(request: CloseSession) -> Result<(), Refusal>;
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct OpenSession {
    /// None for a worker that has never belonged to a cluster. It joins the one that answers.
    pub cluster: Option<ClusterId>,
    /// The newest ledger that the worker knows. 0 if there is none.
    pub ledger: u64,
    pub protocol_version: u32,
    pub worker: WorkerId,
    /// The UUID of the worker's data directory.
    pub data_dir: Uuid,
    /// The address at which the worker listens. Empty if it only dials out.
    pub address: String,
    pub labels: BTreeMap<String, String>,
    pub slots: u32,
    /// The worker's wall-clock time when it sent this.
    pub now: UnixMs,
    /// The last session of this data directory that the worker knows. It is closed. The leader refuses the request if there is a newer one.
    pub previous: Option<SessionId>,
    /// Runs that were accepted and surely not started, according to the journal (PROTOCOL D1, E2).
    pub not_started: Vec<RunRef>,
    /// Runs that are still running although the lease has lapsed. They move to the new session.
    pub adopted: Vec<RunRef>,
    /// Runs that have ended, or that may have started before a restart. Their ends follow by `report`. They are listed so that the leader
    /// waits for them.
    pub to_report: Vec<RunRef>,
    /// False after a reboot. Then the journal may lack its last records, and runs that it does not mention may have started (PROTOCOL E1).
    pub journal_is_whole: bool,
    /// Those runs in `adopted` and `to_report` that an earlier ledger has started, because this ledger does not know them (PROTOCOL C7).
    pub strangers: Vec<(RunRef, Origin)>,
    /// The request is the end of its frame, so older controllers ignore this field.
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub keeping: Option<Keeping>,
    /// Set only together with `keeping`.
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub accounts: Option<Accounts>,
}

/// The part of a request for a session that concerns `--keep-runs-s`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Keeping {
    /// Commands outlive the worker by this time (PROTOCOL D3).
    pub keep_ms: u64,
    /// Those runs in `adopted` that have outlived its last process (PROTOCOL E6).
    pub kept: Vec<RunRef>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct SessionOpened {
    pub cluster: ClusterId,
    pub session: SessionId,
    /// The first grant. It counts from when the request was sent.
    pub grant: Grant,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct CloseSession {
    pub cluster: ClusterId,
    pub ledger: u64,
    pub worker: WorkerId,
    pub session: SessionId,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Heartbeat {
    pub cluster: ClusterId,
    pub ledger: u64,
    pub worker: WorkerId,
    pub session: SessionId,
    /// The worker's wall-clock time when it sent this.
    pub now: UnixMs,
    pub slots: u32,
    pub running: u32,
    /// Runs that are accepted but not started.
    pub waiting: u32,
    pub is_draining: bool,
    /// The reason why the worker takes no runs, such as a full spool.
    pub trouble: Option<String>,
    /// A heartbeat is the end of its frame, so release 2 ignores this field, and ends its heartbeat before it.
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub version: Option<NodeVersion>,
    /// The highest level of jobs that the worker can run. Set only together with `version`.
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub level: Option<u32>,
    /// Set only together with `level`.
    #[serde(deserialize_with = "if_present")]
    pub git_commit: Option<GitCommit>,
    /// The problems of the worker's machine. Set only together with `level`.
    #[serde(deserialize_with = "if_present")]
    pub findings: Vec<Finding>,
    /// None if the worker can't list them. Set only together with `level`.
    #[serde(deserialize_with = "if_present")]
    pub secret_files: Option<SecretFiles>,
    /// The same as in `OpenSession`, which a leader of an earlier release may have answered. Set only together with `level`.
    #[serde(deserialize_with = "if_present")]
    pub accounts: Option<Accounts>,
}

/// Reads an optional field at the end of a frame.
pub(super) fn if_present<'de, T: Deserialize<'de> + Default, D: serde::Deserializer<'de>>(frame: D) -> Result<T, D::Error> {
    Ok(T::deserialize(frame).unwrap_or_default())
}

/// A lease. The worker counts it from when it sent the request (PROTOCOL C3, C5).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Grant {
    pub ledger: u64,
    pub term: u64,
    /// The controller's wall-clock time when it answered.
    pub now: UnixMs,
    /// How long the worker may start runs, from when the heartbeat was sent.
    pub permit_ms: u64,
    /// How long the session lives, from when the heartbeat was sent.
    pub lease_ms: u64,
    /// The database has all runs of this worker that were closed up to this index, with their output. The worker can delete them from its
    /// spool (PROTOCOL E4).
    pub recorded_up_to: u64,
    /// A grant is the end of its frame, so release 2 ignores this field, and ends its grant before it.
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub layout: Option<Layout>,
    /// While grants arrive, a follower may miss this many heartbeats in a row (PROTOCOL C3). Set only together with `layout`.
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub spared_beats: Option<u32>,
}

/// The cluster, as its leader describes it to workers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Layout {
    /// The addresses of all controllers.
    pub controllers: Vec<String>,
    pub level: u32,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Report {
    pub cluster: ClusterId,
    pub ledger: u64,
    pub worker: WorkerId,
    pub session: SessionId,
    pub runs: Vec<RunReport>,
    /// The usage of each of `runs`, in the same order. A report is the end of its frame, so release 2 ignores this field, and ends its
    /// report before it.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "if_present")]
    pub usage: Vec<Option<Usage>>,
    /// The values of those `runs` that have some (PROTOCOL I5). Set only together with `usage`.
    #[serde(deserialize_with = "if_present")]
    pub values: Vec<(RunId, Values)>,
    /// The secrets of those `runs` that have used some. Set only together with `usage`.
    #[serde(deserialize_with = "if_present")]
    pub secrets: Vec<(RunId, Vec<SecretSource>)>,
    /// The digests of the images of those `runs` that had a container. Set only together with `usage`.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "if_present")]
    pub images: Vec<(RunId, String)>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct RunReport {
    pub run: RunId,
    pub epoch: Epoch,
    pub event: RunEvent,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum RunEvent {
    /// The command is running. Reported once, not repeated.
    Started { at: UnixMs },
    /// The run has ended, and its processes are gone. Repeated until acknowledged.
    Ended {
        outcome: Outcome,
        /// All output, if it is small (INLINE_OUTPUT_BYTES_MAX). None if it is in the spool.
        output: Option<Vec<OutputPart>>,
    },
    /// The start hangs. The text says where, and since when. Reported once, like `Started`, which may follow. After `Started`, it
    /// means that the end hangs: the text names processes that can't be killed, or a container whose state is unknown.
    /// A later text replaces this one, and `Started` clears it.
    Hangs { why: String },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ReportAck {
    pub term: u64,
    /// For each `Ended` in the report, in the same order: the index at which the run was closed, 0 if it is already recorded, or None if
    /// the worker must report it again.
    pub closed_at: Vec<Option<u64>>,
}

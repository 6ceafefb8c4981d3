//! The log entries, snapshots and journal records of release 1. They are postcard, so the order of fields and variants is the format. Types
//! that have kept their format come from `model`.

#![allow(dead_code)] // Postcard needs every field, also those that the upgrade does not read.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::{CatchUp, ClusterId, Epoch, JobId, OnWorkerLost, Outcome, OutputPart, Overlap, Reason, Retry, Revision};
use chrono_flow_model::{RunId, RunState, SessionId, Trigger, UnixMs, WorkerId};

/// The first byte of a log entry, and of a snapshot. Later releases have higher ones.
pub const ENTRY_VERSION: u8 = 4;
pub const SNAPSHOT_VERSION: u8 = 3;

type Texts = BTreeMap<String, String>;

#[derive(Deserialize)]
pub struct Job {
    pub id: JobId,
    pub revision: Revision,
    pub change_seq: u64,
    created_at: UnixMs,
    updated_at: UnixMs,
    pub effective_from: UnixMs,
    pub name: String,
    schedule: String,
    time_zone: String,
    kind: u32,
    command: String,
    pub is_enabled: bool,
    description: Option<String>,
    labels: Texts,
    env: Texts,
    working_dir: Option<String>,
    timeout_s: Option<u32>,
    kill_grace_s: u32,
    pub retry: Retry,
    pub overlap: Overlap,
    catch_up: CatchUp,
    catch_up_window_s: u32,
    catch_up_max: u32,
    start_deadline_s: u32,
    worker_selector: Texts,
    pub on_worker_lost: OnWorkerLost,
    lost_after_s: u32,
    starts_at: Option<UnixMs>,
    ends_at: Option<UnixMs>,
    max_output_bytes: u32,
}

/// A row of history. As JSON, it is also a `model::Run`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Run {
    pub id: RunId,
    pub job_id: JobId,
    pub job_name: String,
    pub job_revision: Revision,
    pub trigger: Trigger,
    pub retry_of: Option<RunId>,
    pub scheduled_at: UnixMs,
    pub attempt: u32,
    pub state: RunState,
    pub reason: Option<Reason>,
    pub worker_id: Option<WorkerId>,
    pub started_at: Option<UnixMs>,
    pub finished_at: Option<UnixMs>,
    pub exit_code: Option<i32>,
    pub signal: Option<i32>,
    pub error: Option<String>,
    pub output_bytes: u64,
    pub output_truncated: bool,
    pub skipped_from: Option<UnixMs>,
    pub skipped_count: Option<u64>,
}

#[derive(Deserialize)]
pub enum Change {
    Found(ClusterId),
    PutJob(Arc<Job>),
    DropJob { id: JobId, revision: Revision, effective_from: UnixMs, change_seq: u64 },
    Decide(Decide),
    Resolve { at: UnixMs, fires: Vec<(JobId, UnixMs, RunId, WaitingFate)> },
    OpenSession(OpenSession),
    EndSession { at: UnixMs, session: SessionId, unstarted_after: UnixMs },
    Assign(Vec<(RunId, SessionId)>),
    Unstarted { at: UnixMs, runs: Vec<(RunId, Epoch, Then)> },
    Trigger { at: UnixMs, job: JobId, run: RunId, has_key: bool, session: Option<SessionId> },
    Cancel { at: UnixMs, run: RunId, reason: Reason },
    Close { at: UnixMs, runs: Vec<(RunId, Epoch, Outcome)> },
    Correct { at: UnixMs, run: Box<Run> },
    Recorded { up_to: u64 },
    ForgetSessions(Vec<SessionId>),
}

#[derive(Deserialize)]
pub struct Decide {
    pub at: UnixMs,
    pub from: UnixMs,
    pub to: UnixMs,
    pub feed: u64,
    pub fires: Vec<(JobId, Revision, UnixMs, Trigger, Fate)>,
    pub skips: Vec<Skip>,
    settled: Vec<(JobId, Revision, UnixMs)>,
    pub after: u64,
}

#[derive(Deserialize)]
pub enum Fate {
    Launch(Option<SessionId>),
    Defer,
}

#[derive(Deserialize)]
pub struct Skip {
    pub job: JobId,
    pub revision: Revision,
    pub from: UnixMs,
    pub to: UnixMs,
    pub count: u64,
    pub reason: Reason,
}

#[derive(Clone, Copy, Deserialize)]
pub enum WaitingFate {
    Launch(Option<SessionId>),
    CatchUp(Option<SessionId>),
    Skip(Reason),
    Queue,
    Replace,
}

#[derive(Deserialize)]
pub struct OpenSession {
    pub at: UnixMs,
    pub worker: WorkerId,
    pub data_dir: Uuid,
    address: String,
    labels: Texts,
    slots: u32,
    pub not_started: Vec<(RunId, Epoch)>,
    pub held: Vec<(RunId, Epoch)>,
    pub unstarted_after: UnixMs,
    pub previous: Option<SessionId>,
}

/// The fate of a run that its worker has not started.
#[derive(Clone, Copy, Deserialize)]
pub enum Then {
    Requeue,
    Relaunch { revision: Revision, session: Option<SessionId> },
    Skip { reason: Reason, heir: Option<Revision> },
}

/// A snapshot. Each `u32` that stands for a job is a position in `revisions`.
#[derive(Deserialize)]
pub struct Image {
    cluster: Option<ClusterId>,
    applied: u64,
    pub feed: u64,
    pub watermark: UnixMs,
    pub revisions: Vec<Arc<Job>>,
    pub current: Vec<u32>,
    owed: Vec<(u32, UnixMs, UnixMs, bool)>,
    pub decided: Vec<(JobId, UnixMs)>,
    /// The job, the last fire and the first one.
    pub skipped: Vec<(JobId, UnixMs, UnixMs)>,
    pub open: Vec<OpenImage>,
    pub waiting: Vec<(RunId, u32, Trigger, UnixMs, u32)>,
    pub unrecorded: Vec<(u64, u32, Run)>,
    pub sessions: Vec<SessionImage>,
    pub keys: Vec<(RunId, UnixMs)>,
    pub last_decision: u64,
}

#[derive(Deserialize)]
pub struct OpenImage {
    pub id: RunId,
    pub job: u32,
    pub trigger: Trigger,
    pub retry_of: Option<RunId>,
    pub scheduled_at: UnixMs,
    pub start_at: UnixMs,
    pub attempt: u32,
    pub losses: u32,
    pub assigned: Option<(SessionId, Epoch)>,
    pub epoch: Epoch,
    pub cancel: Option<Reason>,
    pub heir: Option<Option<u32>>,
}

#[derive(Deserialize)]
pub struct SessionImage {
    pub id: SessionId,
    pub worker: WorkerId,
    pub data_dir: Uuid,
    address: String,
    labels: Texts,
    slots: u32,
    opened_at: UnixMs,
    pub ended_at: Option<UnixMs>,
}

/// A record of a worker's journal.
#[derive(Deserialize)]
pub enum Record {
    Session { cluster: ClusterId, session: SessionId },
    Accepted { run: RunId, epoch: Epoch, job: JobId, job_name: String },
    Starting { run: RunId },
    Started { run: RunId, pid: u32, start_time_ticks: u64, at: UnixMs },
    NotStarted { run: RunId },
    Ended(Ended),
    Revoked { run: RunId, epoch: Epoch },
    Acknowledged { run: RunId, closed_at: u64 },
    RecordedUpTo { index: u64 },
    NotWhole,
}

#[derive(Deserialize)]
pub struct Ended {
    pub run: RunId,
    epoch: Epoch,
    job: JobId,
    pub job_name: String,
    pub outcome: Outcome,
    /// None if the output is in the spool.
    pub output: Option<Vec<OutputPart>>,
    spooled_bytes: u64,
}

/// Reads a value that fills `bytes` completely.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    postcard::from_bytes_exact(bytes).ok()
}

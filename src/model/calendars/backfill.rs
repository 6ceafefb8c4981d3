//! A backfill: runs of a job for past instants.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{JobId, RunId, UnixMs, limits};

/// The instants that a backfill runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Only {
    /// Those for which no run has started, including the skipped ones.
    #[default]
    Missing,
    /// Those whose last run, or its flow, did not succeed.
    Failed,
    /// All of them.
    All,
}

/// A request for a backfill.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"from": "2026-01-05T00:00:00Z", "until": "2026-01-12T00:00:00Z", "dry_run": true}))]
pub struct BackfillRequest {
    /// The first instant.
    pub from: UnixMs,
    /// The end, which is not included. A time in the future means now.
    pub until: UnixMs,
    /// The instants to run.
    #[serde(default)]
    pub only: Only,
    /// The maximum number of instants that run at once. It is 1 unless the job has `"overlap": "allow"`.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = limits::BACKFILL_PARALLEL_MAX))]
    pub parallel_max: u32,
    /// Only show what would run.
    #[serde(default)]
    pub dry_run: bool,
}

fn one() -> u32 {
    1
}

/// The runs that a backfill would start.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct BackfillPreview {
    /// The first instant.
    pub from: UnixMs,
    /// The end, which is not included.
    pub until: UnixMs,
    /// The number of instants in this time, by today's schedule and calendar.
    pub due: u64,
    /// The number of them that would run.
    pub total: u64,
    /// The first 1,000 of those.
    pub instants: Vec<UnixMs>,
    /// The last one.
    pub last: Option<UnixMs>,
    /// Effects that you may not expect.
    pub warnings: Vec<String>,
}

/// The state of a backfill.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackfillState {
    /// It starts runs.
    #[default]
    Running,
    /// It starts no runs until somebody resumes it.
    Paused,
    /// Somebody cancelled it, or deleted its job.
    Cancelled,
    /// All its runs have succeeded.
    Succeeded,
    /// All its runs have ended, and some did not succeed.
    Failed,
}

impl BackfillState {
    pub fn name(self) -> &'static str {
        ["running", "paused", "cancelled", "succeeded", "failed"][self as usize]
    }
}

/// A request about a backfill that has not ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum BackfillAction {
    Pause,
    Resume,
    Cancel,
}

/// A backfill with its progress. The order of the fields is a format.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "A backfill with its progress.")]
pub struct Backfill {
    /// The id of the backfill.
    pub id: RunId,
    /// The job.
    pub job_id: JobId,
    /// The name of the job.
    pub job_name: String,
    /// The first instant.
    pub from: UnixMs,
    /// The end, which is not included.
    pub until: UnixMs,
    /// The instants to run.
    pub only: Only,
    /// The maximum number of instants that run at once.
    pub parallel_max: u32,
    /// The state of the backfill.
    pub state: BackfillState,
    /// The reason why it starts no run now, as a text for people.
    pub cause: Option<String>,
    /// All instants before this one have had their turn.
    pub cursor: UnixMs,
    /// The number of instants to run. It can change if other runs fill the history meanwhile.
    pub total: u64,
    /// The number of instants whose run waits or is running.
    pub open: u64,
    /// The number of instants that have succeeded, with their retries and later steps.
    pub succeeded: u64,
    /// The number of instants that have ended without success.
    pub failed: u64,
    /// The user who started it.
    pub author: String,
    /// When it began.
    pub created_at: UnixMs,
    /// When its last run ended. null: it has not ended.
    pub ended_at: Option<UnixMs>,
}

impl Backfill {
    /// Follows the name of the person in `cause`. The released format has no other sign of the kind of a pause.
    #[doc(hidden)]
    pub const PAUSED_BY_HAND: &str = " paused it";
    #[doc(hidden)]
    pub const PAUSED_WITH_JOB: &str = "its job or folder was paused";

    /// The cause of a pause that nobody is asking for.
    #[doc(hidden)]
    pub fn unasked_pause(&self, is_job_paused: bool) -> Option<&str> {
        let cause = self.cause.as_deref().filter(|_| self.state == BackfillState::Paused)?;
        let is_asked = cause.ends_with(Backfill::PAUSED_BY_HAND) || is_job_paused && cause == Backfill::PAUSED_WITH_JOB;
        (!is_asked).then_some(cause)
    }
}

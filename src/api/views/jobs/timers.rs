//! Timers, and the deliveries of hooks that wait with them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use chrono_flow_model::limits::{TIMER_EDITS_MAX, TIMER_KEY_BYTES_MAX};
use chrono_flow_model::{JobId, RunId, Trigger, UnixMs, Values};

use crate::views::open::Open;
use crate::views::problem::ProblemView;

/// A later run of a job.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(example = json!({"at": "2099-01-31T08:00:00Z"}))]
pub struct SetTimer {
    /// When the run is due. A time up to 10 minutes ago starts it at once.
    pub at: UnixMs,
    /// Values for the parameters of the job and its later steps.
    #[serde(default)]
    #[schemars(schema_with = "chrono_flow_model::jobs::spec::env")]
    pub parameters: Values,
}

/// A timer in a batch.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyedTimer {
    /// Your name for the timer.
    #[schemars(length(min = 1, max = TIMER_KEY_BYTES_MAX))]
    pub key: String,
    /// When the run is due. A time up to 10 minutes ago starts it at once.
    pub at: UnixMs,
    /// Values for the parameters of the job and its later steps.
    #[serde(default)]
    #[schemars(schema_with = "chrono_flow_model::jobs::spec::env")]
    pub parameters: Values,
}

/// Up to 1,000 changes of timers. Each key may occur once.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"set": [{"key": "order-7", "at": "2099-01-31T08:00:00Z"}], "delete": ["order-3"]}))]
pub struct TimerBatch {
    /// The timers to create or replace.
    #[serde(default)]
    #[schemars(length(max = TIMER_EDITS_MAX))]
    pub set: Vec<KeyedTimer>,
    /// The keys of the timers to delete.
    #[serde(default)]
    #[schemars(length(max = TIMER_EDITS_MAX))]
    pub delete: Vec<String>,
}

/// The results of a batch, in the order of the request.
#[derive(Serialize, JsonSchema)]
pub struct TimerResults {
    /// The number of results with an error.
    pub failed: usize,
    /// One result for each timer in `set`.
    pub set: Vec<TimerResult>,
    /// One result for each key in `delete`.
    pub delete: Vec<TimerResult>,
}

/// The result of one change.
#[derive(Serialize, JsonSchema)]
pub struct TimerResult {
    /// The status that a single request would get.
    pub status: u16,
    /// Only if the change was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Box<ProblemView>>,
}

/// A timer, or the delivery of a hook.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TimerView {
    /// The job that it starts.
    pub job_id: JobId,
    /// The key of the timer. For a delivery: the name of its hook, and its id.
    pub key: String,
    /// When its run is due.
    pub at: UnixMs,
    /// The values for its run.
    pub parameters: Values,
    /// `timer` or `hook`.
    #[schemars(with = "Trigger")]
    pub trigger: Open<Trigger>,
    /// The name of the token or identity that has set it. Empty for a delivery.
    pub set_by: String,
    #[schemars(with = "TimerState")]
    pub state: Open<TimerState>,
    /// The id that its run has, or will get. null: it has ended.
    pub run_id: Option<RunId>,
}

/// The state of a timer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TimerState {
    /// Its time has not come.
    Waiting,
    /// Its time has come, but its run has not started.
    Due,
    /// Its run has started. Retries or later steps may follow.
    Started,
    /// It is over, and this request has started nothing more.
    Ended,
}

/// The timers and deliveries of one job that have not ended.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TimerQueueView {
    /// The job.
    pub job_id: JobId,
    /// The name of the job.
    pub job_name: String,
    /// The number of timers.
    pub timers: u64,
    /// The number of deliveries of hooks.
    pub deliveries: u64,
    /// The number of both that are due, and that no worker has got.
    pub due: u64,
    /// The earliest time among those that no worker has got.
    pub next_at: Option<UnixMs>,
    /// The reason why due ones wait. null: none is due.
    pub waits_for: Option<TimerDelay>,
}

/// The reason why due timers wait.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TimerDelay {
    #[schemars(with = "TimerDelayKind")]
    pub kind: Open<TimerDelayKind>,
    /// The words after "waits for".
    pub text: String,
    /// For the kind `run`: that run.
    pub run_id: Option<RunId>,
}

/// The kind of a delay.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TimerDelayKind {
    /// The cluster is on hold after a restore.
    Hold,
    /// The job or its folder is paused.
    Pause,
    /// The job runs one at a time.
    Overlap,
    /// Too many runs wait for the database.
    Database,
    /// The first run waits for a worker, a lock, `needs` or `runs_max`.
    Run,
    /// Earlier runs keep the workers busy.
    Busy,
}

impl TimerQueueView {
    /// Such as `3 timers and 1 delivery`.
    pub fn size_in_words(&self) -> String {
        let all = [(self.timers, "timer", "timers"), (self.deliveries, "delivery", "deliveries")];
        let counted = all.into_iter().filter(|(count, ..)| *count > 0);
        Vec::from_iter(counted.map(|(count, one, many)| format!("{count} {}", if count == 1 { one } else { many }))).join(" and ")
    }

    /// The one wording for the client, the pages and "Why?".
    pub fn in_words(&self) -> String {
        let size = self.size_in_words();
        match (&self.waits_for, self.next_at) {
            (Some(delay), Some(at)) if self.due == 1 => format!("The job has {size}. One was due at {at}, and waits for {}.", delay.text),
            (Some(delay), Some(at)) => {
                format!("The job has {size}. {} are due, the first since {at}. They wait for {}.", self.due, delay.text)
            }
            (None, Some(at)) => format!("The job has {size}. The next one is due at {at}."),
            (_, None) => format!("The job has {size}, and none is left to start."),
        }
    }
}

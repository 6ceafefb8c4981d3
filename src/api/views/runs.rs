//! Runs, searches in their output, and the explanation of "Why?".

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use chrono_flow_model::occurrences::repair::RepeatGuards;
use chrono_flow_model::{JobId, Occurrence, Run, RunId, UnixMs};

use super::calendars::BackfillOffer;

/// Marks the empty history of a job whose runs may have been deleted, and has the time of the newest deleted run.
pub const DELETED_UP_TO_HEADER: &str = "x-chrono-flow-deleted-up-to";
/// Marks a page of runs that stopped early, and has the instant at which it stopped.
pub const SEARCHED_TO_HEADER: &str = "x-chrono-flow-searched-to";
pub const MARK_REASON_CHARS_MAX: usize = 500;

/// The parameters of a manual run.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct RunNow {
    /// Values for the parameters of the job. The command finds them in its environment.
    #[serde(default)]
    #[schemars(schema_with = "chrono_flow_model::jobs::spec::env")]
    pub parameters: BTreeMap<String, String>,
}

/// Options of a manual run.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"parameters": {"DAY": "2026-01-31"}}))]
pub struct StartRun {
    #[serde(flatten)]
    pub run: RunNow,
    /// Also run the later steps: the jobs that follow this one by `after`.
    #[serde(default)]
    pub flow: bool,
}

/// Options for cancelling a run.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"flow": false}))]
pub struct CancelRun {
    /// Cancel the whole flow of the run. No further step starts.
    #[serde(default)]
    pub flow: bool,
}

/// Options for resuming a flow.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"from": null}))]
pub struct ResumeFlow {
    /// The name of a step. It runs again with all steps after it, even if they have succeeded.
    #[serde(default)]
    #[schemars(length(min = 1, max = chrono_flow_model::limits::NAME_CHARS_MAX))]
    pub from: Option<String>,
}

/// Options for repeating an occurrence. Without any, all its steps run again.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"from": null}))]
pub struct RepeatRun {
    /// The name of a step. It runs again with all steps after it.
    #[serde(default)]
    #[schemars(length(min = 1, max = chrono_flow_model::limits::NAME_CHARS_MAX))]
    pub from: Option<String>,
    /// The name of a step. It runs again alone.
    #[serde(default)]
    #[schemars(length(min = 1, max = chrono_flow_model::limits::NAME_CHARS_MAX))]
    pub only: Option<String>,
    /// Runs only the steps and parts that are not done. Final steps get a new turn.
    #[serde(default)]
    pub rest: bool,
    /// `{}` refuses a repeat that would probably do work twice, as `run repeat` does. null: no guard refuses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guards: Option<RepeatGuards>,
}

/// Work that somebody did by hand.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"reason": "loaded by hand", "values": {"ROWS": "120"}}))]
pub struct MarkDone {
    /// One line about the work that was done by hand.
    #[schemars(length(min = 1, max = MARK_REASON_CHARS_MAX))]
    pub reason: String,
    /// The values that the command would have written for later steps.
    #[serde(default)]
    #[schemars(schema_with = "chrono_flow_model::jobs::spec::env")]
    pub values: BTreeMap<String, String>,
    /// Marks all steps of the flow that are not done, and not only that of the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_steps: bool,
}

/// The result of a search in the output of runs.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct OutputSearch<L = MatchingLine> {
    /// The matching lines: the newest run first, and the lines of a run in their order.
    pub matches: Vec<L>,
    /// The number of searched runs.
    pub runs: u64,
    /// The searched bytes of output.
    pub bytes: u64,
    /// The number of these runs that have lost a part of their output, because it was longer than `max_output_bytes`.
    pub cut_runs: u64,
    /// The number of these runs with output that can't be read now.
    pub unreadable_runs: u64,
    /// The first 20 runs of each of these two kinds.
    pub gaps: Vec<OutputGap>,
    /// When the run was due at which the search stopped. null: the search is complete.
    pub searched_to: Option<UnixMs>,
    /// To go on, repeat the request with this `cursor`. null: the search is complete.
    pub cursor: Option<String>,
}

/// A line of output that contains the text.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct MatchingLine {
    /// The run.
    pub run_id: RunId,
    /// The job.
    pub job_id: JobId,
    /// The name of the job at that time.
    pub job_name: String,
    /// When the run was due.
    pub scheduled_at: UnixMs,
    /// The number of the line, as on the page of the run.
    pub line: u64,
    /// `stdout` or `stderr`.
    pub stream: String,
    /// The line without terminal codes. Of a long line, only the part around the first match, with `…` for the rest.
    pub text: String,
}

/// A run whose output was not searched completely.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct OutputGap {
    /// The run.
    pub run_id: RunId,
    /// The name of the job at that time.
    pub job_name: String,
    /// Why the output can't be read now. null: a part of it was dropped.
    pub error: Option<String>,
}

/// Explains why a job ran, or did not run, at a given time.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Explanation<R = Run> {
    /// The time that is explained: the one in the request, or that of the run in this minute.
    pub at: UnixMs,
    /// The answer, in one sentence.
    pub answer: String,
    /// The facts behind the answer.
    pub evidence: Vec<String>,
    /// The steps that can help.
    pub advice: Vec<String>,
    /// The run that was due at that time.
    pub run: Option<R>,
    /// The previous run that was still running.
    pub blocked_by: Option<R>,
    /// The time for a backfill that would run the skipped or missed runs. null: a backfill would run nothing.
    pub backfill: Option<BackfillOffer>,
    /// The work for that time, with all its steps and repairs. null: the history has none.
    #[serde(default, deserialize_with = "if_known")]
    pub occurrence: Option<Occurrence>,
}

/// A cause that only a newer server knows must not make the whole explanation unreadable.
fn if_known<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Occurrence>, D::Error> {
    Ok(serde_json::from_value(serde_json::Value::deserialize(deserializer)?).ok())
}

/// Flows that have failed although their root has succeeded. The balance of fires does not show them.
#[derive(Clone, Copy, Debug)]
pub struct FailedFlows {
    pub count: i64,
    /// The end of the newest, and the run of its root.
    pub newest: (UnixMs, RunId),
}

//! The deadline of a job, as users read it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{JobId, RunId, TimeOfDay, UnixMs};

/// The deadline that matters now for a job with `notify.finish_by`: one that is overdue, one of the last 12 hours, or else the next.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Deadline {
    /// The job.
    pub job_id: JobId,
    /// The name of the job.
    pub job_name: String,
    /// The time in the rule of the job, or in one that it inherits.
    pub finish_by: TimeOfDay,
    /// The zone of `finish_by` and `usual_end`: that of the job, or of its root.
    pub time_zone: String,
    /// It covers the work that was due from this instant on, and before `at`.
    pub since: UnixMs,
    /// The instant of the deadline.
    pub at: UnixMs,
    /// The state.
    pub state: DeadlineState,
    /// The state and its cause, as sentences for people.
    pub text: String,
    /// The due time of the work that decides the state. null: there is none yet.
    pub due_at: Option<UnixMs>,
    /// The run of that work. null: it has none.
    pub run_id: Option<RunId>,
    /// When that work was done. null: it is not done.
    pub done_at: Option<UnixMs>,
    /// The median time at which the work was done on its last 7 days. null: it was never done.
    pub usual_end: Option<TimeOfDay>,
}

/// The state of a deadline.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeadlineState {
    /// It is not judged yet, and work is left or still to come.
    Pending,
    /// The work was done in time.
    Met,
    /// It has passed, and the work is not done.
    Overdue,
    /// It was missed. The work, or later work, has been done since.
    Late,
    /// No work is due for it, or all of it is excused.
    NotDue,
}

//! The lane of timers: its batches, and the rules that all databases share (PROTOCOL F9). Pure.

use chrono_flow_model::{JobId, Timer, Trigger, UnixMs};

/// One transaction deletes at most this many rows that it has to search for.
pub(crate) const SWEPT_MAX: i64 = 100_000;

/// The rows for one transaction. Deletions come after `put`.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TimerBatch {
    pub kind: TimerBatchKind,
    pub put: Vec<Timer>,
    /// The numbers of timers that have ended, or were replaced or deleted.
    pub gone: Vec<u64>,
    pub deleted_jobs: Vec<JobId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TimerBatchKind {
    /// All changes of its step.
    #[default]
    Changes,
    /// Some of the timers that the ledger had at the end of its step. The lane stays where it is.
    Anew,
    /// Follows the last of those, and deletes all older rows.
    EndOfAnew,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimersWritten {
    Done,
    /// More rows must be deleted, so the same batch must follow.
    Partly,
    /// Nothing was written, because the database lacks earlier changes. It needs all timers anew.
    Lost,
}

/// A timer by its number. None if its row can't be read.
pub type StoredTimer = (u64, Option<Timer>);

impl TimerBatch {
    /// The result for a step from `from` to `to`, if a lane at `up_to` must not take it. A late batch could bring back deleted timers.
    pub(crate) fn refusal(&self, up_to: i64, from: i64, to: i64) -> Option<TimersWritten> {
        if self.kind == TimerBatchKind::Changes && up_to < from {
            return Some(TimersWritten::Lost);
        }
        (up_to >= to).then_some(TimersWritten::Done)
    }

    /// The jobs whose rows must go, and the position before which all rows must go. None if no search is needed.
    pub(crate) fn sweep(&self, position: (i64, i64)) -> Option<(Vec<i64>, (i64, i64))> {
        let jobs = Vec::from_iter(self.deleted_jobs.iter().map(|job| job.0));
        if self.kind == TimerBatchKind::EndOfAnew { Some((jobs, position)) } else { (!jobs.is_empty()).then_some((jobs, (0, 0))) }
    }
}

pub(crate) fn encode_parameters(timer: &Timer) -> Option<String> {
    (!timer.parameters.is_empty()).then(|| serde_json::json!(timer.parameters).to_string())
}

/// Takes the columns of `timers_import.sql`.
pub(crate) fn decode(
    (number, job, at, trigger, key, owner, parameters): (i64, i64, i64, String, String, String, Option<String>),
) -> StoredTimer {
    let number = number.unsigned_abs();
    let trigger = Trigger::from_name(&trigger).filter(|trigger| trigger.is_timer());
    let parameters = serde_json::from_str(parameters.as_deref().unwrap_or("{}")).ok();
    let timer = |(trigger, parameters)| Timer { job: JobId(job), at: UnixMs(at), number, trigger, key, owner, parameters };
    (number, trigger.zip(parameters).map(timer))
}

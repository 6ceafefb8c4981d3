//! The content of a message about an occurrence.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::{JobId, Membership, Run, RunId, Times, UnixMs, Values, Verdict};

use super::deadline::Judged;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub run: Arc<Run>,
    pub detail: Detail,
    /// It ran without the other steps of its flow.
    pub is_partial: bool,
}

/// The facts about a run in a message that the frozen format of messages lacks.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Detail {
    pub verdict: Verdict,
    pub parameters: Values,
    pub key: Option<String>,
    pub flow: Option<Membership>,
    pub backfill: Option<RunId>,
    /// The same, or the backfill whose work a repair does again.
    pub found_by: Option<RunId>,
    pub moved_from: Option<UnixMs>,
    pub remark: Option<Remark>,
    /// In a reminder: the start of the alarm.
    pub alarm_since: Option<UnixMs>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Remark {
    /// In a recovery: the times that are still not done.
    Left(Vec<Times>),
    /// The alarm is from below level 7, or from a lost ledger, so its run is not known.
    Inherited,
    /// A later occurrence is done.
    Overtaken,
    /// A backfill has left this many times undone. It names the first ones.
    Backfill { count: u64, times: Vec<UnixMs> },
    /// The step gets no more runs, because a job of another folder was paused or deleted.
    CutOff,
    /// The message is about this deadline of `finish_by`.
    Deadline(Box<Judged>),
    /// The message is about all timers and deliveries of this root that have left the job's work undone. Its run is an example.
    Timers(JobId, TimerCount),
    /// All of them are done now.
    TimersDone,
    /// Somebody has given up this many.
    TimersDismissed(u64),
    /// A manual run with other parameters has failed while a due time was open or undone. Level 8, like the next one.
    BesideDueTime,
    /// A rare fire has given way to a manual run, a timer or a delivery.
    Displaced,
}

/// Timers and deliveries that are not done. Webhooks get it as JSON.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct TimerCount {
    pub count: u64,
    /// Those that have ended since the last message.
    pub new: u64,
    /// The keys of the newest ones.
    pub keys: Vec<String>,
}

impl Remark {
    /// Whether the message opens no alarm, so that no recovery follows.
    pub fn is_notice(&self) -> bool {
        matches!(self, Remark::Overtaken | Remark::Backfill { .. } | Remark::BesideDueTime | Remark::Displaced)
    }
}

impl Detail {
    pub(crate) fn of(verdict: Verdict) -> Detail {
        Detail {
            verdict,
            parameters: Values::new(),
            key: None,
            flow: None,
            backfill: None,
            found_by: None,
            moved_from: None,
            remark: None,
            alarm_since: None,
        }
    }

    /// The run of a message with all its fields.
    pub fn complete(&self, run: Run) -> Run {
        let Detail { parameters, key, flow, backfill, moved_from, .. } = self.clone();
        Run { parameters, key, flow: flow.map(Box::new), backfill_id: backfill, moved_from, ..run }
    }
}

impl Report {
    /// A report that has nothing but the run.
    pub fn of(run: Run) -> Report {
        Report { detail: Detail::of(Verdict::of_run(&run)), run: Arc::new(run), is_partial: false }
    }

    pub fn with(mut self, remark: Remark) -> Report {
        self.detail.remark = Some(remark);
        self
    }
}

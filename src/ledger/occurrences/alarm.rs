//! The content of a message about an occurrence, and the targets that have heard it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::{Event, JobId, Membership, Run, RunId, Times, UnixMs, Values, Verdict};

use super::deadline::Judged;

/// The problems of a job that were reported, and are not over.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Alarm {
    pub heard: BTreeSet<(Event, Box<str>)>,
    pub since: UnixMs,
    /// The time of the last message.
    pub told_at: UnixMs,
    /// The due time of the last problem.
    pub due: UnixMs,
    /// The newest work that is not done.
    pub undone: Option<(Event, Report)>,
    /// The newest work that was late, too long or overdue.
    pub slow: Option<(Event, Report)>,
    /// The newest deadline of `finish_by` that was missed, until work makes up for it.
    pub deadline: Option<(Event, Report)>,
}

/// Whether an event is about time, and not about a result.
pub(crate) fn is_slow(event: Event) -> bool {
    matches!(event, Event::Late | Event::LongRunning | Event::Overdue)
}

impl Alarm {
    pub fn new(at: UnixMs) -> Alarm {
        Alarm { heard: BTreeSet::new(), since: at, told_at: at, due: at, undone: None, slow: None, deadline: None }
    }

    pub fn add(&mut self, event: Event, report: &Report) {
        if matches!(report.detail.remark, Some(Remark::Deadline(_))) {
            self.deadline = Some((event, report.clone()));
            return;
        }
        self.due = report.run.scheduled_at;
        let newest = if is_slow(event) { &mut self.slow } else { &mut self.undone };
        // A partial run can be repaired while the alarm stays.
        let rank = |report: &Report| (!report.is_partial, report.run.scheduled_at);
        if newest.as_ref().is_none_or(|(_, known)| rank(known) <= rank(report)) {
            *newest = Some((event, report.clone()));
        }
    }

    /// Ends the other problems.
    pub fn retain(&mut self, stays: impl Fn(&Event) -> bool) {
        self.heard.retain(|(event, _)| stays(event));
        self.undone.take_if(|(event, _)| !stays(event));
        self.slow.take_if(|(event, _)| !stays(event));
    }
}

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
        matches!(self, Remark::Overtaken | Remark::Backfill { .. })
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
    pub fn with(mut self, remark: Remark) -> Report {
        self.detail.remark = Some(remark);
        self
    }
}

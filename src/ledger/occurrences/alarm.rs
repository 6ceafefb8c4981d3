//! The content of a message about an occurrence, and the targets that have heard it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::{Event, Membership, Run, RunId, Times, UnixMs, Values, Verdict};

/// The problems of a job that were reported, and are not over.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Alarm {
    pub heard: BTreeSet<(Event, Box<str>)>,
    pub since: UnixMs,
    /// The time of the last message.
    pub told_at: UnixMs,
    /// The newest problem, for a reminder.
    pub event: Event,
    pub report: Report,
    /// The due time of the newest work that was late, too long or overdue.
    pub slow: Option<UnixMs>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub run: Arc<Run>,
    pub detail: Detail,
}

/// The facts about a run in a message that the frozen format of messages lacks.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Detail {
    pub verdict: Verdict,
    pub parameters: Values,
    pub flow: Option<Membership>,
    pub backfill: Option<RunId>,
    pub moved_from: Option<UnixMs>,
    pub remark: Option<Remark>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Remark {
    /// In a recovery: the times that are still not done.
    Left(Vec<Times>),
    Reminder {
        since: UnixMs,
    },
    /// A later occurrence is done.
    Overtaken,
    /// A backfill has left this many times undone. It names the first ones.
    Backfill {
        count: u64,
        times: Vec<UnixMs>,
    },
    /// The step gets no more runs, because a job of another folder was paused or deleted.
    CutOff,
}

impl Detail {
    pub(crate) fn of(verdict: Verdict) -> Detail {
        Detail { verdict, parameters: Values::new(), flow: None, backfill: None, moved_from: None, remark: None }
    }

    /// Whether the message opens no alarm, so that no recovery follows.
    pub fn is_notice(&self) -> bool {
        matches!(self.remark, Some(Remark::Overtaken | Remark::Backfill { .. }))
    }

    /// The run of a message with all its fields.
    pub fn complete(&self, run: Run) -> Run {
        let Detail { parameters, flow, backfill, moved_from, .. } = self.clone();
        Run { parameters, flow: flow.map(Box::new), backfill_id: backfill, moved_from, ..run }
    }
}

impl Report {
    pub fn with(mut self, remark: Remark) -> Report {
        self.detail.remark = Some(remark);
        self
    }
}

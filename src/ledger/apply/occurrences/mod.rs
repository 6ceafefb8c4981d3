//! Occurrences (PROTOCOL K). Each end of a run is queued in its turn, and judged after its command. So no way to end a run can forget that.
//!
//! - `ends` finds the `work` that has got a result. `judge` gives that to health and `needs`, and `alarms` tells the targets.
//! - `clock` has the messages that only the time causes. `deadlines` judges `finish_by`, for the jobs that `watches` finds.
//! - `digests` counts and tells the timers and deliveries that are not done.
//! - `repair` opens a flow for another round, with the steps of a `selection`.
//! - `inherit` takes over earlier troubles. `below_7` has the rules for messages in clusters of a lower level.

mod alarms;
mod below_7;
mod clock;
mod deadlines;
mod digests;
mod ends;
mod inherit;
mod judge;
mod repair;
pub(crate) mod selection;
mod watches;
mod work;

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::{Effect, OccurrenceCommand, Reply};
use crate::groups::Broken;
use crate::messages::Message;
use crate::occurrences::{Awaited, Detail, Healths, Needed};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{JobId, Run, RunId, UnixMs};

pub(crate) use alarms::Alarms;
pub(crate) use below_7::RunAlarms;
pub(crate) use deadlines::DeadlineOf;
pub(crate) use ends::Ends;
pub(crate) use inherit::at_rise;
pub(crate) use repair::repair;

#[doc(hidden)]
impl Ledger {
    pub fn health(&self) -> &Healths {
        &self.work.health
    }

    pub fn needed(&self) -> &Needed {
        &self.work.needed
    }

    /// The detail for a run of a message. Messages from below level 7 have none.
    pub fn detail(&self, message: &Message, run: &Run) -> Option<&Arc<Detail>> {
        let mut all = self.work.details.range((message.id, 0)..=(message.id, u32::MAX)).map(|(_, it)| it);
        all.find(|(job, id, _)| (*job, *id) == (run.job_id, run.id)).map(|(.., detail)| detail)
    }

    /// The last invariant that `apply` has found broken, with the time.
    pub fn broken_invariant(&self) -> Option<(UnixMs, &str)> {
        self.work.broken.as_ref().map(|(at, what)| (*at, &**what))
    }

    pub(crate) fn check(&mut self, at: UnixMs, result: Result<(), Broken>) {
        if let Err(Broken(what)) = result
            && self.level() >= OCCURRENCES
        {
            self.work.broken = Some((at, what.into()));
        }
    }

    pub(super) fn apply_occurrence(&mut self, turn: &mut Turn, command: OccurrenceCommand) -> Reply {
        match command {
            _ if self.level() < OCCURRENCES => return Reply::Refused,
            OccurrenceCommand::Repair(repair) => return repair::repair(self, turn, *repair),
            OccurrenceCommand::CancelFlow { at, request, flow } => return self.cancel_flow(turn, at, &request, flow),
            OccurrenceCommand::Await(runs) => runs.into_iter().for_each(|(run, job, awaited)| await_need(self, turn, run, job, awaited)),
            OccurrenceCommand::Recall { jobs, is_last } => inherit::from_history(self, jobs, is_last),
            OccurrenceCommand::Remind { at, jobs } => jobs.into_iter().for_each(|job| clock::remind(self, at, job)),
            OccurrenceCommand::Overdue { at, steps } => steps.into_iter().for_each(|(flow, step)| clock::overdue(self, at, flow, step)),
            OccurrenceCommand::NewestDone(jobs) => jobs.into_iter().for_each(|(job, done)| settle(self, turn, job, done)),
            OccurrenceCommand::Lost { at, work, is_last } => inherit::from_lost_ledger(self, turn, at, work, is_last),
            OccurrenceCommand::RecallTimers { up_to, timers } => digests::recall(self, up_to, timers),
            OccurrenceCommand::DismissTimers { at, request, job } => return digests::dismiss(self, at, &request, job),
            OccurrenceCommand::Gaps { at, gaps } => inherit::from_gaps(self, turn, at, gaps),
        }
        Reply::Done
    }
}

fn settle(ledger: &mut Ledger, turn: &mut Turn, job: JobId, done: Option<UnixMs>) {
    ledger.work.health.settle(job, done);
    turn.ahead.push((job, ledger.root_of(job)));
}

fn await_need(ledger: &mut Ledger, turn: &mut Turn, run: RunId, job: JobId, awaited: Awaited) {
    if let Some(waiting) = ledger.open.get(&run) {
        turn.touch(Effect::Waiting(waiting.job));
        ledger.work.needed.wait(run, job, awaited);
    }
}

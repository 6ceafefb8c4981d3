//! Calendars, skips, backfills and the last success (PROTOCOL J).
//!
//! - `revisions` stores calendars, and `marks` the moves and skips of single fires.
//! - `backfill` moves the cursor of a backfill, and `precedence` lets live fires go first.
//! - `coverage` keeps the value of `CHRONO_FLOW_LAST_SUCCESS_AT`. `day` finds that of `CHRONO_FLOW_DATE`.

mod backfill;
mod coverage;
mod day;
mod marks;
mod precedence;
mod revisions;

use crate::command::{CalendarCommand, Reply, Request, Unfit};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::level::CALENDARS;

use super::turn::Turn;

impl Ledger {
    pub(super) fn apply_calendar(&mut self, turn: &mut Turn, command: CalendarCommand) -> Reply {
        let request = command.request();
        if self.level() < CALENDARS {
            return Reply::Refused;
        } else if request.is_some() && !self.has_begun {
            return Reply::NotYet;
        } else if let Some(result) = request.and_then(|request| self.result_of(&request)) {
            return result.reply();
        }
        let reply = match command {
            CalendarCommand::Write { beyond, author, name, expected, calendar, .. } => {
                self.write_calendar(turn, beyond, author, name, expected, calendar)
            }
            CalendarCommand::Decide { decide, moves, skips } => self.decide_by_calendars(turn, &decide, &moves, skips),
            CalendarCommand::Skip { order, is_undone, .. } => self.order_skip(turn, &order, is_undone),
            CalendarCommand::Forget { before } => self.forget_marks(before),
            CalendarCommand::StartBackfill { backfill, revision, took_ms, .. } => self.start_backfill(turn, *backfill, revision, took_ms),
            CalendarCommand::Release { at, backfill, from, until, instants } => {
                self.release_instants(turn, at, backfill, from..until, &instants)
            }
            CalendarCommand::Steer { at, backfill, action, cause, .. } => self.steer(turn, at, backfill, action, cause),
            CalendarCommand::Covered(jobs) => self.learn_coverage(turn, &jobs),
        };
        request.and_then(|request| self.remember_reply(&request, &reply));
        reply
    }

    fn remember_reply(&mut self, request: &Request, reply: &Reply) -> Option<()> {
        let result = match *reply {
            Reply::Done => RequestResult::Resumed,
            Reply::Triggered { run, .. } => RequestResult::Run(run),
            Reply::Stale { current } => RequestResult::Stale(current),
            Reply::Unfit(unfit) => RequestResult::Unfit(unfit),
            Reply::NoSuchJob => RequestResult::NoSuchJob,
            _ => return None,
        };
        self.remember(request, result);
        Some(())
    }

    /// Builds the indexes after a snapshot was read.
    pub(crate) fn index_calendars(&mut self) {
        for ((kind, _), text) in &self.settings {
            self.calendars.index(kind, text, true);
        }
        self.past.of_job = self.past.open.iter().map(|(id, open)| (open.progress.job_id, *id)).collect();
    }
}

impl From<Unfit> for Reply {
    fn from(unfit: Unfit) -> Reply {
        Reply::Unfit(unfit)
    }
}

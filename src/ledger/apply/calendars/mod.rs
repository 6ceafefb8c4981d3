//! Calendars, skips and backfills (PROTOCOL J).
//!
//! - `revisions` stores calendars, and `marks` the moves and skips of single fires. `zones` keeps the day of earlier work.
//! - `backfill` moves the cursor of a backfill.

mod backfill;
mod marks;
mod revisions;
mod zones;

use crate::apply::turn::Turn;
use crate::apply::{coverage, requests};
use crate::command::{CalendarCommand, Reply, Request, Unfit};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::level;

use backfill::{release_instants, start_backfill, steer};
use marks::{decide_by_calendars, forget_marks, order_skip};
use revisions::write_calendar;

pub(super) use backfill::{settle_backfill, stop_backfills};
pub(super) use marks::{end_marks, forget_moves_after, leave_out, move_late};
pub(super) use revisions::bring_calendars_back;
pub(super) use zones::keep_day;

pub(super) fn apply_calendar(ledger: &mut Ledger, turn: &mut Turn, command: CalendarCommand) -> Reply {
    let request = command.request();
    if ledger.level() < level::CALENDARS {
        return Reply::Refused;
    } else if request.is_some() && !ledger.has_begun {
        return Reply::NotYet;
    } else if let Some(result) = request.and_then(|request| requests::result_of(ledger, &request)) {
        return result.reply();
    }
    let reply = match command {
        CalendarCommand::Write { beyond, author, name, expected, calendar, .. } => {
            write_calendar(ledger, turn, beyond, author, name, expected, calendar)
        }
        CalendarCommand::Decide { decide, moves, skips } => decide_by_calendars(ledger, turn, &decide, &moves, skips),
        CalendarCommand::Skip { order, is_undone, .. } => order_skip(ledger, turn, &order, is_undone),
        CalendarCommand::Forget { before } => forget_marks(ledger, before),
        CalendarCommand::StartBackfill { backfill, revision, took_ms, .. } => start_backfill(ledger, turn, *backfill, revision, took_ms),
        CalendarCommand::Release { at, backfill, from, until, instants } => {
            release_instants(ledger, turn, at, backfill, from..until, &instants)
        }
        CalendarCommand::Steer { at, backfill, action, cause, .. } => steer(ledger, turn, at, backfill, action, cause),
        CalendarCommand::Covered(jobs) => coverage::learn_coverage(ledger, turn, &jobs),
    };
    request.and_then(|request| remember_reply(ledger, &request, &reply));
    reply
}

fn remember_reply(ledger: &mut Ledger, request: &Request, reply: &Reply) -> Option<()> {
    let result = match *reply {
        Reply::Done => RequestResult::Resumed,
        Reply::Triggered { run, .. } => RequestResult::Run(run),
        Reply::Stale { current } => RequestResult::Stale(current),
        Reply::Unfit(unfit) => RequestResult::Unfit(unfit),
        Reply::NoSuchJob => RequestResult::NoSuchJob,
        _ => return None,
    };
    requests::remember(ledger, request, result);
    Some(())
}

impl From<Unfit> for Reply {
    fn from(unfit: Unfit) -> Reply {
        Reply::Unfit(unfit)
    }
}

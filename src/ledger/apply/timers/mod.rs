//! Applies the commands for timers and deliveries (PROTOCOL M).
//!
//! - `edits` sets, replaces and deletes them. `runs` opens their runs. `record` imports them from the database.

mod edits;
mod record;
mod runs;

use crate::apply::turn::Turn;
use crate::command::{Reply, TimerCommand};
use crate::state::Ledger;
use chrono_flow_model::level;

use edits::change_timers;
use record::{import_timers, settle_timers};
use runs::release_timers;

/// How long a job takes no timers, at most, while an edit of its parameters is checked. Controllers retry for longer.
const CLOSED_MS: i64 = 2_000;

pub(super) fn apply_timer(ledger: &mut Ledger, turn: &mut Turn, command: TimerCommand) -> Reply {
    match command {
        _ if ledger.level() < level::TIMERS => return Reply::Refused,
        TimerCommand::Change(change) => return change_timers(ledger, turn, change),
        TimerCommand::Release { at, up_to, jobs } => {
            jobs.into_iter().for_each(|(job, sessions)| release_timers(ledger, turn, at, up_to, job, sessions))
        }
        TimerCommand::Forget { before } => ledger.timers.forget_expired(before),
        TimerCommand::Checked { jobs, up_to } => {
            turn.has_unchecked_timers = jobs.iter().any(|job| ledger.timers.has_newer(*job, up_to));
            let until = turn.has_unchecked_timers.then(|| ledger.watermark + CLOSED_MS);
            for job in jobs {
                ledger.timers.close_until(job, until);
            }
        }
        TimerCommand::Import { timers, spent } => return import_timers(ledger, turn, timers, spent),
        TimerCommand::Settle { runs, is_last } => settle_timers(ledger, turn, runs, is_last),
        TimerCommand::Recorded { up_to } => ledger.timers.note_recorded(up_to),
    }
    Reply::Done
}

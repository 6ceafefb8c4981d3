//! The instants of a backfill, and its progress as users see it.

use std::ops::Range;

use crate::gate;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::limits::MOVE_DAYS_MAX;
use chrono_flow_model::schedule::{Agenda, Due, Entry, JobFires};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Backfill, BackfillState, Job, Only, UnixMs};

/// A calendar moves no fire further than this.
pub const REACH_MS: i64 = (MOVE_DAYS_MAX as i64 + 2) * DAY_MS;

/// The instants in `span`, by this revision of a job and by its calendar after `as_of`. A fire that has moved stays where it is.
pub fn instants(ledger: &Ledger, job: &Job, as_of: UnixMs, asked_at: UnixMs, span: Range<UnixMs>) -> impl Iterator<Item = Due> + use<> {
    let marks = ledger.marks(job.id);
    let counts = move |due: &Due| {
        // The instant that a fire has left is no free place for those that it has superseded.
        let is_vacated = marks.moves_from.contains_key(&due.at);
        // A future fire without a stored move still runs if somebody opens its day.
        marks.moves_to.contains_key(&due.at) || !is_vacated && due.moved_from.is_none_or(|origin| origin <= asked_at)
    };
    agenda(ledger, job, as_of).runs(span.start - REACH_MS, span.start - 1).take_while(move |due| due.at < span.end).filter(counts)
}

/// The cause for the first fire of this time that the calendar skips, or moves out of it.
pub fn first_left_out(ledger: &Ledger, job: &Job, from: UnixMs, until: UnixMs) -> Option<String> {
    agenda(ledger, job, UnixMs::MAX).walk(from - REACH_MS, until - 1).find_map(|entry| match entry {
        Entry::Skipped { fires, cause, .. } => fires.next_after(from - 1).map(|_| cause),
        Entry::Moved(it) | Entry::Landed(it) if (from..until).contains(&it.from) && !(from..until).contains(&it.to) => {
            Some(it.cause.clone())
        }
        _ => None,
    })
}

/// The time around an instant in which its run may lie, if an earlier calendar has moved it. For a frequent job, that has too many rows.
pub fn reach_ms(job: &Job, at: UnixMs, rows_max: u32) -> i64 {
    let is_sparse = |fires: JobFires| fires.count_between(at - REACH_MS, at + REACH_MS) <= u64::from(rows_max);
    if JobFires::since_ever(job).is_ok_and(is_sparse) { REACH_MS } else { 0 }
}

fn agenda(ledger: &Ledger, job: &Job, as_of: UnixMs) -> Agenda {
    ledger.agenda_at(job, JobFires::since_ever(job).unwrap_or_else(|_| JobFires::never()), as_of + 1).for_past()
}

/// Adds the current name of the job, and the cause of a wait.
pub fn view(ledger: &Ledger, backfill: &Backfill, has_database: bool, now: UnixMs) -> Backfill {
    let job_name = ledger.packed_job(backfill.job_id).map_or(&*backfill.job_name, |job| job.head().name).to_owned();
    let runs = || ledger.open_runs().filter(|run| ledger.backfill_of(run.id) == Some(backfill.id));
    let cause = match backfill.state {
        BackfillState::Running if backfill.open == 0 && backfill.only != Only::All && !has_database => {
            Some("it waits for the database, because it reads the history".into())
        }
        BackfillState::Running if runs().all(|run| run.assigned.is_none()) => {
            runs().find_map(|run| gate::wait_of(ledger, run.id, now)).as_ref().map(gate::clause)
        }
        _ => backfill.cause.clone(),
    };
    Backfill { job_name, cause, ..backfill.clone() }
}

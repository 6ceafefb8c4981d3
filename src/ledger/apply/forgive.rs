//! Forgives a wrong clock: lifts the wait of the jobs that may have fired ahead of time (PROTOCOL H5).
//!
//! Each forgiveness begins a new round. The instants after its start are decided again, and their runs get other ids than in earlier
//! rounds. So the history keeps both, and no worker takes the new run for a repeated order.

use std::sync::Arc;

use imbl::OrdSet;

use crate::apply::{calendars, changes, coverage, facts, requests, runs};
use crate::command::{Effect, Forgive, Reply};
use crate::open_run::{OpenRun, Waiting};
use crate::packed::{Head, PackedJob};
use crate::state::{Forgiven, Ledger, RequestResult};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Outcome, Reason, RunState, Trigger, UnixMs, level};

use super::run_end::Sequel;
use super::turn::Turn;

/// An earlier leader with a good clock may have assigned a retry this much before the present one would.
const EARLY_MS_MAX: i64 = 5_000;

pub(super) fn forgive(ledger: &mut Ledger, turn: &mut Turn, forgive: &Forgive) -> Reply {
    if let Some(result) = requests::result_of(ledger, &forgive.request) {
        return result.reply();
    }
    let Some((at, from)) = forgive.times else { return Reply::NotYet };
    // Good clocks have decided up to here, so everything after it comes from the wrong one.
    let from = from.max(ledger.watermark).max(ledger.partial.map_or(from, |partial| partial.to));
    if ledger.waits_until(from) != Some(forgive.until) {
        return Reply::Refused;
    }
    ledger.floors.iter_mut().for_each(|floor| floor.until = floor.until.min(from));
    let (round, mut early) = ledger.forgiven.take().map_or((0, OrdSet::new()), |last| (last.round, last.early));
    early.extend(ledger.open.values().filter(|run| run.assigned.is_some() && run.start_at > from).map(|run| run.id));
    ledger.forgiven = Some(Forgiven { round: round.saturating_add(1), index: turn.index, from, early });
    facts::index_origins(ledger);

    if !mutation::is(Mutation::ForgivesOnlyTimers) {
        take_back_early_runs(ledger, turn, at, from);
    }
    if ledger.level() >= level::FORGIVEN_WAITS {
        ledger.flows.begin_waits_by(from);
    }
    ledger.flows.end_successes_by(at);
    for job in ledger.coverage.jobs_beyond(from) {
        coverage::reset_coverage(ledger, job);
    }
    calendars::forget_moves_after(ledger, from);
    calendars::bring_calendars_back(ledger, from);
    bring_jobs_back(ledger, turn, &forgive.author, at, from);
    ledger.last_change = turn.index;
    requests::remember(ledger, &forgive.request, RequestResult::Done);
    Reply::Done
}

/// Runs that wait for the time of the wrong clock would block their jobs until then.
fn take_back_early_runs(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, from: UnixMs) {
    for fire in ledger.waiting.values().filter(|fire| fire.scheduled_at > from).copied().collect::<Vec<Waiting>>() {
        runs::end_waiting(ledger, turn, &fire, RunState::Skipped, Reason::Superseded, at);
    }
    for run in ledger.open.values().filter(|run| run.start_at > from).cloned().collect::<Vec<Arc<OpenRun>>>() {
        let is_early = run.scheduled_at > from;
        if run.assigned.is_some() {
            if is_early || run.start_at > from + EARLY_MS_MAX {
                runs::change_run(ledger, turn, run.id, |run| run.recalled = run.recalled.or(Some(Reason::Superseded)));
            }
        } else if is_early {
            runs::end_run(ledger, turn, &run, &Outcome::unstarted(RunState::Skipped, Some(Reason::Superseded), at), Sequel::TakenBack);
        } else if ledger.is_gated(&run) && run.trigger != Trigger::Retry || run.trigger.is_timer() {
            runs::change_run(ledger, turn, run.id, |run| run.start_at = from);
        } else if let Some(job) = ledger.job(run.job).filter(|_| run.retry_of.is_some()) {
            // The pause before a retry may have been counted from the wrong time.
            runs::change_run(ledger, turn, run.id, |run| run.start_at = run.start_at.min(from + job.spec.retry.backoff_ms(run.attempt)));
        }
    }
}

/// A job that was changed since the clock jumped would take effect only at the end of the wait. It gets a revision that counts now.
fn bring_jobs_back(ledger: &mut Ledger, turn: &mut Turn, author: &str, at: UnixMs, from: UnixMs) {
    for job in ledger.jobs.clone().values() {
        let head = job.head();
        turn.touch(Effect::Job(head.id));
        if head.effective_from > from {
            let created_at = if head.created_at > from { at } else { head.created_at };
            let head = Head { revision: head.revision + 1, created_at, updated_at: at, effective_from: from, ..head };
            let job = PackedJob::new(&head, &job.text());
            changes::leave_change(ledger, turn, job.record(author));
            changes::hold_job(ledger, turn, job);
        }
    }
}

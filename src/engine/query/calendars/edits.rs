//! Finds the runs for which an edit of a calendar comes too late (PROTOCOL J2).

use std::sync::Arc;

use chrono_flow_api::views::calendars::effects::CalendarEffects;
use chrono_flow_ledger::Ledger;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::{CalendarRevision, Move, WhenClosed};

/// The limits of each list: for one job, and for all.
const OF_JOB_MAX: usize = 10;
const LISTED_MAX: usize = 1_000;

/// Reads every job.
pub fn effects(ledger: &Ledger, old: Option<Arc<CalendarRevision>>, new: Arc<CalendarRevision>) -> CalendarEffects {
    let mut effects = CalendarEffects { revision: new.clone(), is_new: old.is_none(), ..CalendarEffects::default() };
    let is_changed = old.as_ref().is_none_or(|old| old.calendar != new.calendar);
    for job in is_changed.then(|| ledger.jobs_with_calendar(&new.name)).into_iter().flatten().filter(|job| job.spec.is_enabled) {
        let marks = ledger.marks(job.id);
        let may_move = job.spec.when_closed != WhenClosed::Skip || !job.spec.business_days.is_empty() || !marks.is_empty();
        let Some(Ok(fires)) = may_move.then(|| JobFires::of(&job)) else { continue };
        let before = Agenda::new(&job, fires.clone(), old.clone(), marks.clone());
        let (after, from) = (Agenda::new(&job, fires, Some(new.clone()), marks), new.effective_from.max(ledger.floor(job.id)));
        effects.has_more |= list(&mut effects.skipped, after.moved_into_past(from, Some(&before)));
        let kept = after.outdated_moves(from).map(|moved| Move { job_name: job.spec.name.to_string(), ..Move::clone(moved) });
        effects.has_more |= list(&mut effects.kept, kept);
        effects.has_more |= list(&mut effects.renumbered, after.renumbered(&before, &job, from).into_iter());
    }
    effects
}

/// Returns whether some are left out.
fn list(listed: &mut Vec<Move>, mut moves: impl Iterator<Item = Move>) -> bool {
    listed.extend(moves.by_ref().take(OF_JOB_MAX.min(LISTED_MAX - listed.len())));
    moves.next().is_some()
}

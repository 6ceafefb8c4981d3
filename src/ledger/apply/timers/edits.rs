//! Sets, replaces and deletes timers, and accepts deliveries (PROTOCOL M2, M3, M5, M6).

use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::apply::{runs, timer_queues};
use crate::command::{Reply, TimerChange, TimerResult};
use crate::state::Ledger;
use chrono_flow_model::flows::values;
use chrono_flow_model::runs::timer::past_ms;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Outcome, Reason, RunId, RunState, Timer, TimerEdit, Trigger};

impl TimerChange {
    /// A request for the owner's own timers, whose parameters were checked by this ledger.
    pub fn new(ledger: &Ledger, random: u64, job: JobId, owner: impl Into<String>, edits: Vec<TimerEdit>) -> TimerChange {
        let request = (ledger.applied, random);
        TimerChange {
            request,
            at: ledger.watermark,
            job,
            rules: ledger.timer_rules().version(job),
            owner: owner.into(),
            may_change_others: false,
            edits,
        }
    }

    /// Whether it can start anything. If not, it needs no good clock.
    pub fn may_fire(&self) -> bool {
        !self.edits.iter().all(|edit| matches!(edit, TimerEdit::Delete { .. }))
    }

    fn may_change(&self, timer: &Timer) -> bool {
        self.may_change_others || timer.owner == self.owner || mutation::is(Mutation::TimerOwnerNotChecked)
    }
}

pub(super) fn change_timers(ledger: &mut Ledger, turn: &mut Turn, mut change: TimerChange) -> Reply {
    let TimerChange { request, job, .. } = change;
    if let Some(results) = ledger.timers.requests().results(request).filter(|_| !mutation::is(Mutation::RepeatsTimerChange)) {
        return Reply::Timers(results);
    }
    // An index that this log has not reached is from a lost ledger.
    if ledger.timers.requests().may_be_forgotten(request) || request.0 >= turn.index {
        return Reply::Refused;
    }
    if !ledger.has_begun {
        return Reply::NotYet;
    }
    let Some(current) = ledger.jobs.get(&job).map(|job| job.head().revision) else { return Reply::NoSuchJob };
    if change.may_fire() && change.rules != ledger.timer_rules().version(job) {
        return Reply::Stale { current };
    }
    if change.may_fire() && ledger.timers.is_closed(job, ledger.watermark) {
        return Reply::NotYet;
    }
    let edits = std::mem::take(&mut change.edits);
    let results = Vec::from_iter(edits.into_iter().map(|edit| edit_timer(ledger, turn, &change, edit)));
    ledger.timers.remember_request(request, change.at, &results);
    Reply::Timers(results)
}

fn edit_timer(ledger: &mut Ledger, turn: &mut Turn, change: &TimerChange, edit: TimerEdit) -> TimerResult {
    let job = change.job;
    let timer = |trigger, at, key, parameters| Timer { job, at, number: 0, trigger, key, owner: change.owner.clone(), parameters };
    match edit {
        TimerEdit::Set { key, at, parameters } => set_timer(ledger, turn, change, timer(Trigger::Timer, at, key, parameters)),
        TimerEdit::Deliver { key, ids, parameters } => deliver(ledger, turn, timer(Trigger::Hook, change.at, key, parameters), &ids),
        TimerEdit::Delete { key } => match ledger.timers.get(job, &key).or_else(|| delivery(ledger, job, &key)) {
            None if ledger.timers.has_ended_key(job, &key) => TimerResult::TooLate,
            None => TimerResult::Missing,
            Some(old) if !change.may_change(&old) => TimerResult::NotOwner,
            Some(old) => withdraw(ledger, turn, change, &old).err().unwrap_or(TimerResult::Deleted),
        },
    }
}

/// The keys of deliveries need not be unique, so the id of its run names one.
fn delivery(ledger: &Ledger, job: JobId, run: &str) -> Option<Timer> {
    ledger.timers.of_run(job, RunId(run.parse().ok()?)).filter(|timer| timer.trigger == Trigger::Hook)
}

fn set_timer(ledger: &mut Ledger, turn: &mut Turn, change: &TimerChange, mut new: Timer) -> TimerResult {
    let job = new.job;
    // This comes first, so that a late repetition does not replace the next timer with its key.
    if let Some(is_same) = ledger.timers.repeats_ended(&new)
        && !mutation::is(Mutation::ForgetsEndedTimers)
    {
        return if is_same { TimerResult::Repeated } else { TimerResult::TooLate };
    }
    let old = ledger.timers.get(job, &new.key);
    let objection = match &old {
        Some(old) if !change.may_change(old) => Some(TimerResult::NotOwner),
        Some(old) if old.at == new.at && old.parameters == new.parameters => Some(TimerResult::Repeated),
        _ if new.at < change.at - past_ms() => Some(TimerResult::TooOld),
        Some(old) => ledger.timer_rules().size_limit(job, values::size(&new.parameters) > values::size(&old.parameters)),
        None => ledger.timer_rules().timer_limit(job),
    };
    if let Some(result) = objection.or_else(|| withdraw(ledger, turn, change, old.as_ref()?).err()) {
        return result;
    }
    let result = if old.is_some() { TimerResult::Replaced } else { TimerResult::Created };
    // An application can still delete its timer after an operator has moved it.
    new.owner = old.map_or(new.owner, |old| old.owner);
    timer_queues::add_timer(ledger, turn, new);
    result
}

/// Removes a timer, unless a worker may have started it.
fn withdraw(ledger: &mut Ledger, turn: &mut Turn, change: &TimerChange, timer: &Timer) -> Result<(), TimerResult> {
    if ledger.timers.is_released(timer) && !mutation::is(Mutation::DeletesStagedTimer) {
        let run = ledger.open.get(&timer.run_id()).filter(|run| run.assigned.is_none() && !ledger.is_spread(run.id));
        let run = run.cloned().ok_or(TimerResult::TooLate)?;
        let error = Some("its timer was replaced or deleted".to_owned());
        runs::end_run(
            ledger,
            turn,
            &run,
            &Outcome { error, ..Outcome::unstarted(RunState::Skipped, Some(Reason::Requested), change.at) },
            Sequel::TakenBack,
        );
    }
    ledger.timers.remove(turn.index, timer);
    Ok(())
}

fn deliver(ledger: &mut Ledger, turn: &mut Turn, delivery: Timer, ids: &[[u8; 16]]) -> TimerResult {
    if ledger.timers.delivered(ids).is_some() && !mutation::is(Mutation::ForgetsEndedTimers) {
        return TimerResult::Repeated;
    }
    if let Some(limit) = ledger.timer_rules().timer_limit(delivery.job) {
        return limit;
    }
    let delivery = timer_queues::add_timer(ledger, turn, delivery);
    ids.iter().for_each(|id| ledger.timers.remember_delivery(&delivery, *id));
    TimerResult::Created
}

//! Opens the runs of timers, and ends each timer with its work (PROTOCOL M1, M4).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::state::{Ledger, OpenRun};
use crate::timers::place_of;
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Outcome, Reason, RunId, RunState, SessionId, Timer, Trigger, UnixMs, Values};

/// The reason why no timer of a job can be released.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimerHold {
    Restore,
    Pause,
    Overlap,
}

impl Ledger {
    #[doc(hidden)]
    pub fn timer_hold(&self, job: JobId, now: UnixMs) -> Option<TimerHold> {
        let packed = self.jobs.get(&job)?;
        let is_behind_fire = || self.waiting_of(job).next().is_some_and(|fire| Some(fire.scheduled_at) <= self.timers.next_at(job));
        if !self.has_begun || self.unknown_until().is_some() || self.timers.unsettled_up_to.is_some() {
            Some(TimerHold::Restore)
        } else if self.is_paused(packed, now) {
            Some(TimerHold::Pause)
        } else {
            // The fan-outs of fires can follow each other without a gap. So the parts of a timer meet theirs one by one.
            let is_behind_timer = || self.flows.open_of(job).any(|(id, _)| id.step.is_some() && self.is_of_timer(id.flow));
            let is_busy = || self.is_taken(job) || is_behind_timer() || is_behind_fire();
            (packed.is_strict() && is_busy()).then_some(TimerHold::Overlap)
        }
    }

    /// The key of the timer or delivery that a run or a flow belongs to.
    #[doc(hidden)]
    pub fn key_of(&self, id: RunId) -> Option<&str> {
        fn key_in(values: Option<&Arc<Values>>) -> Option<&str> {
            values?.get(KEY_ENTRY).map(String::as_str)
        }
        key_in(self.parameters(id)).or_else(|| {
            let flow = self.group(self.membership(id).map_or(id, |place| place.id))?;
            key_in(flow.parameters.as_ref()).or_else(|| key_in(self.parameters(flow.members.first()?.run?)))
        })
    }

    /// Whether a run or a flow is the work of a timer, or its repair. It waits without a limit, and `overlap` does not end it.
    #[doc(hidden)]
    pub fn is_of_timer(&self, id: RunId) -> bool {
        self.key_of(id).is_some()
    }

    /// Whether a pause makes this run wait. It does not hold the repair of a timer, because a person has asked for that.
    #[doc(hidden)]
    pub fn outlasts_pause(&self, run: RunId) -> bool {
        self.head_of(run).is_some()
    }

    #[doc(hidden)]
    pub fn is_held_by_pause(&self, run: &OpenRun, now: UnixMs) -> bool {
        self.outlasts_pause(run.id) && self.jobs.get(&run.job).is_some_and(|job| self.is_paused(job, now))
    }

    fn head_of(&self, run: RunId) -> Option<RunId> {
        let id = (self.timers.heads.len() > 0).then(|| self.membership(run).map_or(run, |place| place.id));
        id.filter(|id| self.timers.heads.contains_key(id))
    }

    pub(super) fn release_timers(&mut self, turn: &mut Turn, at: UnixMs, up_to: UnixMs, job: JobId, sessions: Vec<Option<SessionId>>) {
        turn.touch(Effect::Waiting(job));
        for session in sessions {
            // Earlier commands of this entry may have changed the job and its timers.
            if self.timers.next_at(job).is_none_or(|next| next > up_to) || self.timer_hold(job, at).is_some() {
                return;
            }
            let Some(mut timer) = self.timers.change(job, |queue| queue.release(job)).flatten() else { return };
            let id = timer.run_id();
            self.timers.heads.insert(id, (job, place_of(&timer)));
            // A worker has brought the run from a lost ledger (PROTOCOL C7).
            if self.has_run(id) {
                turn.timer_ends.push(id);
                continue;
            }
            timer.parameters.insert(KEY_ENTRY.into(), timer.key);
            self.parameters.insert(id, Arc::new(timer.parameters));
            let start_at = if mutation::is(Mutation::TimerStartsEarly) { at } else { at.max(timer.at) };
            let run = OpenRun { is_by_hand: true, start_at, ..Ledger::first_attempt(id, job, timer.trigger, timer.at) };
            turn.touch(Effect::Decided(id, at));
            self.launch(turn, at, run, session);
        }
    }

    /// Takes a run back for a pause. It stays open.
    pub(crate) fn hold_for_pause(&mut self, turn: &mut Turn, id: RunId) {
        turn.held.insert(id);
        if self.open.get(&id).is_some_and(|run| run.assigned.is_some() && run.recalled.is_none()) {
            self.change_run(turn, id, |run| run.recalled = Some(Reason::Paused));
        }
    }

    /// Notes a run that is about to be closed. `end_timers` finds out whether its work goes on.
    pub(crate) fn note_timer_run(&mut self, turn: &mut Turn, run: &OpenRun, outcome: &Outcome) {
        let Some(head) = self.head_of(run.id) else { return };
        turn.timer_ends.push(head);
        // A forgiven clock takes back the runs that were opened too early (PROTOCOL H5).
        let is_taken_back = run.trigger.is_timer() && (outcome.state, outcome.reason) == (RunState::Skipped, Some(Reason::Superseded));
        if is_taken_back && let Some(timer) = self.timers.of_run(run.job, run.id) {
            self.queue_again(turn, timer);
        }
    }

    pub(crate) fn end_timers(&mut self, turn: &mut Turn) {
        for head in std::mem::take(&mut turn.timer_ends) {
            let is_open = self.open.contains_key(&head) || self.group(head).is_some_and(|flow| flow.ended_at.is_none());
            if !is_open
                && let Some((job, place)) = self.timers.heads.remove(&head)
                && let Some(timer) = self.timers.at(job, place)
            {
                self.remember_timer(&timer);
                self.remove_timer(turn, &timer);
            }
        }
    }

    /// The watermark was set back (PROTOCOL H4). Deliveries must not wait for the time that the wrong clock gave them.
    pub(crate) fn rewind_timers(&mut self, turn: &mut Turn) {
        for job in Vec::from_iter(self.timers.jobs()) {
            self.timers.change(job, |queue| queue.closed_until = None);
            if self.timers.deliveries_of(job) > 0 {
                let later = self.timers.of(job, Some((self.watermark, u64::MAX)));
                let deliveries = Vec::from_iter(later.filter(|timer| timer.trigger == Trigger::Hook && !self.timers.is_released(timer)));
                deliveries.into_iter().for_each(|delivery| self.queue_again(turn, delivery));
            }
        }
        while self.timers.requests.forget_oldest(UnixMs::MAX) {}
    }

    /// The timer gets a new number, and so a new run.
    fn queue_again(&mut self, turn: &mut Turn, timer: Timer) {
        self.remove_timer(turn, &timer);
        let at = if timer.trigger == Trigger::Hook { timer.at.min(self.watermark) } else { timer.at };
        self.add_timer(turn, Timer { at, ..timer });
    }
}

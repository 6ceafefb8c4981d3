//! Timers and deliveries (PROTOCOL M).
//!
//! - `edits` sets, replaces and deletes them. `runs` opens their runs, and ends them with their work.
//! - `record` imports them from the database.

mod edits;
mod record;
pub(crate) mod runs;

use crate::command::{Effect, Reply, TimerCommand};
use crate::state::Ledger;
use crate::timers::{Mark, TimerNews, TimerState, Trace};
use chrono_flow_model::level::TIMERS;
use chrono_flow_model::runs::timer::past_ms;
use chrono_flow_model::{JobId, Timer, Trigger};

use super::turn::Turn;

/// How long a job takes no timers, at most, while an edit of its parameters is checked. Controllers retry for longer.
const CLOSED_MS: i64 = 2_000;

impl Ledger {
    #[doc(hidden)]
    pub fn timers(&self) -> &TimerState {
        &self.timers
    }

    /// The number of timers and deliveries in and below a folder.
    #[doc(hidden)]
    pub fn timers_in(&self, folder: &str) -> u64 {
        self.timers.usage_in(folder).len
    }

    pub(super) fn apply_timer(&mut self, turn: &mut Turn, command: TimerCommand) -> Reply {
        match command {
            _ if self.level() < TIMERS => return Reply::Refused,
            TimerCommand::Change(change) => return self.change_timers(turn, change),
            TimerCommand::Release { at, up_to, jobs } => {
                jobs.into_iter().for_each(|(job, sessions)| self.release_timers(turn, at, up_to, job, sessions))
            }
            TimerCommand::Forget { before } => self.timers.forget(before),
            TimerCommand::Checked { jobs, up_to } => {
                turn.has_unchecked_timers = jobs.iter().filter_map(|job| self.timers.queue(*job)).any(|queue| queue.last_number > up_to);
                let until = turn.has_unchecked_timers.then(|| self.watermark + CLOSED_MS);
                for job in jobs {
                    self.timers.change(job, |queue| queue.closed_until = until);
                }
            }
            TimerCommand::Import { timers, spent } => return self.import_timers(turn, timers, spent),
            TimerCommand::Settle { runs, is_last } => self.settle_timers(turn, runs, is_last),
            TimerCommand::Recorded { up_to } => self.timers.unrecorded.forget(up_to),
        }
        Reply::Done
    }

    /// Accepts a timer, and gives it its number.
    fn add_timer(&mut self, turn: &mut Turn, timer: Timer) -> Timer {
        let timer = Timer { number: self.timers.last_number.saturating_add(1), ..timer };
        self.queue_timer(turn, &timer);
        self.timers.unrecorded.note(turn.index, TimerNews::Set(&timer));
        timer
    }

    fn queue_timer(&mut self, turn: &mut Turn, timer: &Timer) {
        let Some(job) = self.jobs.get(&timer.job) else { return };
        if self.timers.next_at(timer.job).is_none_or(|next| timer.at < next) {
            turn.touch(Effect::Waiting(timer.job));
        }
        self.timers.insert(job.head().name, timer);
    }

    fn remove_timer(&mut self, turn: &mut Turn, timer: &Timer) {
        self.timers.change(timer.job, |queue| queue.remove(timer));
        self.timers.unrecorded.note(turn.index, TimerNews::Gone(timer.number));
    }

    /// Keeps a repeated request from starting an ended timer again (PROTOCOL M3).
    fn remember_timer(&mut self, timer: &Timer) {
        let Timer { job, at, .. } = *timer;
        if timer.trigger == Trigger::Timer {
            let until = at.max(self.watermark) + past_ms();
            self.timers.remember(job, Mark::of_timer(job, &timer.key, at), Trace::of_timer(job, &timer.parameters), until);
        }
    }

    /// Drops the timers of a job that is deleted.
    pub(super) fn drop_timers(&mut self, turn: &mut Turn, job: JobId) {
        if self.timers.queue(job).is_some() {
            self.timers.rename(job, None);
            self.timers.unrecorded.note(turn.index, TimerNews::JobGone(job));
        }
    }
}

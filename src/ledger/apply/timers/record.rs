//! Imports the timers of the database into a new ledger, and takes out those that may have run (PROTOCOL F9).

use crate::apply::turn::Turn;
use crate::command::{Effect, Reply};
use crate::state::Ledger;
use chrono_flow_model::hooks::Verified;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, RunId, Timer, Trigger, UnixMs};

/// More due times than workers can have runs for.
const LOST_TIMES_MAX: usize = 100_000;

impl Ledger {
    /// Whether another ledger may have started a timer of this job or its root at this time. Workers bring such runs without their keys.
    #[doc(hidden)]
    pub fn has_lost_timer(&self, job: JobId, due: UnixMs) -> bool {
        let unsettled = self.timers.unsettled_up_to;
        if unsettled.is_none() && self.work.lost_timers.is_empty() {
            return false;
        }
        let is_unsettled = |job| self.timers.of(job, Some((due, 0))).next().is_some_and(|it| it.at == due && Some(it.number) <= unsettled);
        [job, self.root_of(job)].into_iter().any(|job| self.work.lost_timers.contains_key(&(job, due)) || is_unsettled(job))
    }

    pub(super) fn import_timers(&mut self, turn: &mut Turn, timers: Vec<Timer>, spent: Vec<Timer>) -> Reply {
        if self.has_begun {
            return Reply::Refused;
        }
        for timer in timers {
            // They come in the order of their numbers, so a lower one is a repetition.
            if timer.number <= self.timers.last_number {
                continue;
            }
            // A database that was being written anew can have a timer beside its replacement.
            if let Some(replaced) = self.timers.get(timer.job, &timer.key).filter(|_| timer.trigger == Trigger::Timer) {
                self.remove_timer(turn, &replaced);
            }
            self.queue_timer(turn, &timer);
            self.recall_delivery(&timer);
            self.timers.last_number = timer.number;
            self.timers.unsettled_up_to = Some(timer.number);
        }
        for timer in &spent {
            self.remember_timer(timer);
            self.recall_delivery(timer);
        }
        Reply::Done
    }

    /// Keeps a sender from starting a delivery of the lost ledger again (PROTOCOL M3).
    fn recall_delivery(&mut self, timer: &Timer) {
        if timer.trigger == Trigger::Hook
            && let Some(id) = Verified::id_in_key(&timer.key)
        {
            self.remember_delivery(timer, id);
        }
    }

    pub(super) fn settle_timers(&mut self, turn: &mut Turn, runs: Vec<(JobId, RunId)>, is_last: bool) {
        if self.timers.unsettled_up_to.is_none() {
            return;
        }
        for (job, run) in runs {
            if let Some(timer) = self.timers.of_run(job, run).filter(|_| !mutation::is(Mutation::RunsLostTimers)) {
                if self.work.lost_timers.len() < LOST_TIMES_MAX {
                    self.work.lost_timers.insert((job, timer.at), ());
                }
                self.remember_timer(&timer);
                self.remove_timer(turn, &timer);
            }
        }
        if is_last {
            self.timers.unsettled_up_to = None;
            self.timers.jobs().for_each(|job| turn.touch(Effect::Waiting(job)));
        }
    }
}

//! Imports the timers of the database into a new ledger, and takes out those that may have run (PROTOCOL F9).

use crate::apply::timer_queues;
use crate::apply::turn::Turn;
use crate::command::{Effect, Reply};
use crate::state::Ledger;
use chrono_flow_model::hooks::Verified;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, RunId, Timer, Trigger};

pub(super) fn import_timers(ledger: &mut Ledger, turn: &mut Turn, timers: Vec<Timer>, spent: Vec<Timer>) -> Reply {
    if ledger.has_begun {
        return Reply::Refused;
    }
    for timer in timers {
        // They come in the order of their numbers, so a lower one is a repetition.
        if timer.number <= ledger.timers.last_number() {
            continue;
        }
        // A database that was being written anew can have a timer beside its replacement.
        if let Some(replaced) = ledger.timers.get(timer.job, &timer.key).filter(|_| timer.trigger == Trigger::Timer) {
            ledger.timers.remove(turn.index, &replaced);
        }
        timer_queues::queue_timer(ledger, turn, &timer);
        recall_delivery(ledger, &timer);
        ledger.timers.note_imported(&timer);
    }
    for timer in &spent {
        ledger.timers.remember_ended(timer, ledger.watermark);
        recall_delivery(ledger, timer);
    }
    Reply::Done
}

/// Keeps a sender from starting a delivery of the lost ledger again (PROTOCOL M3).
fn recall_delivery(ledger: &mut Ledger, timer: &Timer) {
    if timer.trigger == Trigger::Hook
        && let Some(id) = Verified::id_in_key(&timer.key)
    {
        ledger.timers.remember_delivery(timer, id);
    }
}

pub(super) fn settle_timers(ledger: &mut Ledger, turn: &mut Turn, runs: Vec<(JobId, RunId)>, is_last: bool) {
    if ledger.timers.unsettled_up_to().is_none() {
        return;
    }
    for (job, run) in runs {
        if let Some(timer) = ledger.timers.of_run(job, run).filter(|_| !mutation::is(Mutation::RunsLostTimers)) {
            ledger.lost_timers.add(job, timer.at);
            ledger.timers.remember_ended(&timer, ledger.watermark);
            ledger.timers.remove(turn.index, &timer);
        }
    }
    if is_last {
        ledger.timers.end_import();
        ledger.timers.jobs().for_each(|job| turn.touch(Effect::Waiting(job)));
    }
}

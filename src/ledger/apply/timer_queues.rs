//! Puts timers into their queues, and ends each with its work (PROTOCOL M1, M4).

use crate::command::Effect;
use crate::groups::GroupId;
use crate::state::Ledger;
use chrono_flow_model::{JobId, Reason, RunState, Timer, Trigger};

use super::run_end::RunEnd;
use super::turn::Turn;

/// Accepts a timer, and gives it its number.
pub(super) fn add_timer(ledger: &mut Ledger, turn: &mut Turn, timer: Timer) -> Timer {
    let timer = Timer { number: ledger.timers.last_number().saturating_add(1), ..timer };
    queue_timer(ledger, turn, &timer);
    ledger.timers.note_set(turn.index, &timer);
    timer
}

pub(super) fn queue_timer(ledger: &mut Ledger, turn: &mut Turn, timer: &Timer) {
    let Some(job) = ledger.jobs.get(&timer.job) else { return };
    if ledger.timers.next_at(timer.job).is_none_or(|next| timer.at < next) {
        turn.touch(Effect::Waiting(timer.job));
    }
    ledger.timers.insert(job.head().name, timer);
}

/// A retry or a later step may go on with the work. So `end_finished` looks at it after the command.
pub(super) fn run_ended(ledger: &mut Ledger, turn: &mut Turn, end: &RunEnd) {
    let RunEnd { run, outcome, .. } = *end;
    if ledger.timers.released_len() == 0 {
        return;
    }
    let head = ledger.flows.flow_or_run(run.id);
    if !ledger.timers.has_head(head) {
        return;
    }
    turn.timer_ends.push(head);
    // A forgiven clock takes back the runs that were opened too early (PROTOCOL H5).
    let is_taken_back = run.trigger.is_timer() && (outcome.state, outcome.reason) == (RunState::Skipped, Some(Reason::Superseded));
    if is_taken_back && let Some(timer) = ledger.timers.of_run(run.job, run.id) {
        queue_again(ledger, turn, timer);
    }
}

/// Ends the timers whose work the last command has ended.
pub(super) fn end_finished(ledger: &mut Ledger, turn: &mut Turn) {
    for head in std::mem::take(&mut turn.timer_ends) {
        if ledger.open_run(head).is_none() && !ledger.flows.is_open(GroupId::of_flow(head)) {
            ledger.timers.end_work(turn.index, ledger.watermark, head);
        }
    }
}

/// The watermark was set back (PROTOCOL H4). Deliveries must not wait for the time that the wrong clock gave them.
pub(super) fn rewind_timers(ledger: &mut Ledger, turn: &mut Turn) {
    let jobs: Vec<JobId> = ledger.timers.jobs().collect();
    for job in jobs {
        ledger.timers.close_until(job, None);
        if ledger.timers.deliveries_of(job) == 0 {
            continue;
        }
        let later = ledger.timers.of(job, Some((ledger.watermark, u64::MAX)));
        let deliveries: Vec<Timer> = later.filter(|timer| timer.trigger == Trigger::Hook && !ledger.timers.is_released(timer)).collect();
        for delivery in deliveries {
            queue_again(ledger, turn, delivery);
        }
    }
    ledger.timers.forget_all_requests();
}

/// The timer gets a new number, and so a new run.
fn queue_again(ledger: &mut Ledger, turn: &mut Turn, timer: Timer) {
    ledger.timers.remove(turn.index, &timer);
    let at = if timer.trigger == Trigger::Hook { timer.at.min(ledger.watermark) } else { timer.at };
    add_timer(ledger, turn, Timer { at, ..timer });
}

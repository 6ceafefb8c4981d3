//! Sets timers, delivers calls of hooks, and releases both.

use chrono_flow_ledger::{Command, Ledger, OccurrenceCommand, TimerChange, TimerCommand};
use chrono_flow_model::{JobId, TimerEdit, Trigger};

use super::rights;
use crate::world::{DAY_MS, HOUR_MS, World, job_ids};

const KEYS: [&str; 4] = ["order-1", "order-2", "order-3", "order-4"];

pub fn change(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    // Most timers are for one job, so that they meet each other.
    let job = match world.timers.last() {
        Some(timer) if world.dice.chance(70) => timer.job,
        _ => world.root(ledger),
    };
    let edits = (0..world.dice.within(1..=3)).map(|_| edit(world, ledger, job)).collect();
    let owner = world.dice.weighted(&[(9, "shop"), (1, "ann")]);
    let mut change = TimerChange::new(ledger, world.dice.number(), job, owner, edits);
    change.at = world.now;
    if world.dice.chance(2) {
        // Its sender has read a ledger that was lost since.
        change.request.0 += 1_000;
    }
    change.may_change_others = world.dice.chance(30);
    entry.push(Command::Timer(TimerCommand::Change(change)));
}

fn edit(world: &mut World, ledger: &Ledger, job: JobId) -> TimerEdit {
    let key = world.dice.pick(&KEYS).to_owned();
    match world.dice.within(0..=11) {
        0 => TimerEdit::Delete { key },
        1 => {
            // The id of its run names a delivery.
            let delivery = ledger.open_runs_of(job).find(|run| run.trigger == Trigger::Hook);
            TimerEdit::Delete { key: delivery.map_or(key, |run| run.id.to_string()) }
        }
        2 => match world.dice.one_of(world.timers.iter().filter(|timer| timer.job == job)) {
            Some(earlier) => TimerEdit::Set { key: earlier.key.clone(), at: earlier.at, parameters: earlier.parameters.clone() },
            None => TimerEdit::Delete { key },
        },
        3..=5 => {
            let id = world.dice.within(0..=15) as u8;
            TimerEdit::Deliver { key: format!("hook {id}"), ids: vec![[id; 16]], parameters: world.values() }
        }
        _ => {
            let delay_ms = world.dice.weighted(&[(1, -HOUR_MS), (4, -1_000), (8, 0), (6, 5_000), (1, HOUR_MS)]);
            TimerEdit::Set { key, at: world.now + delay_ms, parameters: world.values() }
        }
    }
}

pub fn release(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut jobs = Vec::new();
    for job in job_ids(ledger) {
        if world.timers.iter().any(|timer| timer.job == job) {
            let sessions = (0..world.dice.within(1..=2)).map(|_| world.session(ledger)).collect();
            jobs.push((job, sessions));
        }
    }
    if !jobs.is_empty() {
        entry.push(Command::Timer(TimerCommand::Release { at: world.now, up_to: world.now + 2_000, jobs }));
    }
}

/// Takes out the imported timers that may have run under the lost ledger.
pub fn settle(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let Some(lost) = &world.lost else { return };
    let open = lost.open_runs().filter(|run| run.trigger.is_timer());
    let runs = world.dice.some_of(50, open.map(|run| (run.job, run.id)));
    entry.push(Command::Timer(TimerCommand::Settle { runs, is_last: world.dice.chance(70) }));
}

pub fn tidy(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    entry.push(Command::Timer(TimerCommand::Recorded { up_to: ledger.applied() }));
    entry.push(Command::Timer(TimerCommand::Forget { before: world.now + world.dice.pick(&[0, HOUR_MS, 2 * DAY_MS]) }));
}

pub fn dismiss(world: &mut World, _: &Ledger, entry: &mut Vec<Command>) {
    let Some(job) = world.timers.last().map(|timer| timer.job) else { return };
    entry.push(Command::Occurrence(OccurrenceCommand::DismissTimers { at: world.now, request: world.dice.request(), job }));
    rights::maybe_audit(world, entry);
}

//! Timers and deliveries (PROTOCOL M): their `edits`, their `waits`, the pace of `wide` ones, and the `digests` of their failures.

mod digests;
mod edits;
mod waits;
mod wide;

use chrono_flow_ledger::{Command, Reply, TimerChange, TimerCommand, TimerResult};
use chrono_flow_model::{JobId, RunState, TimerEdit, Values};
use serde_json::{Value, json};

use super::notified;
use super::world::{DAY, Habit, World};

const HOUR_MS: i64 = 3_600_000;

fn world() -> World {
    let mut world = notified::world();
    world.apply(vec![Command::Raise { level: 7 }]);
    world
}

fn add(world: &mut World, mut spec: Value, habit: Habit) -> JobId {
    spec["command"] = json!("x");
    world.create(serde_json::from_value(spec).unwrap(), habit)
}

fn set(key: &str, ms: i64) -> TimerEdit {
    TimerEdit::Set { key: key.into(), at: DAY + ms, parameters: Values::new() }
}

fn delete(key: &str) -> TimerEdit {
    TimerEdit::Delete { key: key.into() }
}

fn deliver(ids: &[u8]) -> TimerEdit {
    TimerEdit::Deliver { key: "push".into(), ids: ids.iter().map(|id| [*id; 16]).collect(), parameters: Values::new() }
}

fn change(world: &World, job: JobId, edits: impl IntoIterator<Item = TimerEdit>) -> TimerChange {
    TimerChange { at: world.now, ..TimerChange::new(&world.ledger, 1, job, "shop", Vec::from_iter(edits)) }
}

fn send(world: &mut World, change: TimerChange) -> Reply {
    world.apply(vec![Command::Timer(TimerCommand::Change(change))]).remove(0)
}

fn edit(world: &mut World, job: JobId, edits: impl IntoIterator<Item = TimerEdit>) -> Vec<TimerResult> {
    match send(world, change(world, job, edits)) {
        Reply::Timers(results) => results,
        other => panic!("{other:?}"),
    }
}

/// The due time and the start of each successful run of a job, in the order of their starts.
fn successes(world: &World, job: JobId) -> Vec<(i64, i64)> {
    let runs = world.history.values().filter(|run| run.job_id == job && run.state == RunState::Succeeded);
    let mut times = Vec::from_iter(runs.map(|run| (run.scheduled_at.since(DAY), run.started_at.unwrap().since(DAY))));
    times.sort_by_key(|(_, start)| *start);
    times
}

//! Tests of changes: a change is never applied twice, never applied after a refusal, never drops a fire silently, and never fires because
//! of a wrong clock.

use std::collections::BTreeMap;

use chrono_flow_ledger::{Change, Command, Decide, Definition, Reply, Request, Skip, Write};
use chrono_flow_model::{JobId, JobSpec, Reason, RunState, UnixMs};
use uuid::Uuid;

use super::world::{DAY, Habit, World};

const HABIT: Habit = Habit { lasts_ms: 100, succeeds: true };

fn spec(name: &str) -> JobSpec {
    JobSpec::new(name, "* * * * * *", "c")
}

fn definition(spec: &JobSpec) -> Definition {
    Definition::of(spec, None).unwrap()
}

/// Applies a change as a request with this id.
fn write(world: &mut World, name: u128, change: Change, missed: Option<Skip>) -> Reply {
    let request = Request { id: Uuid::from_u128(1_000 + name), is_named: true };
    let write = Write { request, author: "a test".into(), at: world.now, beyond: UnixMs::MIN, change, missed };
    world.apply(vec![Command::Write(write)]).remove(0)
}

#[test]
fn a_repeated_request_gets_the_same_refusal() {
    let mut world = World::new(DAY);
    let job = world.create(spec("taken"), HABIT);
    let create = || Change::Create(definition(&spec("taken")));
    assert_eq!(write(&mut world, 1, create(), None), Reply::NameTaken { by: job });
    let stale = || Change::Replace { job, expected: Some(7), definition: definition(&spec("other")) };
    assert_eq!(write(&mut world, 2, stale(), None), Reply::Stale { current: 1 });
    assert_eq!(write(&mut world, 3, Change::Delete { job: JobId(9), expected: None }, None), Reply::NoSuchJob);
    world.delete(job);
    assert_eq!(write(&mut world, 1, create(), None), Reply::NameTaken { by: job }, "its client was told, and may have gone another way");
    assert_eq!(write(&mut world, 2, stale(), None), Reply::Stale { current: 1 });
    assert!(matches!(write(&mut world, 4, create(), None), Reply::Written(_)));
}

#[test]
fn undecided_fires_before_a_pause_are_recorded_as_missed() {
    let mut world = World::new(DAY);
    let job = world.create(spec("late"), HABIT);
    let decided_up_to = world.ledger.decided_up_to(job);
    world.now = decided_up_to + 10_000;
    let missed = |from_ms: i64, to_ms: i64, count| {
        Some(Skip { job, from: decided_up_to + from_ms, to: decided_up_to + to_ms, count, reason: Reason::Missed })
    };
    let paused = definition(&JobSpec { is_enabled: false, ..spec("late") });
    let pause = Change::Replace { job, expected: None, definition: paused };
    let Reply::Written(written) = write(&mut world, 1, pause, missed(750, 9_750, 10)) else { panic!("it is paused") };
    assert_eq!(written.effective_from, decided_up_to + 9_750);
    let (_, row) = world.ledger.unrecorded().next_back().expect("a row for them");
    assert_eq!((row.state, row.reason, row.skipped_count), (RunState::Skipped, Some(Reason::Missed), Some(10)));
    // Fires that were decided in the meantime already have a fate.
    let other = world.create(spec("decided"), HABIT);
    let rows = world.ledger.unrecorded_len();
    let skip = Skip { job: other, from: DAY, to: DAY + 1_000, count: 2, reason: Reason::Missed };
    write(&mut world, 2, Change::Delete { job: other, expected: None }, Some(skip));
    assert_eq!(world.ledger.unrecorded_len(), rows);
}

#[test]
fn a_partial_decision_by_a_wrong_clock_is_rewound_and_not_repeated() {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    let jobs = [world.create(spec("first"), HABIT), world.create(spec("second"), HABIT)];
    let (watermark, far) = (world.ledger.watermark(), world.now + 3_600_000);
    let part = Decide { at: world.now, after: world.ledger.last_change(), to: far, part: Some(jobs[0]), ..Decide::default() };
    assert_eq!(world.apply(vec![Command::Decide(part)]), [Reply::Done]);
    world.settle();
    assert_eq!(world.ledger.half(), None);
    assert!(world.ledger.watermark() <= watermark.max(world.now + 3_000), "{:?}", world.ledger.watermark());
    assert_eq!(jobs.map(|job| world.ledger.decided_up_to(job) >= far), [true, false]);
    world.run_to(world.now + 10_000);
    let fired = |job| world.starts.iter().filter(|(of, at, ..)| *of == job && *at > watermark).count();
    assert_eq!((fired(jobs[0]), fired(jobs[1]) > 3), (0, true), "the first may have fired up to then");
}

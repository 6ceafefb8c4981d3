//! A timer counts with its steps and parts (PROTOCOL M6).

use chrono_flow_engine::timers::status::{TimerQueue, TimerWait};
use chrono_flow_model::JobId;
use serde_json::json;

use super::{HOUR_MS, add, edit, set, successes, world};
use crate::notified::{BAD, GOOD};
use crate::world::{DAY, Habit, World};

fn with_timers(world: &mut World, job: JobId, count: usize) -> JobId {
    edit(world, job, (0..count).map(|number| set(&number.to_string(), 1_000)));
    job
}

fn fan_out(world: &mut World, name: &str, shards: u32, habit: Habit) -> JobId {
    add(world, json!({"name": name, "overlap": "allow", "fan_out": {"shards": shards, "failures_max": 0, "parallel_max": 1}}), habit)
}

#[test]
fn wide_timers_leave_the_room_for_unrecorded_runs_to_other_jobs() {
    for has_parts in [true, false] {
        let mut world = world();
        world.set_unrecorded_max(5_000);
        world.records_automatically = false;
        let wide = if has_parts {
            fan_out(&mut world, "a/wide", 100, BAD)
        } else {
            let root = add(&mut world, json!({"name": "a/wide", "overlap": "allow"}), BAD);
            for step in 0..100 {
                add(&mut world, json!({"name": format!("a/{step}"), "overlap": "allow", "after": [{"job": "a/wide"}]}), GOOD);
            }
            root
        };
        for second in 1..=60 {
            edit(&mut world, wide, [set(&second.to_string(), second * 10_000)]);
        }
        let other = add(&mut world, json!({"name": "b/plain"}), GOOD);
        edit(&mut world, other, [set("late", 650_000)]);

        world.run_to(DAY + 700_000);
        assert!(world.ledger.unrecorded_len() < 500, "{} rows", world.ledger.unrecorded_len());
        assert_eq!(TimerQueue::of(&world.ledger, wide, world.now, 5_000).unwrap().wait, Some(TimerWait::Database));
        world.records_automatically = true;
        world.run_to(DAY + HOUR_MS);
        assert!(world.ledger.timers().is_empty(), "none is lost");
        assert_eq!(successes(&world, other), [(650_000, 650_000)]);
    }
}

#[test]
fn only_a_few_of_the_widest_timers_are_open_at_once() {
    let mut world = world();
    let wide = fan_out(&mut world, "a/wide", 10_000, Habit { lasts_ms: HOUR_MS, succeeds: false });
    with_timers(&mut world, wide, 20);
    world.run_to(DAY + 60_000);
    assert_eq!(world.ledger.timers().released_of(wide), 2);
}

#[test]
fn the_wide_jobs_of_a_folder_take_turns_and_other_folders_do_not_wait() {
    let mut world = world();
    let slow = Habit { lasts_ms: HOUR_MS, succeeds: false };
    let jobs = ["a/1", "a/2", "a/3", "a/4", "a/5", "b/1"].map(|name| {
        let job = fan_out(&mut world, name, 10_000, slow);
        with_timers(&mut world, job, 2)
    });
    let released = |world: &World| jobs.map(|job| world.ledger.timers().released_of(job));
    world.run_to(DAY + 1_000);
    assert!(released(&world)[..5].iter().sum::<u64>() <= 4 && released(&world)[5] == 2, "{:?}", released(&world));
    world.run_to(DAY + 15_000);
    assert_eq!(released(&world), [2; 6]);
}

#[test]
fn the_rows_of_one_folder_hold_back_no_wide_timer_of_another() {
    let mut world = world();
    world.set_unrecorded_max(5_000);
    world.records_automatically = false;
    let [own, other] = ["a/wide", "b/wide"].map(|name| fan_out(&mut world, name, 200, BAD));
    edit(&mut world, own, [set("first", 1_000), set("held", 60_000)]);
    edit(&mut world, other, [set("free", 60_000)]);
    world.run_to(DAY + 120_000);
    assert_eq!([own, other].map(|job| world.ledger.unrecorded_beside(job)), [201, 201]);
    assert_eq!(world.ledger.timers().due_len(own, world.now), 1);
}

#[test]
fn wide_fires_of_a_schedule_take_turns_too_and_none_is_missed() {
    let mut world = world();
    let slow = Habit { lasts_ms: HOUR_MS, succeeds: false };
    let jobs = ["a/1", "a/2", "a/3", "a/4", "a/5", "a/6", "b/1"].map(|name| {
        let fan_out = json!({"shards": 10_000, "parallel_max": 1});
        add(&mut world, json!({"name": name, "schedule": "1 * * * *", "start_deadline_s": 1, "fan_out": fan_out}), slow)
    });
    let spread = |world: &World| jobs.map(|job| world.ledger.fan_outs_of(job).count());
    world.run_to(DAY + 60_000);
    assert!(spread(&world)[..6].iter().sum::<usize>() <= 4 && spread(&world)[6] == 1, "{:?}", spread(&world));
    world.run_to(DAY + 70_000);
    assert_eq!(spread(&world), [1; 7]);
}

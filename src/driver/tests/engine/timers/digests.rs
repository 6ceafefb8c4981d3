//! The count of timers that are not done, and its messages (PROTOCOL K7).

use chrono_flow_driver::notify::{Background, letter_from};
use chrono_flow_ledger::{Command, Ledger, NotificationUpdate, OccurrenceCommand, Repair, RepairAction, Request};
use chrono_flow_model::settings::TARGET;
use chrono_flow_model::{JobId, RunId};
use serde_json::json;
use uuid::Uuid;

use super::{add, edit, set, world};
use crate::notified::{BAD, GOOD, put};
use crate::world::{DAY, World};

const NOTHING: [&str; 0] = [];

/// Lets the time pass, and returns the titles of the messages since the last call.
fn told_at(world: &mut World, seconds: i64) -> Vec<String> {
    world.run_to(DAY + seconds * 1_000);
    let jobs = Vec::from_iter(world.ledger.notifications().reminders(world.now));
    world.apply(vec![Command::Occurrence(OccurrenceCommand::Remind { at: world.now, jobs })]);
    assert_eq!(Ledger::decode(&world.ledger.encode()).unwrap(), world.ledger);
    let background = Background { public_url: None, output: None, is_in_trouble: false };
    let (messages, titles) =
        world.ledger.messages().map(|(number, it)| (number, letter_from(&world.ledger, it, &background).title)).unzip();
    world.apply(vec![Command::Tell(NotificationUpdate::Arrived { messages })]);
    titles
}

fn undone(world: &World, job: JobId) -> u64 {
    world.ledger.occurrences().whole_health(job).map_or(0, |health| health.timers())
}

fn dismiss(world: &mut World, job: JobId) {
    let request = Request { id: Uuid::max(), is_named: true };
    world.apply(vec![Command::Occurrence(OccurrenceCommand::DismissTimers { at: world.now, request, job })]);
}

fn resume(world: &mut World, flows: &[RunId]) {
    let repair = |&flow: &RunId| {
        let request = Request { id: Uuid::new_v5(&flow.0, &world.ledger.applied().to_be_bytes()), is_named: false };
        let action = RepairAction::Resume { from: None };
        let repair = Repair {
            at: world.now,
            request,
            flow,
            action,
            past: None,
            checked_at: None,
            overtaken: Vec::new(),
            request_keys: Vec::new(),
            defaults: Default::default(),
        };
        Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair)))
    };
    world.apply(flows.iter().map(repair).collect());
}

#[test]
fn digests_follow_the_rule_and_come_ever_more_rarely() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "a", "notify": {"to": ["ops"], "after_failures": 2, "remind_after_s": 600}}), BAD);
    edit(&mut world, job, [5, 15, 25, 26, 150].map(|second| set(&second.to_string(), second * 1_000)));
    assert_eq!(told_at(&mut world, 10), NOTHING);
    assert_eq!(told_at(&mut world, 20), ["a: 2 timers or deliveries not done"]);
    world.take_over();
    assert_eq!(told_at(&mut world, 79), NOTHING);
    assert_eq!(told_at(&mut world, 140), ["a: 4 timers or deliveries not done"]);
    assert_eq!(told_at(&mut world, 259), NOTHING);
    assert_eq!(told_at(&mut world, 260), ["a: 5 timers or deliveries not done"]);
    assert_eq!(told_at(&mut world, 859), NOTHING);
    assert_eq!(told_at(&mut world, 860), ["a: 5 timers or deliveries not done"]);

    dismiss(&mut world, job);
    edit(&mut world, job, [set("later", 865_000)]);
    assert_eq!(told_at(&mut world, 870), ["a: 5 timers or deliveries given up"]);
    dismiss(&mut world, job);
    assert_eq!(undone(&world, job), 1, "a repeated request gives up no later failure");
}

#[test]
fn the_schedule_and_the_timers_end_only_their_own_alarms() {
    let mut world = world();
    put(&mut world, TARGET.name, "ops", &json!({"kind": "pagerduty", "url": "https://a"}));
    let job = add(&mut world, json!({"name": "a", "schedule": "0 * * * * *", "notify": {"to": ["ops"]}}), BAD);
    edit(&mut world, job, [set("good", 70_000), set("bad", 80_000), set("good again", 130_000)]);
    assert_eq!(told_at(&mut world, 65), ["a failed"]);
    world.habits.insert(job, GOOD);
    assert_eq!(told_at(&mut world, 75), NOTHING);
    world.habits.insert(job, BAD);
    assert_eq!(told_at(&mut world, 85), ["a: 1 timer or delivery not done"]);
    assert_eq!(world.ledger.occurrences().whole_health(job).unwrap().failures(), 2);
    world.habits.insert(job, GOOD);
    assert_eq!(told_at(&mut world, 135), ["a works again"]);
    assert!(world.ledger.is_in_trouble_for(job, "ops") && world.ledger.has_trouble_for("ops"), "so the incident stays open");

    world.delete(job);
    assert_eq!(told_at(&mut world, 140), ["a works again"]);
    assert_eq!(world.ledger.occurrences().jobs_in_trouble().count(), 0);
}

#[test]
fn no_success_of_another_timer_turns_a_check_green() {
    let mut world = world();
    put(&mut world, TARGET.name, "ops", &json!({"kind": "healthchecks", "url": "https://a"}));
    let root = add(&mut world, json!({"name": "a", "notify": {"to": ["ops"]}}), GOOD);
    let step = add(&mut world, json!({"name": "b", "after": ["a"]}), BAD);
    edit(&mut world, root, [set("bad", 5_000), set("good", 15_000)]);
    assert_eq!(told_at(&mut world, 10), ["a: 1 timer or delivery not done"]);
    let flows = Vec::from_iter(world.history.keys().find_map(|run| world.ledger.flow_of(*run)));
    world.habits.insert(step, GOOD);
    assert_eq!(told_at(&mut world, 20), NOTHING);
    assert!(world.ledger.has_trouble_for("ops"));
    resume(&mut world, &flows);
    assert_eq!(told_at(&mut world, 30), ["a works again"]);
    assert!(!world.ledger.has_trouble_for("ops"));
}

#[test]
fn the_count_stays_exact_beyond_the_timers_that_the_ledger_lists() {
    let mut world = world();
    let root = add(&mut world, json!({"name": "a", "overlap": "allow", "notify": {"to": ["ops"]}}), GOOD);
    let step = add(&mut world, json!({"name": "b", "overlap": "allow", "after": ["a"], "notify": {"to": ["ops"]}}), BAD);
    edit(&mut world, root, (0..1_020).map(|number| set(&number.to_string(), 5_000 + number / 60 * 1_000)));
    assert_eq!(told_at(&mut world, 50), ["a: 1020 timers or deliveries not done"]);
    let flows = Vec::from_iter(world.history.values().filter(|run| run.job_id == step).filter_map(|run| world.ledger.flow_of(run.id)));

    resume(&mut world, &flows[..60]);
    assert_eq!(told_at(&mut world, 60), NOTHING);
    assert_eq!([undone(&world, root), undone(&world, step)], [1_020; 2], "a repair that fails counts once");
    world.habits.insert(step, GOOD);
    for some in flows[1..].chunks(60) {
        resume(&mut world, some);
        world.run_to(world.now + 1_000);
    }
    assert_eq!(told_at(&mut world, 90), NOTHING);
    assert_eq!([undone(&world, root), undone(&world, step)], [1; 2]);
    resume(&mut world, &flows[..1]);
    assert_eq!(told_at(&mut world, 95), ["a: all timers and deliveries done"]);
    assert_eq!(world.ledger.occurrences().jobs_in_trouble().count(), 0);
}

#[test]
fn a_step_that_its_only_worker_cannot_run_ends_the_timer_and_is_told() {
    let mut world = world();
    let root = add(&mut world, json!({"name": "a", "same_worker": true, "notify": {"to": ["ops"]}}), GOOD);
    let step = world.create(serde_json::from_value(json!({"name": "b", "after": ["a"], "container": {"image": "x"}})).unwrap(), GOOD);
    edit(&mut world, root, [set("a", 1_000)]);
    assert_eq!(told_at(&mut world, 120).len(), 1, "{:#?}", world.diary);
    let error = world.history.values().find(|run| run.job_id == step).unwrap().error.clone().unwrap();
    assert!(error.contains("without --containers (`same_worker`"), "{error}");
    assert_eq!((undone(&world, root), world.ledger.timers().is_empty()), (1, true));
}

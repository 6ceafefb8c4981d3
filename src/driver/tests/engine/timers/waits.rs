//! Nothing drops an accepted timer, and a backlog harms nobody.

use chrono_flow_engine::gate::wait_of;
use chrono_flow_engine::timers::status::{TimerQueue, TimerWait, stall};
use chrono_flow_ledger::{Assign, Command, Forgive, Reply, Request};
use chrono_flow_model::settings::{FOLDER, LOCK, POLICY, RESTORED};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Event, JobId, Run, RunId, RunState, Trigger, WaitKind};
use serde_json::json;
use uuid::Uuid;

use super::{HOUR_MS, add, deliver, edit, set, successes, world};
use crate::notified::{BAD, GOOD, put};
use crate::world::{DAY, Habit, World};

fn three(world: &mut World, job: JobId) {
    edit(world, job, [set("c", 3_000), set("a", 1_000), set("b", 2_000)]);
}

#[track_caller]
fn assert_three_in_order(world: &World, job: JobId, from_ms: i64) {
    let runs = successes(world, job);
    assert_eq!(Vec::from_iter(runs.iter().map(|(due, _)| *due)), [1_000, 2_000, 3_000], "{:#?}", world.diary);
    assert!(runs[0].1 >= from_ms, "{runs:?}");
    assert!(world.history.values().all(|run| run.state != RunState::Skipped) && world.ledger.timers().is_empty());
}

fn backlog(world: &World, job: JobId) -> (u64, Option<TimerWait>) {
    TimerQueue::of(&world.ledger, job, world.now, 1_000_000).map(|queue| (queue.due, queue.wait)).unwrap()
}

#[test]
fn a_pause_holds_waiting_and_staged_timers() {
    for is_folder in [false, true] {
        let mut world = world();
        let job = add(&mut world, json!({"name": "a/job", "catch_up": "none", "catch_up_window_s": 60}), GOOD);
        three(&mut world, job);
        world.settle();
        let staged = world.ledger.open_runs().find(|run| run.assigned.is_some()).unwrap().id;
        if is_folder {
            put(&mut world, FOLDER.name, "a", &json!({"pause": {"reason": "r", "until": DAY + 120_000}}));
        } else {
            world.edit(job, |spec| spec.is_enabled = false);
        }
        world.run_to(DAY + 119_000);
        world.take_over();
        assert_eq!(backlog(&world, job), (3, Some(TimerWait::Paused)));
        assert_eq!(wait_of(&world.ledger, staged, world.now).unwrap().kind, WaitKind::Pause);
        world.edit(job, |spec| spec.is_enabled = true);
        world.run_to(DAY + 120_000);
        world.run_to(DAY + 121_000);
        assert_three_in_order(&world, job, 119_000);
    }
}

#[test]
fn a_pause_holds_retries_and_later_steps() {
    let mut world = world();
    let root = add(&mut world, json!({"name": "a/root", "retry": {"max_attempts": 2}}), BAD);
    let step = add(&mut world, json!({"name": "step", "after": [{"job": "a/root"}], "is_enabled": false}), GOOD);
    edit(&mut world, root, [set("a", 0)]);
    world.run_to(DAY + 50);
    world.edit(root, |spec| spec.is_enabled = false);
    world.run_to(DAY + 60_000);
    world.habits.insert(root, GOOD);
    world.edit(root, |spec| spec.is_enabled = true);

    // The leader has planned the worker before it saw the pause in the same entry.
    let retry = world.ledger.open_runs().next().unwrap().id;
    let session = world.ledger.sessions().next().unwrap().id;
    let value = Some(json!({"pause": {"reason": "r"}}).to_string().into());
    let pause = Command::Put { request: Request { id: Uuid::max(), is_named: false }, kind: FOLDER.name.into(), key: "a".into(), value };
    world.apply(vec![pause, Command::Assign { runs: vec![Assign { run: retry, session, is_late: false }] }]);
    world.run_to(DAY + 90_000);
    put(&mut world, FOLDER.name, "a", &json!({}));
    world.run_to(DAY + 200_000);
    world.edit(step, |spec| spec.is_enabled = true);
    world.run_to(DAY + 210_000);
    assert_eq!((successes(&world, root), successes(&world, step)), (vec![(0, 90_000)], vec![(0, 200_000)]));
}

#[test]
fn overlap_makes_timers_and_their_steps_take_turns_and_no_fire_replaces_them() {
    let slow = Habit { lasts_ms: 10_000, ..GOOD };
    for overlap in ["skip", "queue_one", "queue_all", "replace"] {
        let mut world = world();
        let root = add(&mut world, json!({"name": "root"}), GOOD);
        let step = add(&mut world, json!({"name": "step", "after": [{"job": "root"}], "overlap": overlap, "queue_max": 1}), slow);
        let job = add(&mut world, json!({"name": "job", "schedule": "15 0 0 * * *", "overlap": overlap, "queue_max": 1}), slow);
        three(&mut world, root);
        three(&mut world, job);
        world.run_to(DAY + 5_000);
        assert_eq!(backlog(&world, job), (2, Some(TimerWait::Overlap)));
        world.run_to(DAY + 60_000);
        assert_eq!(successes(&world, step), [(1_000, 1_100), (2_000, 11_100), (3_000, 21_100)], "{overlap}");
        let fire = (overlap != "skip").then_some((15_000, 31_000));
        let expected = Vec::from_iter([(1_000, 1_000), (2_000, 11_000), (3_000, 21_000)].into_iter().chain(fire));
        assert_eq!(successes(&world, job), expected, "{overlap}");
    }
}

#[test]
fn no_limit_ends_the_wait_for_a_lock_a_need_a_place_or_a_worker() {
    let gpu = json!({"gpu": "yes"});
    for mut spec in [
        json!({"name": "job", "locks": ["db"], "wait_max_s": 5}),
        json!({"name": "job", "needs": [{"job": "a/long", "within_s": 60}], "wait_max_s": 5}),
        json!({"name": "a/job"}),
        json!({"name": "job", "worker_selector": gpu}),
        json!({"name": "a/job", "worker_selector": gpu}),
    ] {
        let mut world = world();
        put(&mut world, LOCK.name, "db", &json!({}));
        put(&mut world, POLICY.name, "a", &json!({"runs_max": 1}));
        let long = add(&mut world, json!({"name": "a/long", "locks": ["db"]}), Habit { lasts_ms: 700_000, ..GOOD });
        spec["catch_up"] = json!("none");
        spec["catch_up_window_s"] = json!(60);
        spec["queue_max"] = json!(1);
        let job = add(&mut world, spec, GOOD);
        edit(&mut world, long, [deliver(&[1])]);
        three(&mut world, job);
        world.run_to(DAY + 690_000);
        assert!(matches!(backlog(&world, job), (3, Some(TimerWait::Run(_)))));
        world.take_over();
        world.run_to(DAY + 800_000);
        world.worker_up("gpu", [("gpu".into(), "yes".into())].into());
        world.run_to(DAY + 810_000);
        assert_three_in_order(&world, job, 700_000);
    }
}

#[test]
fn timers_wait_for_a_leader_and_for_the_end_of_a_hold() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "job", "catch_up": "none"}), GOOD);
    put(&mut world, RESTORED.name, "", &json!({"backup_at": DAY}));
    three(&mut world, job);
    world.run_to(DAY + 60_000);
    assert_eq!(backlog(&world, job), (3, Some(TimerWait::Hold)));
    world.apply(vec![Command::Resume { after: Some(world.now) }]);
    world.nobody_leads(HOUR_MS);
    world.take_over();
    world.run_to(world.now + 60_000);
    assert_three_in_order(&world, job, HOUR_MS);
}

#[test]
fn an_older_worker_gets_no_timer() {
    let mut world = world();
    put(&mut world, LOCK.name, "db", &json!({}));
    for spec in [json!({"name": "plain"}), json!({"name": "gated", "locks": ["db"]})] {
        let job = add(&mut world, spec, GOOD);
        edit(&mut world, job, [set("a", 5_000)]);
    }
    for _ in 0..3 {
        let mut fleet = world.fleet();
        fleet.sessions.values_mut().for_each(|health| health.level = 6);
        let plan = world.core.plan(&world.ledger, DAY + 5_000, &mut fleet, false);
        world.apply(plan.first.into_iter().chain(plan.others).collect());
    }
    assert_eq!(Vec::from_iter(world.ledger.open_runs().map(|run| run.assigned.is_some())), [false; 2]);
    world.run_to(DAY + 6_000);
    assert_eq!(world.starts.len(), 2);
}

#[test]
fn a_backlog_keeps_its_order_and_the_slots_busy_but_lets_fires_through() {
    let mut world = world();
    world.slots = 4;
    world.worker_up("small", [("size".into(), "s".into())].into());
    let job = add(&mut world, json!({"name": "job", "worker_selector": {"size": "s"}}), GOOD);
    let fire =
        json!({"name": "fire", "schedule": "5 * * * * *", "worker_selector": {"size": "s"}, "start_deadline_s": 2, "catch_up": "none"});
    let fire = add(&mut world, fire, GOOD);
    edit(&mut world, job, (0..599).map(|number| set(&number.to_string(), 0)));
    let runs = Vec::from_iter(world.ledger.timers().all().map(|timer| timer.run_id()));
    while world.now < DAY + 15_000 {
        world.run_to(world.now + 100);
        assert!(world.ledger.open_runs_len() < 60);
    }
    assert!(runs.iter().map(|run| world.history[run].started_at.unwrap()).is_sorted());
    assert_eq!(successes(&world, fire).len(), 1);
}

#[test]
fn requests_that_hang_hold_up_no_other_timer_of_their_job() {
    let mut world = World::new(DAY);
    world.slots = 1;
    world.worker_up("w", [].into());
    world.apply(vec![Command::Raise { level: 7 }]);
    let job = world.create(serde_json::from_value(json!({"name": "job", "http": {"url": "http://localhost/"}})).unwrap(), GOOD);
    edit(&mut world, job, (0..100).map(|number| set(&number.to_string(), 0)));
    for (s, have_started, open) in [(0, false, 16), (1, false, 16), (2, true, 32), (3, true, 48)] {
        let mut fleet = world.fleet();
        world.core.ask_back_stuck(&world.ledger, DAY + s * 1_000, &fleet, |_| have_started);
        let plan = world.core.plan(&world.ledger, DAY + s * 1_000, &mut fleet, false);
        world.apply(plan.first.into_iter().chain(plan.others).collect());
        assert_eq!(world.ledger.open_runs_len(), open);
    }
}

#[test]
fn work_that_a_wrong_clock_has_touched_runs_at_its_true_time() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "job", "overlap": "skip", "worker_selector": {"gpu": "yes"}}), GOOD);
    edit(&mut world, job, [set("a", 600_000)]);
    world.now = DAY + HOUR_MS;
    edit(&mut world, job, [deliver(&[1])]);
    world.settle();
    world.now = DAY + 10_000;
    world.settle();
    let request = Request { id: Uuid::max(), is_named: false };
    let until = world.ledger.waits_until(world.now).unwrap();
    let forgive = Forgive { request, author: "".into(), until, times: Some((world.now, world.now + 2_000)) };
    assert_eq!(world.apply(vec![Command::ForgiveClock(forgive)]), [Reply::Done]);
    world.worker_up("gpu", [("gpu".into(), "yes".into())].into());
    world.run_to(DAY + 700_000);
    assert_eq!(successes(&world, job), [(12_000, 12_000), (600_000, 600_000)]);
    assert_eq!(Vec::from_iter(world.starts.iter().map(|start| start.3)), [Trigger::Hook, Trigger::Timer]);
}

#[test]
fn the_fan_outs_of_a_frequent_schedule_starve_no_timer() {
    for overlap in ["skip", "queue_one", "queue_all", "replace"] {
        let mut world = world();
        let spec = json!({"name": "job", "schedule": "*/3 * * * * *", "fan_out": {"shards": 2}, "overlap": overlap});
        let job = add(&mut world, spec, Habit { lasts_ms: 2_000, ..GOOD });
        edit(&mut world, job, [set("a", 10_001), set("b", 10_002)]);
        world.run_to(DAY + 30_000);
        let done = world.history.values().filter(|run| run.trigger == Trigger::Timer && run.state == RunState::Succeeded);
        assert_eq!(done.count(), 2, "{overlap}: {:#?}", world.diary);
    }
}

fn stalls(world: &World, job: JobId, has_started: bool, after_ms: i64) -> Option<Event> {
    let ledger = &world.ledger;
    let rule = ledger.rule_of(ledger.packed_job(job).unwrap()).unwrap();
    let run = ledger.notifications().watched_run(ledger.open_runs_of(job).next().unwrap().id).unwrap();
    stall(ledger, &rule, &Run { started_at: has_started.then_some(world.now), ..run }, world.now + after_ms)
}

#[test]
fn a_run_that_holds_up_timers_for_an_hour_is_reported() {
    for (overlap, on, event) in [("skip", "missed", Some(Event::LongRunning)), ("skip", "failure", None), ("allow", "missed", None)] {
        let mut world = world();
        let spec = json!({"name": "a", "overlap": overlap, "notify": {"to": ["ops"], "on": [on]}});
        let job = add(&mut world, spec, Habit { lasts_ms: 9 * HOUR_MS, succeeds: true });
        three(&mut world, job);
        world.run_to(DAY + 10_000);
        assert_eq!([HOUR_MS, HOUR_MS + 1].map(|ms| stalls(&world, job, true, ms)), [None, event]);
    }
}

#[test]
fn a_paused_step_is_named_as_the_cause_and_raises_no_alarm() {
    let mut world = world();
    let root = add(&mut world, json!({"name": "a", "overlap": "skip"}), GOOD);
    let step = add(&mut world, json!({"name": "b", "after": ["a"], "is_enabled": false, "notify": {"to": ["ops"]}}), GOOD);
    three(&mut world, root);
    world.run_to(DAY + 10_000);
    assert_eq!(backlog(&world, root), (2, Some(TimerWait::Run(world.ledger.open_runs_of(step).next().unwrap().id))));
    assert_eq!(stalls(&world, step, false, 9 * HOUR_MS), None);
}

#[test]
#[should_panic = "a step was passed twice"]
fn without_turns_a_backlog_of_timers_shuts_out_the_flows() {
    mutation::switch(&[Mutation::StepsAlwaysYield]);
    timers_and_manual_runs_take_turns_with_flows_that_leave_no_gap();
}

#[test]
fn timers_and_manual_runs_take_turns_with_flows_that_leave_no_gap() {
    let edges = [("flow_end", "skip"), ("success", "queue_one"), ("success", "queue_all")];
    for ((on, overlap), locks) in edges.into_iter().flat_map(|edge| [(edge, json!([])), (edge, json!(["db"]))]) {
        let mut world = world();
        put(&mut world, LOCK.name, "db", &json!({"max": 2}));
        add(&mut world, json!({"name": "a", "schedule": "*/2 * * * * *", "overlap": "allow"}), GOOD);
        let spec = json!({"name": "b", "after": [{"job": "a", "on": on}], "overlap": overlap, "locks": locks});
        let step = add(&mut world, spec, Habit { lasts_ms: 5_000, ..GOOD });
        world.run_to(DAY + 20_500);
        let run = RunId::at(world.now, 1);
        let request = Request { id: run.0, is_named: false };
        world.apply(vec![Command::Trigger { at: world.now, request, job: step, run, session: None }]);
        edit(&mut world, step, [set("a", 21_001), set("b", 21_002)]);
        world.run_to(DAY + 60_000);

        let mut runs = Vec::from_iter(world.history.values().filter(|run| run.job_id == step && run.state == RunState::Succeeded));
        runs.sort_by_key(|run| run.started_at);
        assert!(runs.windows(2).all(|pair| pair[0].finished_at <= pair[1].started_at), "{overlap}: {:#?}", world.diary);
        let count = |trigger| runs.iter().filter(|run| run.trigger == trigger).count();
        assert_eq!([Trigger::Timer, Trigger::Manual].map(count), [2, usize::from(overlap != "skip")], "{overlap}: {:#?}", world.diary);
        let has_step = |pair: &[&Run]| pair.iter().any(|run| run.trigger == Trigger::After);
        assert!(runs.windows(2).all(has_step), "a step was passed twice: {:#?}", world.diary);
    }
}

#[test]
fn steps_that_replace_each_other_get_their_turn_in_a_backlog_of_timers() {
    let mut world = world();
    add(&mut world, json!({"name": "a", "schedule": "*/4 * * * * *", "overlap": "allow"}), GOOD);
    let step = add(&mut world, json!({"name": "b", "after": ["a"], "overlap": "replace"}), Habit { lasts_ms: 3_000, ..GOOD });
    edit(&mut world, step, (0..12).map(|key| set(&key.to_string(), 3_000)));
    world.run_to(DAY + 200_000);
    assert!(world.ledger.timers().is_empty(), "{:#?}", world.diary);
    let mut runs = Vec::from_iter(world.history.values().filter(|run| run.job_id == step && run.state == RunState::Succeeded));
    runs.sort_by_key(|run| run.started_at);
    assert!(runs.windows(4).all(|four| four.iter().any(|run| run.trigger == Trigger::After)), "{:#?}", world.diary);
}

#[test]
fn a_timer_that_waits_an_hour_for_a_slot_of_its_worker_is_reported() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "a", "notify": {"to": ["ops"]}}), Habit { lasts_ms: 9 * HOUR_MS, succeeds: true });
    edit(&mut world, job, [set("a", 1_000)]);
    world.run_to(DAY + 1_000);
    assert!(world.ledger.open_runs().all(|run| run.assigned.is_some()));
    assert_eq!([HOUR_MS, HOUR_MS + 1].map(|ms| stalls(&world, job, false, ms)), [None, Some(Event::Late)]);
    assert_eq!(stalls(&world, job, true, HOUR_MS + 1), None);
}

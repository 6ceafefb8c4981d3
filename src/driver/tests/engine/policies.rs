//! Policies and `--run-as` where they meet renames, flows, fan-outs, invitations and takeovers.

use std::collections::BTreeSet;

use chrono_flow_engine::gate::wait_of;
use chrono_flow_ledger::{Command, FlowCommand, Request};
use chrono_flow_model::settings::{ACCOUNTS, INVITATION, LOCK, POLICY, WORKER_LABELS};
use chrono_flow_model::{Accounts, Event, Invitation, JobId, Run, RunId, RunState, UnixMs, WorkerId, WorkerLimits};
use serde_json::{Value, json};
use uuid::Uuid;

use super::notified::{self, BAD, GOOD, put, told};
use super::world::{DAY, Habit, World};

const SLOW: Habit = Habit { lasts_ms: 10_000, ..GOOD };
const HANGS: Habit = Habit { lasts_ms: 3_600_000, ..GOOD };

/// An admin has labelled the worker `granted`. `claims` has labelled itself.
fn world(policy: Value) -> World {
    let mut world = notified::world();
    world.apply(vec![Command::Raise { level: 7 }]);
    world.worker_up("claims", [("team".into(), "a".into()), ("worker".into(), "granted".into())].into());
    world.worker_up("granted", [].into());
    put(&mut world, WORKER_LABELS.name, "granted/team", &"a");
    put(&mut world, POLICY.name, "a", &policy);
    world
}

/// A job that is no step and has no schedule runs once, after 10 s.
pub fn add(world: &mut World, mut spec: Value, habit: Habit) -> JobId {
    spec["command"] = json!("x");
    spec["notify"] = json!({"to": ["ops"]});
    if spec["after"].is_null() && spec["schedule"].is_null() {
        spec["schedule"] = json!("10 0 0 * * *");
    }
    world.create(serde_json::from_value(spec).unwrap(), habit)
}

fn commands(world: &World, prefix: &str) -> Vec<Run> {
    let has_run = |run: &&Run| run.job_name.starts_with(prefix) && run.started_at.is_some() && run.worker_id.is_some();
    world.history.values().filter(has_run).cloned().collect()
}

pub fn workers_of(world: &World, prefix: &str) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(commands(world, prefix).into_iter().map(|run| run.worker_id.unwrap().0)))
}

fn most_at_once(runs: &[Run]) -> usize {
    let beside = |one: &Run| runs.iter().filter(|other| other.started_at <= one.started_at && one.started_at < other.finished_at).count();
    runs.iter().map(beside).max().unwrap()
}

pub fn wait_text(world: &World, job: JobId) -> String {
    world.ledger.open_runs_of(job).find_map(|run| wait_of(&world.ledger, run.id, world.now)).unwrap().text
}

#[test]
fn steps_parts_and_retries_stay_on_the_workers_that_an_admin_has_granted() {
    for workers in [json!({"team": "a"}), json!({"worker": "granted"})] {
        let mut world = world(json!({"workers": workers}));
        // So many that placement uses its index.
        ["1", "2", "3", "4", "5", "6", "7"].into_iter().for_each(|name| assert!(world.worker_up(name, [].into())));
        add(&mut world, json!({"name": "b/root"}), GOOD);
        add(&mut world, json!({"name": "a/step", "after": [{"job": "b/root"}]}), GOOD);
        add(&mut world, json!({"name": "a/x/shards", "fan_out": {"shards": 6}}), GOOD);
        add(&mut world, json!({"name": "a/each", "fan_out": {"each_worker": true}}), GOOD);
        add(&mut world, json!({"name": "a/retried", "retry": {"max_attempts": 3}}), BAD);
        world.run_to(DAY + 12_000);
        world.take_over();
        world.run_to(DAY + 60_000);
        assert_eq!(workers_of(&world, "a/"), ["granted"]);
        assert_eq!(commands(&world, "a/").len(), 1 + 6 + 1 + 3);
    }
}

#[test]
fn a_step_does_not_follow_its_root_past_a_policy_and_that_is_told() {
    let mut world = world(json!({"workers": {"team": "a"}}));
    add(&mut world, json!({"name": "b/root", "same_worker": true, "worker_selector": {"team": "a"}}), GOOD);
    add(&mut world, json!({"name": "a/step", "after": [{"job": "b/root"}]}), GOOD);
    world.run_to(DAY + 60_000);
    let step = world.history.values().find(|run| run.job_name == "a/step").unwrap();
    assert!(step.error.as_ref().unwrap().starts_with("the worker claims is not one of the `workers`"), "{step:?}");
    assert_eq!(told(&world.ledger)[0].0, Event::Missed);
}

#[test]
fn a_staged_run_leaves_a_worker_that_loses_its_label_and_says_what_it_waits_for() {
    let mut world = world(json!({"workers": {"team": "a"}}));
    let job = add(&mut world, json!({"name": "a/x"}), GOOD);
    world.run_to(DAY + 9_000);
    assert!(world.ledger.open_runs().all(|run| run.assigned.is_some()));
    put(&mut world, WORKER_LABELS.name, "granted/team", &"b");
    world.run_to(DAY + 15_000);
    assert_eq!(wait_text(&world, job), "a worker to which an admin has granted team=a (`workers` in the policy of `a`)");
    put(&mut world, WORKER_LABELS.name, "claims/team", &"a");
    world.run_to(DAY + 20_000);
    assert_eq!(workers_of(&world, "a/"), ["claims"]);
}

#[test]
fn the_ledger_refuses_the_choices_of_a_leader_that_planned_before_a_rename_or_a_policy() {
    let mut world = world(json!({"workers": {"team": "a"}}));
    let job = add(&mut world, json!({"name": "b/x", "overlap": "allow"}), GOOD);
    world.edit(job, |spec| spec.name = "a/x".into());
    let [claims, granted] = ["claims", "granted"].map(|name| world.ledger.sessions().find(|it| it.worker.0 == name).unwrap().id);
    let runs = [1, 2].map(|number| RunId::at(DAY, number));
    for run in runs {
        world.apply(vec![Command::Trigger { at: DAY, request: Request { id: run.0, is_named: false }, job, run, session: Some(claims) }]);
    }
    assert_eq!(world.ledger.policies().runs_in("a"), 0);
    put(&mut world, POLICY.name, "a", &json!({"runs_max": 1}));
    world.apply(vec![Command::Flow(FlowCommand::Admit { at: DAY, runs: runs.map(|run| (run, granted)).into() })]);
    assert_eq!(world.ledger.policies().runs_in("a"), 1);
    world.edit(job, |spec| spec.name = "b/x".into());
    assert_eq!(world.ledger.policies().runs_in("a"), 1);
}

#[test]
fn a_worker_that_chooses_its_name_gets_only_the_labels_of_its_invitation() {
    for (invited_as, expected) in [("w-1", [true, true, true]), ("w-*", [false, false, true])] {
        let mut world = world(json!({"workers": {"team": "a"}}));
        put(&mut world, POLICY.name, "b", &json!({"workers": {"worker": "w-1"}}));
        put(&mut world, POLICY.name, "c", &json!({"workers": {"zone": "eu"}}));
        put(&mut world, WORKER_LABELS.name, "w-1/team", &"a");
        let limits = WorkerLimits { labels: [("zone".into(), "eu".into())].into(), folders: Vec::new() };
        let invitation = Invitation { worker: invited_as.into(), limits, uses_left: 1, expires_at: DAY + 1, ..Invitation::default() };
        put(&mut world, INVITATION.name, "hash", &invitation);
        let worker = WorkerId("w-1".into());
        let deletion = Command::unset(Request { id: Uuid::max(), is_named: false }, INVITATION, "hash");
        world.apply(vec![Command::Join { at: UnixMs(0), invitation: "hash".into(), worker: worker.clone(), key: "key".into() }, deletion]);
        world.take_over();
        assert_eq!(["a/x", "b/x", "c/x"].map(|job| world.ledger.workers().allows_worker(job, &worker)), expected);
    }
}

#[test]
fn nested_limits_hold_and_all_work_gets_done() {
    let mut world = world(json!({"runs_max": 3}));
    put(&mut world, POLICY.name, "a/x", &json!({"runs_max": 1}));
    add(&mut world, json!({"name": "a/bulk", "fan_out": {"shards": 40}}), SLOW);
    add(&mut world, json!({"name": "a/x/each", "fan_out": {"each_worker": true}, "start_deadline_s": 1}), SLOW);
    add(&mut world, json!({"name": "a/step", "after": [{"job": "a/x/each"}], "catch_up": "none", "start_deadline_s": 1}), SLOW);
    add(&mut world, json!({"name": "a/tick", "schedule": "*/15 * * * * *", "catch_up": "none", "start_deadline_s": 11}), GOOD);
    world.run_to(DAY + 45_000);
    world.take_over();
    world.run_to(DAY + 305_000);
    assert_eq!(["a/", "a/x/"].map(|folder| most_at_once(&commands(&world, folder))), [3, 1]);
    assert_eq!(world.history.values().find(|run| run.state != RunState::Succeeded), None);
    assert_eq!((commands(&world, "a/").len(), world.ledger.policies().runs_in("a")), (40 + 3 + 1 + 20, 0));
}

#[test]
fn a_fire_without_a_place_follows_catch_up_and_names_the_limit() {
    let mut world = world(json!({"runs_max": 1}));
    add(&mut world, json!({"name": "a/hangs", "priority": 1}), HANGS);
    let punctual = add(&mut world, json!({"name": "a/punctual", "catch_up": "none"}), GOOD);
    let patient = add(&mut world, json!({"name": "a/patient", "catch_up": "last"}), GOOD);
    world.run_to(DAY + 60_000);
    let place = "a place in the folder `a`, whose policy has `runs_max: 1`";
    assert_eq!(world.history.values().find(|run| run.job_id == punctual).unwrap().error, Some(format!("it waited 30 s for {place}")));
    assert_eq!(told(&world.ledger), [(Event::Missed, 1, "a/punctual".into())]);
    assert_eq!(wait_text(&world, patient), place);
    put(&mut world, POLICY.name, "a", &json!({}));
    world.run_to(DAY + 62_000);
    assert_eq!(commands(&world, "a/patient").len(), 1);
}

#[test]
fn a_run_that_needs_a_lock_and_a_place_is_not_overtaken_at_both_in_turn() {
    let mut world = world(json!({"runs_max": 1}));
    put(&mut world, LOCK.name, "db", &json!({"max": 1}));
    add(&mut world, json!({"name": "a/plain", "fan_out": {"shards": 20}}), Habit { lasts_ms: 2_000, ..GOOD });
    add(&mut world, json!({"name": "b/locker", "fan_out": {"shards": 20}, "locks": ["db"]}), Habit { lasts_ms: 3_100, ..GOOD });
    add(&mut world, json!({"name": "a/urgent", "schedule": "11 0 0 * * *", "locks": ["db"], "priority": 9}), GOOD);
    world.run_to(DAY + 15_000);
    assert_eq!(commands(&world, "a/urgent").len(), 1);
}

#[test]
fn a_new_limit_takes_back_the_shards_that_have_not_started() {
    let mut world = world(json!({}));
    add(&mut world, json!({"name": "a/bulk", "fan_out": {"shards": 10}}), SLOW);
    world.run_to(DAY + 9_000);
    assert_eq!(world.ledger.policies().runs_in("a"), 10);
    put(&mut world, POLICY.name, "a", &json!({"runs_max": 2}));
    world.run_to(DAY + 70_000);
    let shards = commands(&world, "a/");
    assert_eq!((shards.len(), most_at_once(&shards)), (10, 2));
}

#[test]
fn a_priority_from_before_a_policy_counts_only_up_to_its_limit() {
    let mut world = world(json!({"runs_max": 1}));
    add(&mut world, json!({"name": "a/x/loud", "priority": 9}), SLOW);
    let modest = add(&mut world, json!({"name": "a/modest", "priority": 2}), SLOW);
    put(&mut world, POLICY.name, "a/x", &json!({"priority_max": 1}));
    world.run_to(DAY + 12_000);
    assert_eq!(Vec::from_iter(world.starts.iter().map(|start| start.0)), [modest]);
}

/// The third worker has no user for the folder `a`.
fn world_with_users() -> World {
    let mut world = world(json!({}));
    for session in Vec::from_iter(world.ledger.sessions().cloned()) {
        let rule = match &*session.worker.0 {
            "granted" => ("a", "backup"),
            "claims" => ("a", "deploy"),
            _ => ("b", "deploy"),
        };
        let accounts = Accounts { own: "server".into(), rules: vec![(rule.0.into(), rule.1.into())], containers: None };
        put(&mut world, ACCOUNTS.name, &session.data_dir.to_string(), &accounts);
    }
    world
}

#[test]
fn each_worker_fails_if_a_worker_has_no_user_for_the_folder() {
    let mut world = world_with_users();
    add(&mut world, json!({"name": "a/each", "fan_out": {"each_worker": true}}), GOOD);
    world.run_to(DAY + 60_000);
    assert_eq!(workers_of(&world, "a/"), ["claims", "granted"]);
    let causes = Vec::from_iter(world.history.values().filter_map(|run| run.error.as_deref()));
    assert!(causes.iter().any(|cause| cause.ends_with("has no user for this job (--run-as)")), "{causes:?}");
    assert_eq!(told(&world.ledger), [(Event::Failure, 1, "a/each".into())]);
}

#[test]
fn runs_go_to_the_workers_that_have_their_user() {
    let mut world = world_with_users();
    add(&mut world, json!({"name": "a/shards", "fan_out": {"shards": 9}}), GOOD);
    add(&mut world, json!({"name": "c/homeless"}), BAD);
    let backup = add(&mut world, json!({"name": "a/backup", "user": "backup", "schedule": "10 * * * * *"}), GOOD);
    world.run_to(DAY + 20_000);
    assert_eq!(workers_of(&world, "a/"), ["claims", "granted"]);
    assert_eq!(workers_of(&world, "a/backup"), ["granted"]);
    assert_eq!(commands(&world, "c/").len(), 1, "it fails at once, with the words of the worker");
    world.worker_dies("granted");
    world.run_to(DAY + 75_000);
    assert_eq!(wait_text(&world, backup), "a worker whose --run-as has a user for this job");
}

#[test]
fn a_missed_run_names_no_job_of_another_team() {
    let mut world = World::new(DAY);
    world.slots = 2;
    world.worker_up("w", [].into());
    add(&mut world, json!({"name": "a/merger"}), HANGS);
    add(&mut world, json!({"name": "b/own"}), HANGS);
    add(&mut world, json!({"name": "b/tick", "schedule": "*/20 * * * * *", "catch_up": "none", "start_deadline_s": 1}), GOOD);
    world.run_to(DAY + 50_000);
    let cause = world.history.values().find_map(|run| run.error.clone()).unwrap();
    assert!(cause.contains("a job of another folder, `b/own`") && !cause.contains("merger"), "{cause}");
}

//! Setting, replacing and deleting timers, and repeating all that.

use chrono_flow_ledger::TimerResult::*;
use chrono_flow_ledger::{Change, Command, Definition, Reply, Request, TimerChange, TimerCommand, Unfit, Write};
use chrono_flow_model::settings::POLICY;
use chrono_flow_model::{TimerEdit, UnixMs, Values};
use serde_json::json;
use uuid::Uuid;

use super::{HOUR_MS, add, change, delete, deliver, edit, send, set, successes, world};
use crate::notified::{BAD, GOOD, put};
use crate::world::{DAY, World};

fn write(world: &World, change: Change) -> Command {
    let request = Request { id: Uuid::from_u64_pair(1, world.ledger.applied()), is_named: false };
    Command::Write(Write { request, author: "".into(), at: world.now, beyond: UnixMs::MIN, change, missed: None })
}

#[test]
fn a_timer_starts_once_at_its_time_even_without_a_leader_and_then_leaves_the_ledger() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "a/job"}), GOOD);
    let edits = [set("a", 10_000), set("b", 10_000), set("c", 10_000), set("b", 20_500), delete("c"), delete("c"), set("a", 10_000)];
    assert_eq!(edit(&mut world, job, edits), [Created, Created, Created, Replaced, Deleted, Missing, Repeated]);
    world.take_over();
    world.run_to(DAY + 9_000);
    world.nobody_leads(2_000);
    world.take_over();
    world.run_to(DAY + 11 * 60_000);
    assert_eq!(successes(&world, job), [(10_000, 10_000), (20_500, 20_500)]);
    let timers = world.ledger.timers();
    assert_eq!((timers.len(), timers.released_len(), timers.remembered(), world.ledger.timers().len_in("a")), (0, 0, 0, 0));
    assert_eq!((world.history.len(), world.ledger.job(job).unwrap().revision), (2, 1));
}

#[test]
fn a_change_is_too_late_only_when_a_worker_has_the_run() {
    let mut world = world();
    let staged = add(&mut world, json!({"name": "staged"}), GOOD);
    let queued = add(&mut world, json!({"name": "queued", "worker_selector": {"gpu": "yes"}}), GOOD);
    edit(&mut world, staged, [set("a", 10_000)]);
    edit(&mut world, queued, [set("a", 5_000), set("b", 5_000)]);
    world.run_to(DAY + 9_000);
    assert_eq!(edit(&mut world, staged, [delete("a"), set("a", 30_000), set("a", 10_000)]), [TooLate, TooLate, Repeated]);
    assert_eq!(world.ledger.open_runs_of(queued).count(), 1);
    assert_eq!(edit(&mut world, queued, [set("a", 30_000), delete("b")]), [Replaced, Deleted]);
    world.worker_up("gpu", [("gpu".into(), "yes".into())].into());
    world.run_to(DAY + 60_000);
    assert_eq!(successes(&world, staged), [(10_000, 10_000)]);
    assert_eq!(successes(&world, queued), [(30_000, 30_000)]);
    assert_eq!(edit(&mut world, staged, [delete("a")]), [TooLate]);
    assert_eq!(world.ledger.timers().released_len(), 0);
}

#[test]
fn a_repeated_timer_is_recognized_until_its_time_is_too_old() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "job"}), GOOD);
    assert_eq!(edit(&mut world, job, [set("a", 0), set("b", -600_000), set("c", -600_001)]), [Created, Created, TooOld]);
    world.run_to(DAY + 1_000);
    let other = TimerEdit::Set { key: "a".into(), at: DAY, parameters: Values::from([("A".into(), "b".into())]) };
    assert_eq!(edit(&mut world, job, [other, set("a", HOUR_MS)]), [TooLate, Created]);
    let mut results = Vec::new();
    for s in 590..620 {
        world.run_to(DAY + s * 1_000);
        world.take_over();
        results.extend(edit(&mut world, job, [set("a", 0)]));
    }
    results.dedup();
    assert_eq!(results, [Repeated, TooOld]);
    world.run_to(DAY + 2 * HOUR_MS);
    assert_eq!(successes(&world, job), [(-600_000, 0), (0, 0), (HOUR_MS, HOUR_MS)]);
}

#[test]
fn a_late_copy_of_a_request_never_brings_back_a_deleted_timer() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "job"}), GOOD);
    let request = change(&world, job, [set("a", HOUR_MS)]);
    send(&mut world, request.clone());
    assert_eq!(edit(&mut world, job, [delete("a")]), [Deleted]);
    world.take_over();
    assert_eq!(send(&mut world, request.clone()), Reply::Timers(vec![Created]));
    world.run_to(DAY + 60_000);
    assert_eq!(send(&mut world, request), Reply::Refused);
    assert_eq!((world.ledger.timers().len(), world.ledger.timers().remembered()), (0, 0));
}

#[test]
fn each_id_of_a_delivery_counts_for_a_day() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "job"}), GOOD);
    assert_eq!(edit(&mut world, job, [deliver(&[1, 2]), deliver(&[3]), delete("push")]), [Created, Created, Missing]);
    let run = world.ledger.timers().delivered(&[[2; 16]]).unwrap();
    assert_eq!(world.ledger.timers().of_run(job, run).unwrap().number, 1);
    world.run_to(DAY + 24 * HOUR_MS);
    world.take_over();
    assert_eq!(edit(&mut world, job, [deliver(&[4, 2])]), [Repeated]);
    assert!(world.history.contains_key(&run) && world.history.len() == 2);
    world.run_to(world.now + 5_000);
    assert_eq!(edit(&mut world, job, [deliver(&[2])]), [Created]);
}

#[test]
fn a_runner_changes_only_its_own_and_keeps_one_that_an_operator_has_moved() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "job"}), GOOD);
    edit(&mut world, job, [set("a", HOUR_MS)]);
    let other = TimerChange { owner: "blog".into(), ..change(&world, job, [set("a", HOUR_MS), set("a", 9_000), delete("a")]) };
    assert_eq!(send(&mut world, other), Reply::Timers(vec![NotOwner; 3]));
    let operator = TimerChange { owner: "ann".into(), may_change_others: true, ..change(&world, job, [set("a", 9_000)]) };
    assert_eq!(send(&mut world, operator), Reply::Timers(vec![Replaced]));
    assert_eq!(edit(&mut world, job, [delete("a")]), [Deleted]);
}

#[test]
fn timers_max_counts_the_open_timers_of_all_jobs_that_are_below_its_folder() {
    let mut world = world();
    let one = add(&mut world, json!({"name": "a/x/one"}), GOOD);
    let two = add(&mut world, json!({"name": "a/two"}), GOOD);
    edit(&mut world, one, [set("a", HOUR_MS)]);
    put(&mut world, POLICY.name, "a", &json!({"timers_max": 2}));
    let results = edit(&mut world, two, [set("a", HOUR_MS), set("b", HOUR_MS), deliver(&[1]), set("a", 0)]);
    assert_eq!(results, [Created, FolderFull, FolderFull, Replaced]);
    world.run_to(DAY + 1_000);
    assert_eq!(edit(&mut world, two, [set("b", HOUR_MS), set("c", HOUR_MS)]), [Created, FolderFull]);
    world.edit(one, |spec| spec.name = "b/one".into());
    world.take_over();
    assert_eq!(edit(&mut world, two, [deliver(&[1])]), [Created]);
}

#[test]
fn deleting_a_job_with_timers_needs_force_and_then_starts_none() {
    let mut world = world();
    let job = add(&mut world, json!({"name": "a/job"}), GOOD);
    edit(&mut world, job, [set("staged", 1_000), set("waiting", 9_000)]);
    world.settle();
    assert_eq!(world.apply(vec![write(&world, Change::Delete { job, expected: None })]), [Reply::Unfit(Unfit::HasTimers(2))]);
    world.apply(vec![write(&world, Change::ForceDelete { job, expected: None })]);
    world.run_to(DAY + 60_000);
    world.take_over();
    assert_eq!((world.starts.len(), world.ledger.timers().len_in("a"), world.ledger.timers().released_len()), (0, 0, 0));
}

#[test]
fn neither_a_timer_nor_an_edit_slips_past_the_check_of_the_other() {
    let mut world = world();
    let root = add(&mut world, json!({"name": "root"}), GOOD);
    let step = add(&mut world, json!({"name": "step", "after": [{"job": "root"}]}), GOOD);
    let mut spec = world.specs[&step].spec.clone();
    spec.parameters.insert("A".into(), None);
    let write = write(&world, Change::Replace { job: step, expected: None, definition: Definition::of(&spec, None).unwrap() });
    let checked = |up_to| vec![Command::Timer(TimerCommand::Checked { jobs: vec![root, step], up_to }), write.clone()];
    edit(&mut world, root, [set("a", HOUR_MS)]);
    assert_eq!(world.apply(checked(0))[1], Reply::Refused);
    let timer = change(&world, root, [set("b", HOUR_MS)]);
    assert_eq!(send(&mut world, timer.clone()), Reply::NotYet);
    assert!(matches!(world.apply(checked(1))[1], Reply::Written(_)));
    assert!(matches!(send(&mut world, timer), Reply::Stale { .. }));
    assert_eq!(edit(&mut world, root, [set("b", HOUR_MS)]), [Created]);
}

#[test]
fn all_steps_parts_and_retries_have_the_key_and_the_timer_ends_with_the_last() {
    let mut world = world();
    world.records_automatically = false;
    let root = add(&mut world, json!({"name": "root", "fan_out": {"shards": 2}}), GOOD);
    add(&mut world, json!({"name": "plain", "after": [{"job": "root"}]}), GOOD);
    let step = json!({"name": "step", "after": [{"job": "root"}], "parameters": {"A": null}, "retry": {"max_attempts": 2}});
    let step = add(&mut world, step, BAD);
    let parameters = Values::from([("A".into(), "b".into())]);
    edit(&mut world, root, [TimerEdit::Set { key: "order".into(), at: DAY, parameters: parameters.clone() }]);
    while !world.ledger.timers().is_empty() {
        world.run_to(world.now + 50);
        for run in world.ledger.open_runs() {
            let variables = world.ledger.variables(run.id).unwrap();
            assert!(variables["CHRONO_FLOW_KEY"] == "order" && variables.keys().all(|name| !name.contains('=')), "{variables:?}");
        }
    }
    let rows = Vec::from_iter(world.ledger.unrecorded().map(|(_, run)| world.ledger.with_parameters((**run).clone())));
    assert_eq!(Vec::from_iter(rows.iter().map(|run| run.key.as_deref())), [Some("order"); 6]);
    assert!(rows.iter().filter(|run| run.job_id == step).all(|run| run.parameters == parameters));
}

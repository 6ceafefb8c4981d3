//! Tests that sessions open one after the other: a delayed request to open one is refused (PROTOCOL C1). Also tests the orders for a
//! session.

use std::collections::BTreeMap;

use chrono_flow_engine::leases::spare_returned;
use chrono_flow_engine::staging::Staging;
use chrono_flow_ledger::{Closing, Command, ForeignRun as Stranger, OpenRun, Reply, Request};
use chrono_flow_model::{
    Edge, Epoch, JobId, JobSpec, On, OnWorkerLost, Origin, Outcome, Overlap, Reason, Run, RunId, RunState, SessionId, Trigger, UnixMs,
    Verdict, WorkerId,
};
use uuid::Uuid;

use super::notified::GOOD;
use super::world::{DAY, Habit, World};

/// The reported runs of a worker, and whether its journal is complete.
type Claims = (Vec<(RunId, Epoch)>, bool);

/// How much earlier than by the ledger's time a run may have started.
const SKEW_MS: i64 = 1_500;

/// The first session of "w".
fn opening(world: &World) -> Command {
    Command::OpenSession {
        at: world.now,
        worker: WorkerId("w".into()),
        data_dir: Uuid::from_u128(1),
        address: String::new(),
        labels: BTreeMap::new(),
        slots: 4,
        not_started: Vec::new(),
        held: Vec::new(),
        unstarted_after: UnixMs::MIN,
        previous: None,
        strangers: Vec::new(),
    }
}

fn open(world: &mut World, follows: Option<SessionId>, (holds, is_whole): Claims) -> Reply {
    let mut command = opening(world);
    if let Command::OpenSession { held, unstarted_after, previous, .. } = &mut command {
        (*held, *previous) = (holds, follows);
        *unstarted_after = if is_whole { UnixMs::MIN } else { world.now + SKEW_MS };
    }
    world.apply(vec![command]).remove(0)
}

/// A session of "w" with a run.
fn with_a_run() -> (World, SessionId, OpenRun) {
    with_a_run_at(5_000)
}

fn with_a_run_at(ms: i64) -> (World, SessionId, OpenRun) {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    let mut spec = JobSpec::new("a", "*/2 * * * * *", "c");
    spec.on_worker_lost = OnWorkerLost::Retry;
    spec.retry.max_attempts = 3;
    world.create(spec, Habit { lasts_ms: 60_000, succeeds: true });
    world.run_to(DAY + ms);
    let run = OpenRun::clone(world.ledger.open_runs().next().expect("a run is open"));
    let session = run.assigned.as_ref().expect("the worker has it").session;
    (world, session, run)
}

#[test]
fn an_outdated_order_to_open_a_session_changes_nothing() {
    for is_whole in [true, false] {
        let (mut world, first, run) = with_a_run();
        let Reply::Session(second) = open(&mut world, Some(first), (vec![(run.id, run.epoch)], true)) else {
            panic!("the session is not opened");
        };
        let before = world.ledger.clone();
        for previous in [None, Some(first)] {
            assert_eq!(open(&mut world, previous, (Vec::new(), is_whole)), Reply::Refused);
        }
        assert!(world.ledger.sessions().eq(before.sessions()) && world.ledger.open_runs().eq(before.open_runs()));
        assert_eq!(world.ledger.newest_session(Uuid::from_u128(1)), Some(second));
    }
}

#[test]
fn a_request_that_names_the_newest_session_opens_the_next_even_if_that_one_is_closed() {
    let (mut world, first, run) = with_a_run();
    world.apply(vec![Command::EndSession { at: world.now, session: first, unstarted_after: world.now }]);
    assert_eq!(open(&mut world, None, (Vec::new(), true)), Reply::Refused, "the run that it had is told of by who followed it");
    let held = vec![(run.id, run.epoch)];
    let Reply::Session(second) = open(&mut world, Some(first), (held.clone(), true)) else { panic!("the session is not opened") };
    assert_eq!(world.ledger.open_run(run.id).and_then(|run| run.assigned.as_ref()).map(|assigned| assigned.session), Some(second));
    // The answer was lost. The next session follows as usual.
    assert!(matches!(open(&mut world, Some(second), (held, true)), Reply::Session(_)));
}

#[test]
fn runs_missing_in_a_lost_journal_are_lost_if_they_may_have_started_and_are_retried_at_their_instants() {
    for (at_ms, is_lost) in [(2_400, false), (3_000, true)] {
        let (mut world, first, run) = with_a_run_at(at_ms);
        assert_eq!(run.start_at, DAY + 4_000);
        assert!(matches!(open(&mut world, Some(first), (Vec::new(), false)), Reply::Session(_)));
        let open_run = world.ledger.open_runs().next().expect("its instant has not come");
        assert_eq!(open_run.id != run.id, is_lost, "{at_ms} ms");
        assert_eq!(open_run.retry_of, is_lost.then_some(run.id));
        assert_eq!(open_run.start_at, run.scheduled_at, "not as soon as it is lost");
    }
}

#[test]
fn a_revoke_is_repeated_if_the_run_was_neither_given_back_nor_started() {
    let (_, session, run) = with_a_run();
    let mut staging = Staging::default();
    staging.look_at(run.id, Some(&run));
    assert_eq!(staging.take_orders(session).stage, [run.id]);
    staging.look_at(run.id, Some(&OpenRun { recalled: Some(Reason::Paused), ..run.clone() }));
    let asked_back = vec![(run.id, run.epoch)];
    assert_eq!(staging.take_orders(session).revoke, asked_back);
    assert!(staging.take_orders(session).is_empty(), "once is enough");
    staging.ask_again(|_| false);
    assert_eq!(staging.take_orders(session).revoke, asked_back);
    staging.ask_again(|id| id == run.id);
    assert!(staging.take_orders(session).is_empty(), "it runs");
}

/// A worker brings a run of a lost ledger, and reports its end. Returns its row.
fn bring(world: &mut World, job: JobId, trigger: Trigger, has_ended: bool, state: RunState) -> Run {
    let run = RunId::at(DAY, 7);
    let retry_of = (trigger == Trigger::Retry).then(|| RunId::at(DAY, 6));
    let origin = Origin {
        job,
        job_name: "a".into(),
        revision: 1,
        trigger,
        is_by_hand: !matches!(trigger, Trigger::Schedule | Trigger::Retry),
        retry_of,
        scheduled_at: DAY,
        attempt: if retry_of.is_some() { 2 } else { 1 },
        dies_with_lease: false,
    };
    let mut open = opening(world);
    if let Command::OpenSession { held, strangers, .. } = &mut open {
        held.push((run, 9));
        strangers.push(Stranger { run, epoch: 9, has_ended, origin });
    }
    assert!(matches!(world.apply(vec![open])[..], [Reply::Session(_)]));
    let outcome = Outcome { exit_code: Some((state == RunState::Failed).into()), ..Outcome::unstarted(state, None, world.now) };
    world.apply(vec![Command::Close { at: world.now, runs: vec![Closing { run, epoch: 9, outcome }] }]);
    world.ledger.run(run).expect("it is not recorded yet")
}

#[test]
fn runs_that_ended_under_a_lost_ledger_get_no_further_attempt() {
    for (has_ended, attempts) in [(true, 0), (false, 1)] {
        let mut world = World::new(DAY);
        let mut spec = JobSpec::new("a", "0 0 1 1 *", "c");
        spec.retry.max_attempts = 3;
        let job = world.create(spec, GOOD);
        bring(&mut world, job, Trigger::Schedule, has_ended, RunState::Failed);
        assert_eq!(world.ledger.open_runs_of(job).count(), attempts, "the lost ledger may have begun it: {has_ended}");
    }
}

#[test]
fn the_row_of_a_root_says_that_its_steps_were_lost_with_a_ledger() {
    for trigger in [Trigger::Schedule, Trigger::Manual, Trigger::Retry, Trigger::Backfill, Trigger::Repeat, Trigger::Resume] {
        for (has_step, expected) in [(true, Verdict::NO_RECORD), (false, Verdict::DONE)] {
            let mut world = World::new(DAY);
            world.apply(vec![Command::Raise { level: 7 }]);
            let root = world.create(JobSpec::new("a", "0 0 1 1 *", "c"), GOOD);
            let after = Vec::from_iter(has_step.then(|| Edge { job: "a".into(), on: On::Success }));
            world.create(JobSpec { schedule: None, after, ..JobSpec::new("b", "", "c") }, GOOD);
            world.run_to(DAY + 1_000);
            assert_eq!(Verdict::of_run(&bring(&mut world, root, trigger, false, RunState::Succeeded)), expected, "{trigger:?}");
        }
    }
}

#[test]
fn a_cancelled_run_does_not_start_when_its_worker_returns() {
    let (mut world, first, run) = with_a_run_at(2_400);
    world.apply(vec![Command::Cancel { at: world.now, run: run.id, reason: Reason::Requested }]);
    assert!(world.ledger.open_run(run.id).is_some(), "only its worker knows whether it has started");
    assert!(matches!(open(&mut world, Some(first), (Vec::new(), true)), Reply::Session(_)));
    let row = world.ledger.run(run.id).expect("it is not recorded yet");
    assert_eq!((row.state, row.started_at), (RunState::Cancelled, None));
}

#[test]
fn a_forgotten_worker_no_longer_blocks_a_job() {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    let spec = JobSpec { overlap: Overlap::Skip, on_worker_lost: OnWorkerLost::Wait, ..JobSpec::new("a", "*/10 * * * * *", "c") };
    world.create(spec, Habit { lasts_ms: 600_000, succeeds: true });
    world.run_to(DAY + 11_000);
    let run = world.ledger.open_runs().next().expect("it is running").id;
    world.worker_up("idle", BTreeMap::new());
    world.worker_dies("w");
    let forget = |at: UnixMs| vec![Command::ForgetWorker { at, worker: WorkerId("w".into()), author: "ann".into() }];
    assert_eq!(world.apply(forget(world.now)), [Reply::Refused], "its lease is still valid");
    world.run_to(DAY + 65_000);
    assert_eq!(world.starts.len(), 1);

    assert_eq!(world.apply(forget(world.now)), [Reply::Done]);
    world.run_to(DAY + 75_000);
    let row = &world.history[&run];
    assert_eq!((row.state, row.error.as_deref()), (RunState::Lost, Some("ann said that worker w is gone for good")));
    assert_eq!(world.starts.len(), 2);
}

#[test]
fn a_manual_run_that_no_worker_can_take_ends_and_names_the_missing_label() {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    let worker_selector = [("gpu".to_owned(), "yes".to_owned())].into();
    let spec = JobSpec { is_enabled: false, worker_selector, ..JobSpec::new("a", "@daily", "c") };
    let job = world.create(spec, Habit { lasts_ms: 100, succeeds: true });
    let run = RunId::at(DAY, 1);
    world.apply(vec![Command::Trigger { at: DAY, request: Request { id: run.0, is_named: false }, job, run, session: None }]);
    world.run_to(DAY + 9 * 60_000);
    assert!(world.ledger.open_run(run).is_some());
    world.run_to(DAY + 11 * 60_000);
    let row = &world.history[&run];
    assert_eq!((row.state, row.reason), (RunState::Skipped, Some(Reason::NoWorker)));
    assert!(row.error.as_deref().is_some_and(|error| error.contains("gpu=yes")), "{row:?}");
}

#[test]
fn a_run_is_not_given_up_in_the_entry_in_which_its_worker_returns_with_it() {
    let (mut world, session, run) = with_a_run();
    world.apply(vec![Command::EndSession { at: world.now, session, unstarted_after: UnixMs::MAX }]);
    let mut returns = opening(&world);
    if let Command::OpenSession { held, previous, .. } = &mut returns {
        (*held, *previous) = (vec![(run.id, run.epoch)], Some(session));
    }
    let outcome = Outcome::unstarted(RunState::Lost, Some(Reason::WorkerLost), world.now);
    let mut plan = vec![Command::Close { at: world.now, runs: vec![Closing { run: run.id, epoch: run.epoch, outcome }] }];
    spare_returned(&mut plan, std::slice::from_ref(&returns));
    world.apply([vec![returns], plan].concat());
    assert!(world.ledger.open_run(run.id).is_some_and(|run| run.assigned.as_ref().is_some_and(|to| to.session != session)));
}

//! The health of jobs over minutes: work that hangs, late successes, and the rise to level 7. Level 6 shows what each rule prevents.

use std::sync::Arc;

use chrono_flow_ledger::{Closing, Command, Ledger, NotificationUpdate, OccurrenceCommand, OpenRun, Repair, RepairAction, Request};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{
    Cause, Edge, Event, FanOut, JobId, JobSpec, Need, Notify, OccurrenceResult, On, OnWorkerLost, Outcome, Overlap, Reason, Run, RunId,
    RunState, Verdict,
};

use super::notified::{self, BAD, GOOD, job, to_ops};
use super::world::{DAY, Habit, World};

const HANGS: Habit = Habit { lasts_ms: 3_600_000, succeeds: true };

fn world(level: u32) -> World {
    let mut world = notified::world();
    world.apply(vec![Command::Raise { level }]);
    world
}

fn told(world: &World) -> Vec<String> {
    notified::told(&world.ledger).into_iter().map(|(event, _, job)| format!("{} {job}", event.name())).collect()
}

fn minutely(name: &str, overlap: Overlap) -> JobSpec {
    JobSpec { schedule: Some("0 * * * * *".into()), overlap, ..job(name, to_ops()) }
}

fn step(name: &str, parent: &str) -> JobSpec {
    JobSpec { schedule: None, after: vec![Edge { job: parent.into(), on: On::Success }], ..job(name, to_ops()) }
}

/// Level 6 says nothing about the work that `create` sets up. Level 7 tells it once, after 5 minutes.
fn assert_hanging_is_told(create: impl Fn(&mut World) -> JobId) {
    for (level, expected) in [(6, &[][..]), (7, &["missed a"])] {
        let mut world = world(level);
        let id = create(&mut world);
        world.run_to(DAY + 300_000);
        assert_eq!(told(&world), [""; 0]);
        world.take_over();
        world.run_to(DAY + 600_000);
        assert_eq!(told(&world), expected);
        assert_eq!(world.ledger.health().of(id).is_some_and(|health| health.missed().is_some()), level == 7);
    }
}

/// The ledger keeps only the newest failures, and a span of the others. Level 7 takes a failure within that span for one of them.
#[test]
fn a_slow_run_that_fails_after_many_later_ones_is_counted() {
    for (level, expected) in [(7, 29), (8, 30)] {
        let mut world = world(level);
        let id = world.create(minutely("a", Overlap::Allow), HANGS);
        world.run_to(DAY + 30 * 60_000 + 30_000);
        let mut runs: Vec<Arc<OpenRun>> = world.ledger.open_runs_of(id).cloned().collect();
        let slow = runs.remove(1);
        for run in runs.iter().chain([&slow]) {
            close(&mut world, run, RunState::Failed);
        }
        assert_eq!(world.ledger.health().failures(id), expected, "level {level}");
    }
}

#[test]
fn a_job_that_is_always_replaced_hangs() {
    assert_hanging_is_told(|world| world.create(minutely("a", Overlap::Replace), HANGS));
}

#[test]
fn a_flow_that_is_always_replaced_hangs() {
    assert_hanging_is_told(|world| {
        let root = world.create(minutely("a", Overlap::Replace), GOOD);
        world.create(step("b", "a"), HANGS);
        world.create(step("c", "b"), GOOD);
        root
    });
}

#[test]
fn the_first_step_that_is_missed_after_a_replaced_one_is_told_at_once() {
    let mut world = world(7);
    world.create(minutely("a", Overlap::Allow), GOOD);
    world.create(JobSpec { overlap: Overlap::Replace, ..step("b", "a") }, HANGS);
    world.create(step("c", "b"), GOOD);
    world.create(step("d", "c"), GOOD);
    world.run_to(DAY + 200_000);
    assert_eq!(told(&world), ["missed c"]);
}

#[test]
fn a_job_that_is_always_replaced_before_its_need_is_met_hangs() {
    assert_hanging_is_told(|world| {
        world.create(JobSpec { schedule: None, ..job("import", to_ops()) }, GOOD);
        world.create(JobSpec { needs: vec![Need { job: "import".into(), within_s: 60 }], ..minutely("a", Overlap::Replace) }, GOOD)
    });
}

#[test]
fn a_fan_out_with_one_hung_shard_hangs_and_never_succeeds() {
    assert_hanging_is_told(|world| {
        let fan_out = Some(FanOut { shards: Some(2), ..FanOut::default() });
        let id = world.create(JobSpec { fan_out, ..minutely("a", Overlap::Skip) }, HANGS);
        world.habits_of_shards.insert(0, GOOD);
        world.run_to(DAY + 200_000);
        let is_green = world.history.values().any(|run| !run.is_part() && run.state == RunState::Succeeded);
        assert_eq!(is_green, world.ledger.level() < 7);
        id
    });
}

#[test]
fn a_flow_that_takes_three_periods_does_not_hang() {
    let mut world = world(7);
    world.create(minutely("a", Overlap::Skip), Habit { lasts_ms: 130_000, ..GOOD });
    world.create(step("b", "a"), GOOD);
    world.create(step("c", "b"), Habit { lasts_ms: 70_000, ..GOOD });
    for minute in 1..20 {
        world.run_to(DAY + minute * 60_000 + 1_000);
        assert_eq!(world.ledger.health().iter().count(), 0);
    }
}

#[test]
fn a_failure_is_told_and_counted_although_its_last_retry_is_always_replaced() {
    for (level, expected, failures) in [(6, &[][..], 0), (7, &["failure a"], 20)] {
        let mut world = world(level);
        let mut spec = minutely("a", Overlap::Replace);
        spec.retry.max_attempts = 9;
        let id = world.create(spec, BAD);
        world.run_to(DAY + 21 * 60_000 + 1_000);
        assert_eq!(told(&world), expected);
        assert_eq!(world.ledger.health().failures(id), failures);
    }
}

fn close(world: &mut World, run: &OpenRun, state: RunState) {
    let reason = (state == RunState::Lost).then_some(Reason::WorkerLost);
    let outcome = Outcome { started_at: Some(run.start_at), ..Outcome::unstarted(state, reason, world.now) };
    world.apply(vec![Command::Close { at: world.now, runs: vec![Closing { run: run.id, epoch: run.epoch, outcome }] }]);
}

/// Loses the run of a job. Its worker then brings a success, before a retry can get a worker.
fn succeed_late(world: &mut World, id: JobId) {
    let run = world.ledger.open_runs_of(id).next().unwrap().clone();
    close(world, &run, RunState::Lost);
    close(world, &run, RunState::Succeeded);
}

fn repair(world: &mut World, flow: RunId, action: RepairAction) {
    let request = Request { id: uuid::Uuid::from_u128(world.ledger.applied().into()), is_named: false };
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
    world.apply(vec![Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair)))]);
}

/// Runs the flow up to this job, and loses a run of it. Returns the run and its flow.
fn lose(world: &mut World, job: JobId) -> (Arc<OpenRun>, RunId) {
    world.run_to(DAY + 65_000);
    let run = world.ledger.open_runs_of(job).find(|run| run.assigned.is_some()).unwrap().clone();
    let flow = world.ledger.flow_of(run.id).unwrap();
    close(world, &run, RunState::Lost);
    world.workers.values_mut().for_each(|worker| drop(worker.held.remove(&run.id)));
    (run, flow)
}

fn starts(world: &World, job: JobId) -> usize {
    world.starts.iter().filter(|(of, ..)| *of == job).count()
}

#[test]
fn a_resume_that_waits_does_not_repeat_a_late_success() {
    for is_from_step in [false, true] {
        let mut world = world(7);
        world.create(minutely("r", Overlap::Allow), GOOD);
        let lost = world.create(step("s", "r"), HANGS);
        let last = world.create(step("t", "s"), GOOD);
        let (run, flow) = lose(&mut world, lost);
        world.habits.insert(lost, GOOD);
        repair(&mut world, flow, RepairAction::Resume { from: is_from_step.then_some(lost) });
        close(&mut world, &run, RunState::Succeeded);
        world.run_to(DAY + 70_000);
        assert_eq!([lost, last].map(|job| starts(&world, job)), [1 + usize::from(is_from_step), 1]);
        assert_eq!(told(&world), ["failure s", "recovery s"]);
        assert_eq!(world.ledger.health(), Ledger::default().health());
    }
}

#[test]
fn a_late_success_does_not_count_after_its_roll_back() {
    for resumes_first in [false, true] {
        let mut world = world(7);
        world.create(minutely("r", Overlap::Allow), GOOD);
        let lost = world.create(step("s", "r"), HANGS);
        let undo = world.create(JobSpec { after: vec![Edge { job: "s".into(), on: On::Failure }], ..step("undo", "s") }, GOOD);
        let (run, flow) = lose(&mut world, lost);
        let row = Run { state: RunState::Succeeded, reason: None, ..world.ledger.run(run.id).unwrap() };
        world.habits.insert(lost, GOOD);
        world.run_to(DAY + 70_000);
        assert_eq!(starts(&world, undo), 1);

        if resumes_first {
            repair(&mut world, flow, RepairAction::Resume { from: None });
        }
        world.apply(vec![Command::Correct { at: world.now, run: Box::new(row) }]);
        assert_eq!(Verdict::of_run(&world.ledger.run(run.id).unwrap()), Verdict::new(OccurrenceResult::Failed, Cause::RolledBack));
        assert_eq!(told(&world), ["failure s"]);
        if !resumes_first {
            repair(&mut world, flow, RepairAction::Resume { from: None });
        }
        world.run_to(DAY + 75_000);
        assert_eq!(starts(&world, lost), 2);
        assert_eq!(told(&world), ["failure s", "recovery s"]);
    }
}

#[test]
fn a_resume_keeps_the_successes_from_before_a_repeat_that_never_started() {
    let mut world = world(7);
    let root = world.create(minutely("r", Overlap::Allow), GOOD);
    let failing = world.create(step("s", "r"), BAD);
    world.run_to(DAY + 65_000);
    let flow = world.ledger.flow_of(world.history.values().find(|run| run.job_id == failing).unwrap().id).unwrap();
    repair(&mut world, flow, RepairAction::Resume { from: Some(root) });
    world.apply(vec![Command::Cancel { at: world.now, run: flow, reason: Reason::Requested }]);
    world.habits.insert(failing, GOOD);
    repair(&mut world, flow, RepairAction::Resume { from: None });
    world.run_to(DAY + 70_000);
    assert_eq!([root, failing].map(|job| starts(&world, job)), [1, 2]);
    assert_eq!(told(&world), ["failure s", "recovery s"]);
}

#[test]
#[should_panic = "recovery s"]
fn the_late_success_is_lost_if_such_a_repair_replaces_the_flow() {
    mutation::switch(&[Mutation::UnstartedRepairReplaces]);
    a_late_success_counts_if_the_repair_of_its_flow_never_starts();
}

#[test]
fn a_late_success_counts_if_the_repair_of_its_flow_never_starts() {
    for (is_repeat, is_during_repair, repairs) in [(false, false, 1), (false, true, 1), (true, false, 2), (true, true, 2)] {
        let mut world = world(7);
        let root = world.create(minutely("r", Overlap::Allow), GOOD);
        let lost = world.create(step("s", "r"), HANGS);
        let (run, flow) = lose(&mut world, lost);
        for number in 1..=repairs {
            repair(&mut world, flow, if is_repeat { RepairAction::RepeatFrom(vec![root]) } else { RepairAction::Resume { from: None } });
            if is_during_repair && number == repairs {
                close(&mut world, &run, RunState::Succeeded);
                world.ledger = Ledger::decode(&world.ledger.encode()).unwrap();
            }
            world.apply(vec![Command::Cancel { at: world.now, run: flow, reason: Reason::Requested }]);
        }
        if !is_during_repair {
            close(&mut world, &run, RunState::Succeeded);
        }
        assert_eq!(told(&world), ["failure s", "recovery s"]);
        assert_eq!(world.ledger.health(), Ledger::default().health());

        repair(&mut world, flow, RepairAction::Resume { from: None });
        assert_eq!(world.ledger.open_flows().count(), 0, "no step is left to run");
    }
}

#[test]
fn a_late_success_lets_an_open_flow_go_on_and_is_told_for_one_that_has_ended() {
    let cases: [(u32, OnWorkerLost, usize, &[&str]); 3] = [
        (6, OnWorkerLost::Retry, 0, &[]),
        (7, OnWorkerLost::Retry, 1, &[]),
        (7, OnWorkerLost::Wait, 0, &["failure s", "recovery s", "failure r"]),
    ];
    for (level, on_worker_lost, starts, expected) in cases {
        let mut world = world(level);
        world.create(minutely("r", Overlap::Allow), GOOD);
        let lost = world.create(JobSpec { on_worker_lost, ..step("s", "r") }, HANGS);
        let last = world.create(step("t", "s"), GOOD);
        world.run_to(DAY + 65_000);
        succeed_late(&mut world, lost);
        world.run_to(DAY + 70_000);
        assert_eq!(world.starts.iter().filter(|(job, ..)| *job == last).count(), starts);
        assert_eq!(told(&world), expected);
    }
}

#[test]
fn the_rise_to_level_7_repeats_no_message_and_keeps_each_alarm_and_count() {
    let mut world = world(6);
    let failing = world.create(minutely("failing", Overlap::Allow), BAD);
    let counting = JobSpec { notify: Notify { after_failures: Some(9), ..to_ops() }, ..minutely("counting", Overlap::Allow) };
    world.create(counting, BAD);
    let hanging = world.create(minutely("hanging", Overlap::Skip), Habit { lasts_ms: 450_000, ..GOOD });
    world.create(minutely("root", Overlap::Allow), GOOD);
    let step = world.create(step("step", "root"), BAD);
    world.run_to(DAY + 430_000);
    assert_eq!(told(&world), ["failure failing", "failure step", "missed hanging"]);

    world.apply(vec![Command::Raise { level: 7 }]);
    world.take_over();
    world.run_to(DAY + 530_000);
    assert_eq!(told(&world).len(), 3, "the end of the hung run is no recovery");
    assert_eq!(world.ledger.health().failures(failing), 8);

    world.habits.extend([failing, hanging, step].map(|id| (id, GOOD)));
    world.run_to(DAY + 550_000);
    let mut later = told(&world).split_off(3);
    later.sort();
    assert_eq!(later, ["failure counting", "recovery failing", "recovery hanging", "recovery step"]);
}

#[test]
fn a_failure_from_before_the_rise_is_told_if_its_retry_never_starts() {
    let mut world = world(6);
    let mut spec = minutely("a", Overlap::Allow);
    spec.retry.max_attempts = 2;
    let id = world.create(spec, BAD);
    world.run_to(DAY + 60_500);
    world.apply(vec![Command::Raise { level: 7 }]);
    world.edit(id, |spec| spec.is_enabled = false);
    world.run_to(DAY + 62_000);
    assert!(world.ledger.was_told(id, Event::Failure));
}

#[test]
fn a_job_that_has_recovered_leaves_no_health_in_the_ledger() {
    let mut world = world(7);
    let root = world.create(minutely("a", Overlap::Allow), BAD);
    world.create(step("b", "a"), GOOD);
    world.run_to(DAY + 70_000);
    assert_eq!(world.ledger.health().iter().count(), 2);
    world.habits.insert(root, GOOD);
    world.run_to(DAY + 130_000);
    assert_eq!(told(&world), ["failure a", "recovery a"]);
    assert_eq!(world.ledger.health(), Ledger::default().health());
}

#[test]
fn a_flow_that_the_ledger_has_lost_is_a_broken_invariant() {
    let mut world = world(7);
    let root = world.create(minutely("a", Overlap::Allow), HANGS);
    world.create(step("b", "a"), GOOD);
    world.run_to(DAY + 61_000);
    mutation::switch(&[Mutation::SnapshotWithoutGroups]);
    let mut ledger = Ledger::decode(&world.ledger.encode()).unwrap();
    mutation::switch(&[]);
    let run = ledger.open_runs_of(root).next().unwrap();
    let closing = Closing { run: run.id, epoch: run.epoch, outcome: Outcome::unstarted(RunState::Succeeded, None, world.now) };
    ledger.apply(ledger.applied() + 1, vec![Command::Close { at: world.now, runs: vec![closing] }], &mut Vec::new());
    assert_eq!(ledger.occurrences().broken_invariant(), Some((world.now, "a flow or a fan-out is missing")));
}

#[test]
fn older_failures_that_end_together_after_a_success_open_no_alarm() {
    let mut world = world(7);
    let mut spec = minutely("a", Overlap::Allow);
    spec.retry.max_attempts = 2;
    spec.retry.backoff_s = 300;
    let id = world.create(spec, BAD);
    world.run_to(DAY + 130_000);
    world.habits.insert(id, GOOD);
    world.run_to(DAY + 190_000);
    world.edit(id, |spec| spec.is_enabled = false);
    assert_eq!(told(&world), ["failure a", "failure a"]);
    assert_eq!(world.ledger.health(), Ledger::default().health());
}

/// Returns the reminders that are due.
fn remind(world: &mut World) -> Vec<String> {
    let known = told(world).len();
    let jobs = world.ledger.notifications().reminders(world.now).collect();
    world.apply(vec![Command::Occurrence(OccurrenceCommand::Remind { at: world.now, jobs })]);
    told(world).split_off(known)
}

#[test]
fn a_target_is_reminded_once_whichever_jobs_of_a_flow_ask_for_it() {
    for (reminding, expected) in [("a", "failure a"), ("b", "failure b"), ("c", "missed c"), ("abc", "failure b")] {
        let mut world = world(7);
        for (mut spec, habit) in [(minutely("a", Overlap::Allow), GOOD), (step("b", "a"), BAD), (step("c", "b"), GOOD)] {
            spec.notify.remind_after_s = reminding.contains(&*spec.name).then_some(10);
            world.create(spec, habit);
        }
        world.run_to(DAY + 80_000);
        assert_eq!(remind(&mut world), [expected]);
    }
}

#[test]
fn a_flow_that_has_failed_and_is_open_at_the_rise_puts_its_root_in_trouble() {
    let mut world = world(6);
    let root = world.create(minutely("a", Overlap::Allow), GOOD);
    world.create(step("b", "a"), BAD);
    world.create(step("c", "a"), Habit { lasts_ms: 20_000, ..GOOD });
    world.run_to(DAY + 70_000);
    world.apply(vec![Command::Raise { level: 7 }]);
    world.run_to(DAY + 90_000);
    assert_eq!(world.ledger.health().failures(root), 1);
    assert_eq!(told(&world), ["failure b"]);
}

#[test]
fn a_run_that_hung_after_a_failure_is_no_recovery_after_the_rise() {
    let mut world = world(6);
    let id = world.create(minutely("a", Overlap::Skip), BAD);
    world.run_to(DAY + 70_000);
    world.habits.insert(id, Habit { lasts_ms: 450_000, ..GOOD });
    world.run_to(DAY + 560_000);
    world.apply(vec![Command::Raise { level: 7 }]);
    world.run_to(DAY + 580_000);
    assert_eq!(told(&world), ["failure a", "missed a"]);
}

#[test]
fn a_part_that_succeeds_late_counts_for_its_open_fan_out() {
    let mut world = world(7);
    let fan_out = Some(FanOut { shards: Some(2), ..FanOut::default() });
    let sum = world.create(JobSpec { fan_out, ..minutely("sum", Overlap::Allow) }, Habit { lasts_ms: 20_000, ..GOOD });
    let send = world.create(step("send", "sum"), GOOD);
    let (part, _) = lose(&mut world, sum);
    close(&mut world, &part, RunState::Succeeded);
    world.run_to(DAY + 90_000);
    assert_eq!(told(&world), [""; 0]);
    assert_eq!(starts(&world, send), 1);
}

/// The leader reports `long_running` only for a run whose start it knows.
#[test]
fn skips_behind_a_stuck_run_are_told_unless_it_was_reported_as_long_running() {
    for (has_started, expected) in [(true, "long_running a"), (false, "missed a")] {
        let mut world = world(7);
        let notify = Notify { on: Some(vec![Event::Missed, Event::LongRunning]), long_running_after_s: Some(600), ..to_ops() };
        let id = world.create(JobSpec { notify, ..minutely("a", Overlap::Skip) }, HANGS);
        world.run_to(DAY + 665_000);
        assert_eq!(told(&world), [""; 0]);
        if has_started {
            let runs = world.ledger.open_runs_of(id).map(|run| (run.id, Event::LongRunning, Some(run.start_at))).collect();
            world.apply(vec![Command::Tell(NotificationUpdate::Runs { at: world.now, runs })]);
        }
        world.run_to(DAY + 1_100_000);
        assert_eq!(told(&world), [expected]);
    }
}

#[test]
fn the_rise_to_level_8_keeps_the_undone_due_times_of_a_job_in_trouble() {
    let mut world = world(7);
    let id = world.create(JobSpec { schedule: Some("0 1 0,2 * * *".into()), ..job("a", to_ops()) }, BAD);
    world.run_to(DAY + 70_000);
    world.apply(vec![Command::Raise { level: 8 }]);
    assert_eq!(world.ledger.occurrences().passed_undone_times().count(), 0, "its health still names the time");
    world.take_over();
    world.habits.insert(id, GOOD);
    world.run_to(DAY + 7_270_000);
    assert_eq!(told(&world), ["failure a", "recovery a"]);
    assert_eq!(Vec::from_iter(world.ledger.occurrences().passed_undone_times()), [(id, DAY + 60_000)]);

    // The time is shown as long as a flow is kept.
    for (days, count) in [(6, 1), (8, 0)] {
        world.now = DAY + days * 86_400_000 + 3_600_000;
        world.run_to(world.now + 5_000);
        assert_eq!(world.ledger.occurrences().passed_undone_times().filter(|(_, due)| *due == DAY + 60_000).count(), count);
    }
}

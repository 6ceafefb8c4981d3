//! The leader's part of the notifications: it watches the clock and the cluster, and delivers the messages.

use chrono_flow_ledger::deadline::{Day, DeadlineUpdate, DueWork, Progress, Watch};
use chrono_flow_ledger::{Command, Ledger, NotificationUpdate, OccurrenceCommand};
use chrono_flow_model::level::STAYS;
use chrono_flow_model::{ClusterTrouble, Event, JobId, Times, TroubleCode, UnixMs, Verdict};

use crate::world::{TARGETS, World, job_ids};

/// One delivery must not end a flood.
const DELIVERIES_MAX: usize = 60;

pub fn slow_runs(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let open = ledger.open_runs().map(|run| run.id).chain(ledger.open_flows().map(|(flow, _)| flow));
    let mut runs = Vec::new();
    for id in world.dice.some_of(35, open) {
        let event = world.dice.pick(&[Event::Late, Event::LongRunning, Event::Overdue]);
        let started_at = if event == Event::Late { None } else { world.dice.maybe(80, &[world.now - 5_000]) };
        runs.push((id, event, started_at));
    }
    if !runs.is_empty() {
        entry.push(Command::Tell(NotificationUpdate::Runs { at: world.now, runs }));
    }
}

pub fn cluster(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let at = world.now;
    // Many troubles of one kind share a message.
    let silent_workers = (0..world.dice.pick(&[0, 0, 1, 2, 7])).map(|number| format!("worker_silent w-{number}"));
    let others = ["database_down".to_owned(), format!("{} chat", TroubleCode::TargetFailing.name())];
    let codes = world.dice.some_of(40, others).into_iter().chain(silent_workers);
    let troubles = Vec::from_iter(codes.map(|code| trouble(code, at)));
    if ledger.level() >= STAYS && world.dice.chance(85) {
        let given_up = world.dice.some_of(25, ledger.cluster_troubles().map(|trouble| trouble.code.clone()));
        entry.push(Command::Tell(NotificationUpdate::ClusterAlarms { at, troubles, given_up }));
    } else {
        entry.push(Command::Tell(NotificationUpdate::Cluster { at, troubles }));
    }
}

pub fn trouble(code: String, since: UnixMs) -> ClusterTrouble {
    ClusterTrouble { code: code.into(), since, sentence: "It fails.".into(), advice: "Look.".into() }
}

pub fn deliver(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let messages = world.dice.some_of(85, ledger.messages().take(DELIVERIES_MAX).map(|(number, _)| number));
    if messages.is_empty() {
        return;
    }
    entry.push(Command::Tell(match world.dice.within(0..=9) {
        0 => NotificationUpdate::Failing { target: world.dice.pick(&TARGETS).into(), at: world.now, why: "it timed out".into() },
        1 => NotificationUpdate::GivenUp { messages },
        2 => NotificationUpdate::Seal { messages },
        _ => NotificationUpdate::Arrived { messages },
    }));
}

pub fn remind(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    entry.push(Command::Occurrence(OccurrenceCommand::Remind { at: world.now, jobs: world.dice.some_of(85, job_ids(ledger)) }));
}

pub fn overdue_steps(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let Some((flow, group)) = world.dice.one_of(ledger.open_flows()) else { return };
    let steps = world.dice.some_of(50, (1..=group.members.len() as u32).map(|step| (flow, step)));
    entry.push(Command::Occurrence(OccurrenceCommand::Overdue { at: world.now, steps }));
}

/// Begins and judges the days of `finish_by`. They last only seconds, so that a history has many.
pub fn deadlines(world: &mut World, ledger: &Ledger, entry: &mut Vec<Command>) {
    let mut jobs = Vec::new();
    for (job, watch) in ledger.watches().iter() {
        if let Some(update) = deadline_update(world, job, watch) {
            jobs.push((job, watch.version, update));
        }
    }
    if !jobs.is_empty() {
        entry.push(Command::Tell(NotificationUpdate::Deadlines { at: world.now, jobs }));
    }
}

fn deadline_update(world: &mut World, job: JobId, watch: &Watch) -> Option<DeadlineUpdate> {
    let now = world.now;
    let deadline = now + world.dice.pick(&[8_000, 30_000]);
    let first_day = DeadlineUpdate::Begin(Day { since: now - 10_000, deadline });
    let Some(day) = watch.day else { return Some(first_day) };
    // The clock was set back.
    if now < day.since {
        return Some(first_day);
    }
    if watch.needs_history() && world.dice.chance(75) {
        return Some(recall_day(world, job, day));
    }
    if now < day.deadline {
        return None;
    }
    let undecided = world.dice.maybe(15, &[day.deadline - 1]);
    Some(DeadlineUpdate::Judge { next: Day { since: day.deadline, deadline }, undecided })
}

fn recall_day(world: &World, job: JobId, day: Day) -> DeadlineUpdate {
    let mut results = Vec::new();
    for row in world.rows.iter().filter(|row| row.job_id == job && day.contains(row.scheduled_at)) {
        let verdict = Verdict::of_run(row);
        if let Some(progress) = Progress::of(verdict, true, row.finished_at.unwrap_or(world.now)) {
            results.push(DueWork { times: Times::one(row.scheduled_at), run: Some(row.id), verdict, progress });
        }
    }
    let ends = results.iter().filter_map(DueWork::done_at).collect();
    DeadlineUpdate::Recall { since: day.since, results, ends }
}

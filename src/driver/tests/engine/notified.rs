//! Tests of notifications: the messages in the ledger, and the order in which the leader sends them.

use std::collections::BTreeMap;

use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::notify_queue::{Next, NotifyQueue as Desk, Outcome};
use chrono_flow_ledger::{About, Command, Ledger, NotificationUpdate as Tell, Request};
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::{Announcements, ClusterTrouble, EnvValue, Event, Folder, JobId, JobSpec, Notify, Target, TargetKind};
use uuid::Uuid;

use super::world::{DAY, Habit, World};

pub const GOOD: Habit = Habit { lasts_ms: 100, succeeds: true };
pub const BAD: Habit = Habit { lasts_ms: 100, succeeds: false };

pub fn put(world: &mut World, kind: &str, key: &str, value: &impl serde::Serialize) {
    let request =
        Request { id: Uuid::new_v5(&Uuid::nil(), format!("{kind} {key} {}", world.ledger.applied()).as_bytes()), is_named: false };
    let value = Some(serde_json::to_string(value).unwrap().into());
    world.apply(vec![Command::Put { request, kind: kind.into(), key: key.into(), value }]);
}

/// A ledger of level 3 with a worker and a target.
pub fn world() -> World {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    world.apply(vec![Command::Raise { level: 3 }]);
    put(&mut world, TARGET.name, "ops", &Target { kind: TargetKind::Slack, url: Some(EnvValue::from("https://a")), ..Target::default() });
    world
}

pub fn to_ops() -> Notify {
    Notify { to: Some(vec!["ops".into()]), ..Notify::default() }
}

pub fn job(name: &str, notify: Notify) -> JobSpec {
    JobSpec { notify, ..JobSpec::new(name, "*/10 * * * * *", "true") }
}

/// The waiting messages: event, number of runs, and first job.
pub fn told(ledger: &Ledger) -> Vec<(Event, u64, String)> {
    let told = |about: &About| match about {
        About::Jobs { event, count, runs, .. } => Some((*event, *count, runs[0].0.job_name.clone())),
        About::Cluster { .. } => None,
    };
    ledger.messages().filter_map(|(_, message)| told(&message.about)).collect()
}

#[test]
fn a_job_that_breaks_and_recovers_leaves_two_messages_whoever_leads() {
    let mut world = world();
    let id = world.create(job("a", to_ops()), BAD);
    world.create(job("quiet", Notify::default()), BAD);
    world.run_to(DAY + 25_000);
    world.take_over();
    world.run_to(DAY + 35_000);
    assert_eq!(told(&world.ledger), [(Event::Failure, 1, "a".into())]);
    world.habits.insert(id, GOOD);
    world.run_to(DAY + 65_000);
    assert_eq!(told(&world.ledger), [(Event::Failure, 1, "a".into()), (Event::Recovery, 1, "a".into())]);
    let ids: Vec<Uuid> = world.ledger.messages().map(|(_, message)| message.id).collect();
    assert!(ids[0] != ids[1]);
    let messages = world.ledger.messages().map(|(number, _)| number).collect();
    world.apply(vec![Command::Tell(Tell::Arrived { messages })]);
    assert_eq!((told(&world.ledger), world.ledger.standing("ops").waiting), (vec![], 0));
}

#[test]
fn a_retried_run_is_notified_only_after_its_last_attempt() {
    let mut world = world();
    let mut spec = job("a", to_ops());
    (spec.retry.max_attempts, spec.retry.backoff_s, spec.schedule) = (3, 1, Some("0 * * * * *".into()));
    world.create(spec, BAD);
    world.run_to(DAY + 61_000);
    assert_eq!((world.history.len(), told(&world.ledger)), (1, vec![]));
    world.run_to(DAY + 70_000);
    assert_eq!((world.history.len(), told(&world.ledger)), (3, vec![(Event::Failure, 1, "a".into())]));
}

#[test]
fn missed_runs_are_reported_in_one_message() {
    let mut world = world();
    let spec = JobSpec { catch_up: chrono_flow_model::CatchUp::None, ..job("a", to_ops()) };
    world.create(spec, GOOD);
    world.run_to(DAY + 5_000);
    world.nobody_leads(600_000);
    world.take_over();
    world.run_to(DAY + 606_000);
    // The last runs are in time.
    assert_eq!(told(&world.ledger), [(Event::Missed, 1, "a".into()), (Event::Recovery, 1, "a".into())]);
}

#[test]
fn a_storm_in_a_folder_is_one_message_with_a_count() {
    let mut world = world();
    put(&mut world, FOLDER.name, "f", &Folder { notify: to_ops(), ..Folder::default() });
    for number in 0..30 {
        world.create(job(&format!("f/g/{number}"), Notify::default()), BAD);
    }
    world.create(job("f/own", Notify { after_failures: Some(2), ..Notify::default() }), BAD);
    world.run_to(DAY + 15_000);
    let [(Event::Failure, 30, _)] = told(&world.ledger)[..] else { panic!("{:?}", told(&world.ledger)) };
    let (number, message) = world.ledger.messages().next().map(|(number, message)| (number, message.clone())).unwrap();
    assert!(message.is_open && matches!(&message.about, About::Jobs { runs, .. } if runs.len() == 20));
    // Runs after the message was closed go into another one.
    world.apply(vec![Command::Tell(Tell::Seal { messages: vec![number] })]);
    world.run_to(DAY + 25_000);
    assert_eq!(told(&world.ledger)[1], (Event::Failure, 1, "f/own".into()));
}

#[test]
fn beyond_the_limit_messages_are_counted_and_none_is_lost() {
    let mut world = world();
    put(&mut world, ANNOUNCEMENTS.name, "", &Announcements { cluster_to: vec!["ops".into()], ..Announcements::default() });
    let trouble = |code: usize| ClusterTrouble { code: code.to_string().into(), since: DAY, sentence: "s".into(), advice: "a".into() };
    world.apply(vec![Command::Tell(Tell::Cluster { at: DAY, troubles: (0..2_000).map(trouble).collect() })]);
    for number in 0..30 {
        world.create(job(&format!("{number}"), to_ops()), BAD);
    }
    world.run_to(DAY + 15_000);
    assert_eq!(world.ledger.messages().count(), 2_001);
    assert!(matches!(told(&world.ledger)[..], [(Event::Failure, 30, _)]), "{:?}", told(&world.ledger));
}

#[test]
fn the_start_and_end_of_each_cluster_trouble_are_notified_once() {
    let mut world = world();
    put(&mut world, ANNOUNCEMENTS.name, "", &Announcements { cluster_to: vec!["ops".into()], ..Announcements::default() });
    let trouble = |code: &str| ClusterTrouble { code: code.into(), since: DAY, sentence: "s".into(), advice: "a".into() };
    let mut tell = |codes: &[&str]| {
        let troubles = codes.iter().map(|code| trouble(code)).collect();
        world.apply(vec![Command::Tell(Tell::Cluster { at: DAY, troubles })]);
        world.ledger.messages().count()
    };
    assert_eq!([tell(&["a"]), tell(&["a"]), tell(&["a", "b"]), tell(&["b"]), tell(&[]), tell(&[])], [1, 1, 2, 3, 4, 4]);
}

#[test]
fn many_alarms_share_a_message_and_one_that_is_given_up_is_no_recovery() {
    let mut world = world();
    world.apply(vec![Command::Raise { level: 7 }]);
    put(&mut world, ANNOUNCEMENTS.name, "", &Announcements { cluster_to: vec!["ops".into()], ..Announcements::default() });
    let alarm = |code: String| ClusterTrouble { sentence: code.clone().into(), code: code.into(), since: DAY, advice: "a".into() };
    let mut tell = |workers: std::ops::Range<u32>, given_up: &[&str]| {
        let troubles = workers.map(|number| format!("worker_away w{number}")).chain(["database_away".into()]).map(alarm).collect();
        let (before, given_up) = (world.ledger.messages().count(), given_up.iter().map(|code| (*code).into()).collect());
        world.apply(vec![Command::Tell(Tell::ClusterAlarms { at: DAY, troubles, given_up })]);
        let said = |about: &About| match about {
            About::Cluster { trouble, is_over } => (trouble.sentence.chars().take(36).collect::<String>(), *is_over),
            About::Jobs { .. } => unreachable!("there are no jobs"),
        };
        Vec::from_iter(world.ledger.messages().skip(before).map(|(_, message)| said(&message.about)))
    };
    assert_eq!(tell(0..100, &[]), [("database_away".into(), false), ("worker_away w0. The same for 99 more".into(), false)]);
    assert_eq!(tell(0..100, &[]), []);
    assert_eq!(tell(0..98, &["worker_away w99"]), [("Given up: worker_away w99".into(), false), ("worker_away w98".into(), true)]);
    assert_eq!(tell(0..0, &[]), [("worker_away w0. The same for 97 more".into(), true)]);
}

#[test]
fn each_wave_of_alarms_opens_its_own_incident_and_giving_up_opens_none() {
    let mut world = world();
    world.apply(vec![Command::Raise { level: 7 }]);
    put(&mut world, TARGET.name, "ops", &Target { kind: TargetKind::Pagerduty, ..Target::default() });
    put(&mut world, ANNOUNCEMENTS.name, "", &Announcements { cluster_to: vec!["ops".into()], ..Announcements::default() });
    let code = |number: i64| Box::<str>::from(format!("worker_away w{number}"));
    let alarm = |number| ClusterTrouble { code: code(number), since: DAY + number, sentence: "s".into(), advice: "a".into() };
    for (open, given_up) in [(0..6, 0..0), (0..0, 0..6), (10..16, 0..0)] {
        let (troubles, given_up) = (open.map(alarm).collect(), given_up.map(code).collect());
        world.apply(vec![Command::Tell(Tell::ClusterAlarms { at: DAY, troubles, given_up })]);
    }
    let about = Vec::from_iter(world.ledger.messages().map(|(_, message)| &message.about));
    let [About::Cluster { trouble: first, is_over: false }, About::Cluster { trouble: second, is_over: false }] = about[..] else {
        panic!("{about:?}")
    };
    assert_ne!(first.code, second.code);
}

// ---- the leader

/// Seconds after the messages were created.
fn at(seconds: i64) -> Reading {
    Reading { wall: DAY + 20_000 + seconds * 1_000, boot_ms: 1_000_000 + seconds * 1_000 }
}

fn ended(desk: &mut Desk, ledger: &Ledger, number: u64, outcome: Outcome, seconds: i64) {
    let message = ledger.message(number).unwrap().clone();
    desk.ended(number, &message, outcome, at(seconds).boot_ms);
}

fn send(messages: &[u64]) -> Next {
    Next { send: messages.to_vec(), ..Next::default() }
}

#[test]
fn a_failing_target_is_retried_with_growing_delays() {
    let mut world = world();
    for number in 0..6 {
        world.create(job(&format!("{number}"), to_ops()), BAD);
    }
    world.run_to(DAY + 15_000);
    let (ledger, mut desk) = (world.ledger.clone(), Desk::default());
    assert_eq!(desk.next(&ledger, at(0)), send(&[1, 2, 3, 4]));
    assert_eq!(desk.next(&ledger, at(0)), send(&[]), "they are on their way");
    (1..=4).for_each(|number| ended(&mut desk, &ledger, number, Outcome::Away, 0));
    assert_eq!((desk.next(&ledger, at(0)), desk.next(&ledger, at(1))), (send(&[]), send(&[1])), "one finds out");
    for (failed, back) in [(1, 3), (3, 7), (7, 15), (15, 24)] {
        ended(&mut desk, &ledger, 1, Outcome::Away, failed);
        assert_eq!(desk.next(&ledger, at(failed + 1)), send(&[]));
        assert_eq!(desk.next(&ledger, at(back)), if back == 24 { send(&[]) } else { send(&[1]) });
    }
    assert_eq!(desk.next(&ledger, at(31)), send(&[1]));
    ended(&mut desk, &ledger, 1, Outcome::Arrived, 31);
    assert_eq!(desk.next(&ledger, at(31)), send(&[2, 3, 4, 5]), "1 has arrived, though the ledger does not know yet");
    ended(&mut desk, &ledger, 2, Outcome::Refused, 31);
    assert_eq!(desk.next(&ledger, at(31)), send(&[6]), "one that is refused holds up no other");
    ended(&mut desk, &ledger, 3, Outcome::Arrived, 32);
    assert_eq!(desk.next(&ledger, at(32)), send(&[2]));
}

#[test]
fn a_recovery_is_never_reported_before_its_failure() {
    let mut world = world();
    let id = world.create(job("a", to_ops()), BAD);
    world.run_to(DAY + 15_000);
    world.habits.insert(id, GOOD);
    world.run_to(DAY + 25_000);
    let (ledger, mut desk) = (world.ledger.clone(), Desk::default());
    assert_eq!(told(&ledger).len(), 2);
    assert_eq!(desk.next(&ledger, at(0)), send(&[1]));
    ended(&mut desk, &ledger, 1, Outcome::Refused, 0);
    assert_eq!(desk.next(&ledger, at(0)), send(&[]));
    assert_eq!(desk.next(&ledger, at(1)), send(&[1]));
    ended(&mut desk, &ledger, 1, Outcome::Arrived, 1);
    world.apply(vec![Command::Tell(Tell::Arrived { messages: vec![1] })]);
    assert_eq!(desk.next(&world.ledger, at(1)), send(&[2]));
}

#[test]
fn the_last_folder_message_about_a_job_has_its_newest_state() {
    let mut world = world();
    world.apply(vec![Command::Raise { level: 7 }]);
    put(&mut world, FOLDER.name, "f", &Folder { notify: to_ops(), ..Folder::default() });
    let id = world.create(job("f/a", Notify::default()), BAD);
    for (habit, until) in [(BAD, 15_000), (GOOD, 25_000), (BAD, 35_000), (GOOD, 45_000)] {
        world.habits.insert(id, habit);
        world.run_to(DAY + until);
    }
    // Other jobs still join.
    world.create(job("f/b", Notify::default()), BAD);
    world.run_to(DAY + 55_000);
    let told = Vec::from_iter(told(&world.ledger).into_iter().map(|(event, count, _)| (event, count)));
    assert_eq!(told, [(Event::Failure, 1), (Event::Recovery, 1), (Event::Failure, 2), (Event::Recovery, 1)]);
}

#[test]
fn a_failure_also_follows_a_recovery_that_only_counts_its_job() {
    let mut world = world();
    world.apply(vec![Command::Raise { level: 7 }]);
    put(&mut world, FOLDER.name, "f", &Folder { notify: to_ops(), ..Folder::default() });
    let jobs = Vec::from_iter((0..21).map(|number| world.create(job(&format!("f/{number}"), Notify::default()), BAD)));
    world.run_to(DAY + 15_000);
    world.habits.extend(jobs[..20].iter().map(|id| (*id, GOOD)));
    for (habit, until) in [(BAD, 25_000), (GOOD, 35_000), (BAD, 45_000)] {
        world.habits.insert(jobs[20], habit);
        world.run_to(DAY + until);
    }
    let told = Vec::from_iter(told(&world.ledger).into_iter().map(|(event, count, _)| (event, count)));
    assert_eq!(told, [(Event::Failure, 21), (Event::Recovery, 21), (Event::Failure, 1)]);
}

#[test]
fn a_folder_message_is_sealed_before_sending_and_delays_the_next_one() {
    let mut world = world();
    put(&mut world, FOLDER.name, "f", &Folder { notify: to_ops(), ..Folder::default() });
    world.create(job("f/a", Notify::default()), BAD);
    world.run_to(DAY + 15_000);
    let mut desk = Desk::default();
    assert_eq!((desk.next(&world.ledger, at(0)), desk.next(&world.ledger, at(4))), (Next::default(), Next::default()));
    let sealed = Next { seal: vec![1], ..Next::default() };
    assert_eq!(desk.next(&world.ledger, at(5)), sealed);
    world.apply(vec![Command::Tell(Tell::Seal { messages: vec![1] })]);
    assert_eq!(desk.next(&world.ledger, at(5)), send(&[1]));
    ended(&mut desk, &world.ledger, 1, Outcome::Arrived, 5);
    world.apply(vec![Command::Tell(Tell::Arrived { messages: vec![1] })]);
    world.create(job("f/b", Notify::default()), BAD);
    world.run_to(DAY + 35_000);
    assert_eq!((desk.next(&world.ledger, at(10)), desk.next(&world.ledger, at(64))), (Next::default(), Next::default()));
    assert_eq!(desk.next(&world.ledger, at(70)), Next { seal: vec![2], ..Next::default() });
}

#[test]
fn a_message_is_dropped_after_a_day_but_not_because_of_a_clock_jump() {
    let mut world = world();
    world.create(job("a", to_ops()), BAD);
    world.run_to(DAY + 15_000);
    let mut desk = Desk::default();
    assert_eq!(desk.next(&world.ledger, at(90_000)), send(&[1]));
    ended(&mut desk, &world.ledger, 1, Outcome::Away, 90_000);
    assert_eq!(desk.next(&world.ledger, at(90_000 + 3_601)), Next { give_up: vec![1], ..Next::default() });
    world.apply(vec![Command::Tell(Tell::GivenUp { messages: vec![1] })]);
    assert_eq!((world.ledger.messages().count(), world.ledger.standing("ops").given_up), (0, 1));
    assert!(!world.ledger.is_in_trouble(JobId(2), None) && world.ledger.is_in_trouble(JobId(1), None));
}

//! Tests of the messages for PagerDuty and Healthchecks, and of those about a run that hangs.

use std::collections::BTreeMap;

use chrono_flow_driver::notify::{Background, letter};
use chrono_flow_ledger::{About, Command, Ledger, NotificationUpdate, Request};
use chrono_flow_model::settings::{ANNOUNCEMENTS, FOLDER, TARGET};
use chrono_flow_model::{ClusterTrouble, JobId, JobSpec, Overlap, Reason};
use serde_json::{Value, json};
use uuid::Uuid;

use super::world::{DAY, Habit, World};

const GOOD: Habit = Habit { lasts_ms: 100, succeeds: true };
const BAD: Habit = Habit { lasts_ms: 100, succeeds: false };
const MINUTE_MS: i64 = 60_000;

fn put(world: &mut World, kind: &str, key: &str, value: Value) {
    let request = Request { id: Uuid::new_v5(&Uuid::nil(), &world.ledger.applied().to_be_bytes()), is_named: false };
    world.apply(vec![Command::Put { request, kind: kind.into(), key: key.into(), value: Some(value.to_string().into()) }]);
}

/// All jobs report to the target `t`.
fn world(level: u32, kind: &str) -> World {
    let mut world = World::new(DAY);
    world.worker_up("w", BTreeMap::new());
    world.apply(vec![Command::Raise { level }]);
    put(&mut world, TARGET.name, "t", json!({"kind": kind, "url": "https://a"}));
    put(&mut world, ANNOUNCEMENTS.name, "", json!({"notify": {"to": ["t"]}, "cluster_to": ["t"]}));
    world
}

fn create(world: &mut World, name: &str, habit: Habit) -> JobId {
    world.create(JobSpec { overlap: Overlap::Skip, ..JobSpec::new(name, "0 * * * * *", "true") }, habit)
}

fn run_minutes(world: &mut World, minutes: i64) {
    let until = world.now + minutes * MINUTE_MS + 1_000;
    world.run_to(until);
    assert_eq!(Ledger::decode(&world.ledger.encode()).unwrap(), world.ledger);
}

/// Delivers the waiting messages, and returns their targets and titles, sorted.
fn deliver(world: &mut World) -> Vec<String> {
    let background = Background { public_url: None, output: None, is_in_trouble: false };
    let titled = |(number, message): (u64, &std::sync::Arc<_>)| (number, letter(message, &background).title);
    let (messages, titles): (Vec<u64>, Vec<String>) = world.ledger.messages().map(titled).unzip();
    let mut told: Vec<String> =
        world.ledger.messages().zip(titles).map(|((_, message), title)| format!("{}: {title}", message.target)).collect();
    world.apply(vec![Command::Tell(NotificationUpdate::Arrived { messages })]);
    told.sort();
    told
}

fn trouble_of_the_cluster(world: &mut World, count: usize) {
    let trouble = |code: usize| ClusterTrouble { code: code.to_string().into(), since: DAY, sentence: "s".into(), advice: "a".into() };
    world.apply(vec![Command::Tell(NotificationUpdate::Cluster { at: DAY, troubles: (0..count).map(trouble).collect() })]);
}

#[test]
fn below_level_4_the_ledger_makes_the_messages_of_the_release() {
    for kind in ["pagerduty", "healthchecks"] {
        let mut world = world(3, kind);
        let habits = [("a", BAD), ("b", BAD), ("good", GOOD), ("hangs", Habit { lasts_ms: 60 * MINUTE_MS, ..GOOD })];
        let jobs = habits.map(|(name, habit)| create(&mut world, name, habit));
        run_minutes(&mut world, 8);
        world.delete(jobs[0]);
        assert_eq!(deliver(&mut world), ["t: 2 jobs failed"], "{kind}");
    }
}

#[test]
fn a_title_counts_jobs_and_not_their_runs() {
    // From level 7 on, the second failure follows the recovery.
    let mut world = world(6, "webhook");
    let job = create(&mut world, "a", BAD);
    for habit in [BAD, GOOD, BAD] {
        world.habits.insert(job, habit);
        run_minutes(&mut world, 1);
    }
    assert_eq!(deliver(&mut world), ["t: 1 job failed", "t: a works again"]);
}

#[test]
fn an_incident_is_about_one_job_and_ends_when_that_job_stops_reporting_to_the_target() {
    for level in [4, 7] {
        let mut world = world(level, "pagerduty");
        put(&mut world, TARGET.name, "other", json!({"kind": "pagerduty", "url": "https://b"}));
        let [deleted, edited, _, stays] = ["deleted", "edited", "f/a", "stays"].map(|name| create(&mut world, name, BAD));
        run_minutes(&mut world, 1);
        assert_eq!(deliver(&mut world), ["t: deleted failed", "t: edited failed", "t: f/a failed", "t: stays failed"]);
        world.delete(deleted);
        world.edit(edited, |spec| spec.notify.to = Some(Vec::new()));
        world.edit(stays, |spec| spec.command = Some("false".into()));
        put(&mut world, FOLDER.name, "f", json!({"notify": {"to": ["other"]}}));
        assert_eq!(deliver(&mut world), ["t: deleted works again", "t: edited works again", "t: f/a works again"]);
        run_minutes(&mut world, 2);
        assert_eq!(deliver(&mut world), ["other: f/a failed 2 times in a row"], "the new target learns of the problem, once");
        trouble_of_the_cluster(&mut world, 1);
        put(&mut world, ANNOUNCEMENTS.name, "", json!({}));
        assert_eq!(deliver(&mut world), ["t: Over: s", "t: s", "t: stays works again"]);
    }
}

#[test]
fn beyond_the_limit_pagerduty_keeps_the_newest_message_of_each_job() {
    for level in [4, 7] {
        let mut world = world(level, "pagerduty");
        trouble_of_the_cluster(&mut world, 2_000);
        let [a, _] = ["a", "b"].map(|name| create(&mut world, name, BAD));
        run_minutes(&mut world, 1);
        world.habits.insert(a, GOOD);
        run_minutes(&mut world, 1);
        assert_eq!(deliver(&mut world)[..3], ["t: a works again", "t: b failed", "t: s"]);
    }
}

#[test]
fn the_successes_for_a_check_collect_in_one_message_and_never_pass_a_failure() {
    for level in [4, 7] {
        let mut world = world(level, "healthchecks");
        let [a, b] = ["a", "b"].map(|name| create(&mut world, name, GOOD));
        world.edit(b, |spec| spec.notify.to = Some(vec!["t".into()]));
        let counts = |world: &World| -> Vec<String> {
            let count = |about: &About| match about {
                About::Jobs { event, count, .. } => format!("{} {count}", event.name()),
                About::Cluster { .. } => "cluster".to_owned(),
            };
            world.ledger.messages().map(|(_, message)| count(&message.about)).collect()
        };
        run_minutes(&mut world, 3);
        assert_eq!((counts(&world), world.ledger.has_trouble_for("t")), (vec!["recovery 6".to_owned()], false));
        world.habits.extend([(a, BAD), (b, BAD)]);
        run_minutes(&mut world, 1);
        world.habits.insert(a, GOOD);
        run_minutes(&mut world, 1);
        assert_eq!(counts(&world), ["recovery 6", "failure 2", "recovery 1"]);
        assert!(world.ledger.has_trouble_for("t") && !world.ledger.has_trouble_for("other"), "b still fails");
        // The delivery of the first message does not close the last one.
        world.apply(vec![Command::Tell(NotificationUpdate::Arrived { messages: vec![1] })]);
        world.habits.insert(b, GOOD);
        run_minutes(&mut world, 1);
        assert_eq!(counts(&world), ["failure 2", "recovery 3"]);
        assert!(!world.ledger.has_trouble_for("t"));
        trouble_of_the_cluster(&mut world, 1);
        assert!(world.ledger.has_trouble_for("t"));
    }
}

#[test]
fn a_job_whose_runs_hang_is_reported_once_until_a_run_ends_in_time() {
    for level in [4, 7] {
        for overlap in [Overlap::Skip, Overlap::QueueOne] {
            let mut world = world(level, "slack");
            let hangs = Habit { lasts_ms: 7 * MINUTE_MS + 500, ..GOOD };
            let job = world.create(JobSpec { overlap, ..JobSpec::new("a", "0 * * * * *", "true") }, hangs);
            run_minutes(&mut world, 5);
            assert_eq!(deliver(&mut world), [""; 0]);
            run_minutes(&mut world, 1);
            assert_eq!(deliver(&mut world), ["t: a keeps being skipped"], "{overlap:?}");
            run_minutes(&mut world, 14);
            assert_eq!(deliver(&mut world), [""; 0], "{overlap:?}");
            world.habits.insert(job, GOOD);
            run_minutes(&mut world, 9);
            assert_eq!(deliver(&mut world), ["t: a works again"], "{overlap:?}");
        }
    }
}

#[test]
fn an_ordinary_overlap_is_not_reported() {
    for level in [4, 7] {
        let mut world = world(level, "slack");
        let skipped_once = create(&mut world, "skipped once", Habit { lasts_ms: 7 * MINUTE_MS, ..GOOD });
        world.edit(skipped_once, |spec| spec.schedule = Some("0 */6 * * * *".into()));
        create(&mut world, "short", Habit { lasts_ms: 4 * MINUTE_MS, ..GOOD });
        let allowed = create(&mut world, "allowed", Habit { lasts_ms: 10 * MINUTE_MS, ..GOOD });
        world.edit(allowed, |spec| spec.notify.long_running_after_s = Some(3_600));
        run_minutes(&mut world, 26);
        assert_eq!(deliver(&mut world), [""; 0]);
        let is_skipped = |job| world.history.values().any(|run| run.job_id == JobId(job) && run.reason == Some(Reason::Overlap));
        assert_eq!([1, 2, 3].map(is_skipped), [true; 3]);
    }
}

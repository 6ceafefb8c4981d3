//! Team `a` uses up a limit of the cluster. From level 7 on, team `b` has a reserve. Below it, the ledger must behave as in release 3.

use serde_json::{from_value, json};
use uuid::Uuid;

use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::notify_queue::NotifyQueue;
use chrono_flow_ledger::{About, CalendarCommand, Command, Ledger, NotificationUpdate, Reply, Request};
use chrono_flow_model::level::{CALENDARS, TEAMS};
use chrono_flow_model::settings::{ANNOUNCEMENTS, POLICY};
use chrono_flow_model::{BackfillAction, ClusterTrouble, JobId, JobSpec, Notify, RunId};

use super::notified::{BAD, GOOD, job, put, to_ops, told};
use super::world::{DAY, World};

/// The results of a story at level 6 and at level 7. Each ledger must survive a snapshot.
fn at_both_levels<T>(story: impl Fn(&mut World) -> T) -> [T; 2] {
    [CALENDARS, TEAMS].map(|level| {
        let mut world = super::notified::world();
        world.apply(vec![Command::Raise { level }]);
        let result = story(&mut world);
        assert!(Ledger::decode(&world.ledger.encode()).unwrap() == world.ledger);
        result
    })
}

/// Applies many commands in one entry. Returns the number of those that are not refused.
fn accepted<const N: usize>(world: &mut World, count: u32, commands: impl Fn(Request, i64) -> [CalendarCommand; N]) -> usize {
    let request = |number: u32| Request { id: Uuid::from_u64_pair(world.ledger.applied(), number.into()), is_named: false };
    let all = (0..count).flat_map(|number| commands(request(number), number.into())).map(Command::Calendar).collect();
    world.apply(all).iter().filter(|reply| matches!(reply, Reply::Done | Reply::Triggered { .. })).count()
}

fn start(job: JobId, name: &str, request: Request, number: i64) -> CalendarCommand {
    let until = DAY - number * 1_000;
    let backfill = json!({
        "id": request.id, "job_id": job, "job_name": name, "from": until - 1_000, "until": until, "only": "all", "parallel_max": 1,
        "state": "running", "cursor": until - 1_000, "total": 1, "open": 0, "succeeded": 0, "failed": 0, "author": "a", "created_at": DAY,
    });
    CalendarCommand::StartBackfill { request, backfill: from_value(backfill).unwrap(), revision: 1, took_ms: 0 }
}

#[test]
fn open_backfills_of_one_team_leave_room_for_another() {
    let opened = at_both_levels(|world| {
        ["a/x", "b/x"].map(|name| {
            let job = world.create(job(name, Notify::default()), GOOD);
            accepted(world, 110, |request, number| [start(job, name, request, number)])
        })
    });
    assert_eq!(opened, [[100, 0], [100, 10]]);
}

#[test]
fn ended_backfills_of_one_team_do_not_push_out_those_of_another() {
    let kept = at_both_levels(|world| {
        for (name, count) in [("b/x", 3), ("a/x", 1_010)] {
            let job = world.create(job(name, Notify::default()), GOOD);
            let cancel = |id: Uuid| {
                let request = Request { id: Uuid::new_v5(&id, b"cancel"), is_named: false };
                CalendarCommand::Steer { request, at: DAY, backfill: RunId(id), action: BackfillAction::Cancel, cause: None }
            };
            accepted(world, count, |request, number| [start(job, name, request, number), cancel(request.id)]);
        }
        ["a/x", "b/x"].map(|name| world.ledger.backfills().filter(|it| it.job_name == name).count())
    });
    assert_eq!(kept, [[1_000, 0], [1_000, 3]]);
}

#[test]
fn calendars_of_one_team_leave_room_for_another() {
    let written = at_both_levels(|world| {
        let beyond = world.ledger.watermark();
        [("a", 1_002), ("b", 2)].map(|(folder, count)| {
            accepted(world, count, |request, number| {
                let name = format!("{folder}/{number}");
                [CalendarCommand::Write { request, beyond, author: "a".into(), name, expected: None, calendar: Some(Box::default()) }]
            })
        })
    });
    assert_eq!(written, [[1_000, 0], [1_000, 2]]);
}

#[test]
fn failing_flows_of_one_team_leave_that_of_another_resumable() {
    let kept = at_both_levels(|world| {
        let fan_out =
            |name: &str, schedule| JobSpec { fan_out: from_value(json!({"shards": 49})).unwrap(), ..JobSpec::new(name, schedule, "c") };
        let small = world.create(fan_out("b/x", "5 0 0 * * *"), BAD);
        // Each member counts with its name, so each of these flows has 10 MB.
        let large = world.create(fan_out(&format!("a/{}", "x".repeat(200_000)), "7-13 0 0 * * *"), BAD);
        world.run_to(DAY + 15_000);
        [large, small].map(|job| {
            Vec::from_iter(
                world.ledger.occurrences().kept_flows().filter(|(_, it)| it.job() == job).map(|(_, it)| it.scheduled_at.since(DAY) / 1_000),
            )
        })
    });
    let newest = vec![13, 12, 11, 10, 9, 8];
    assert_eq!(kept, [[newest.clone(), vec![]], [newest, vec![5]]]);
}

/// Thirty jobs of `a` fail, and then one of `b`.
fn fail_in_both(world: &mut World, notify: &Notify) {
    for number in 0..30 {
        world.create(job(&format!("a/{number}"), notify.clone()), BAD);
    }
    world.create(JobSpec { schedule: Some("12 * * * * *".into()), ..job("b/x", notify.clone()) }, BAD);
    world.run_to(DAY + 15_000);
}

#[test]
fn a_full_target_counts_the_failures_of_each_team_apart() {
    let counts = at_both_levels(|world| {
        put(world, ANNOUNCEMENTS.name, "", &json!({"cluster_to": ["ops"]}));
        let trouble = |code: usize| ClusterTrouble { code: code.to_string().into(), since: DAY, sentence: "s".into(), advice: "a".into() };
        world.apply(vec![Command::Tell(NotificationUpdate::Cluster { at: DAY, troubles: (0..2_000).map(trouble).collect() })]);
        fail_in_both(world, &to_ops());
        Vec::from_iter(told(&world.ledger).into_iter().map(|(_, count, _)| count))
    });
    assert_eq!(counts, [vec![31], vec![30, 1]]);
}

#[test]
fn a_message_about_all_jobs_names_a_job_of_each_team() {
    let is_described = at_both_levels(|world| {
        put(world, ANNOUNCEMENTS.name, "", &json!({"notify": to_ops()}));
        fail_in_both(world, &Notify::default());
        let (_, message) = world.ledger.messages().next().unwrap();
        let About::Jobs { runs, count: 31, .. } = &message.about else { panic!("{message:?}") };
        runs.iter().position(|(run, _)| run.job_name == "b/x").map(|place| world.ledger.notifications().detail(message, place).is_some())
    });
    assert_eq!(is_described, [None, Some(true)]);
}

#[test]
fn a_message_does_not_wait_for_the_backlog_of_another_team() {
    let sent = at_both_levels(|world| {
        fail_in_both(world, &to_ops());
        NotifyQueue::default().next(&world.ledger, Reading { wall: world.now, boot_ms: 0 }).send
    });
    assert_eq!(sent, [[31, 1, 2, 3]; 2]);
}

#[test]
fn the_count_for_jobs_max_follows_each_change_and_a_snapshot() {
    let mut world = World::new(DAY);
    world.apply(vec![Command::Raise { level: TEAMS }]);
    let [inner, outer, other, _] = ["a/b/x", "a/x", "ab/x", "a//x"].map(|name| world.create(job(name, Notify::default()), GOOD));
    let counts = |world: &World| {
        assert!(Ledger::decode(&world.ledger.encode()).unwrap() == world.ledger);
        ["a", "a/b"].map(|folder| world.ledger.policies().jobs_in(folder))
    };
    ["a", "a/b"].into_iter().for_each(|folder| put(&mut world, POLICY.name, folder, &json!({"jobs_max": 3})));
    assert_eq!(counts(&world), [2, 1]);
    world.edit(other, |spec| spec.name = "a/b/y".into());
    world.edit(outer, |spec| spec.name = "a/b/z".into());
    assert_eq!(counts(&world), [3, 3]);
    world.delete(inner);
    world.edit(outer, |spec| spec.name = "z".into());
    assert_eq!(counts(&world), [1, 1]);
}

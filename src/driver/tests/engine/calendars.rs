//! Months of virtual time, in which a calendar is edited, leaders change and the cluster is down (PROTOCOL J1, J2).

use std::collections::BTreeMap;

use chrono_flow_ledger::{CalendarCommand, Command, FlowCommand, Reply, Request};
use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{Calendar, Date, JobId, JobSpec, Overlap, Reason, Run, RunId, RunState, Trigger, UnixMs, WhenClosed};
use serde_json::{from_value, json};
use uuid::Uuid;

use crate::support::{Random, seeds};
use crate::world::{DAY, Habit, World};

const HOUR_MS: i64 = 3_600_000;

/// Day 1 is Thursday, 1 January 2026.
fn at(day: i64, hour: i64) -> UnixMs {
    DAY + (day - 1) * DAY_MS + hour * HOUR_MS
}

fn date(at: UnixMs) -> Date {
    Date((at.0 / DAY_MS) as i32)
}

fn world() -> World {
    let mut world = World::new(DAY);
    world.apply(vec![Command::Raise { level: 6 }]);
    world.worker_up("w", BTreeMap::new());
    edit(&mut world, |_| {});
    world
}

fn edit(world: &mut World, change: impl FnOnce(&mut Calendar)) {
    let mut calendar = world.ledger.calendar("de").map(|it| it.calendar.clone()).unwrap_or_default();
    change(&mut calendar);
    let request = Request { id: Uuid::from_u64_pair(1, world.ledger.applied()), is_named: false };
    let (beyond, calendar) = (world.core.beyond(world.now), Some(calendar.into()));
    let write = CalendarCommand::Write { request, beyond, author: "a".into(), name: "de".into(), expected: None, calendar };
    let mut fleet = world.fleet();
    let plan = world.core.plan(&world.ledger, world.now, &mut fleet, true);
    let replies = world.apply(plan.first.into_iter().chain([Command::Calendar(write)]).chain(plan.others).collect());
    assert!(replies.iter().all(|reply| *reply == Reply::Done), "{replies:?}");
}

fn job(world: &mut World, schedule: &str, when_closed: WhenClosed) -> JobId {
    let spec = JobSpec { calendar: Some("de".into()), when_closed, ..JobSpec::new(&format!("{schedule} {when_closed:?}"), schedule, "c") };
    world.create(spec, Habit { lasts_ms: 10, succeeds: true })
}

/// Only starts the backfill. Its runs need a `Release`.
fn backfill_first_day(world: &mut World, job: JobId) -> RunId {
    let request = Request { id: Uuid::from_u128(7), is_named: false };
    let backfill = json!({
        "id": request.id, "job_id": job, "job_name": "a", "from": at(1, 0), "until": at(2, 0), "only": "all", "parallel_max": 1,
        "state": "running", "cursor": at(1, 0), "total": 1, "open": 0, "succeeded": 0, "failed": 0, "author": "a", "created_at": world.now,
    });
    let start = CalendarCommand::StartBackfill { request, backfill: from_value(backfill).unwrap(), revision: 1, took_ms: 0 };
    let replies = world.apply(vec![Command::Calendar(start)]);
    assert_eq!(replies, [Reply::Triggered { run: RunId(request.id), is_new: true }]);
    RunId(request.id)
}

fn fates(world: &World, job: JobId) -> Vec<(UnixMs, Option<Reason>)> {
    world.history.values().filter(|run| run.job_id == job).map(|run| (run.scheduled_at, run.reason)).collect()
}

#[test]
fn a_moved_fire_stays_moved_when_its_day_opens_again() {
    let mut world = world();
    let [early, late] = [WhenClosed::Previous, WhenClosed::Next].map(|when| job(&mut world, "0 9 2 1 *", when));
    let close = |calendar: &mut Calendar| drop(calendar.closed.insert(date(at(2, 0)), "Feast".into()));
    edit(&mut world, close);
    world.run_to(at(1, 10));
    assert_eq!(world.history.values().map(|run| run.started_at).collect::<Vec<_>>(), [Some(at(1, 9))]);
    world.run_to(at(2, 10));
    edit(&mut world, |calendar| calendar.closed.clear());
    world.take_over();
    world.run_to(at(6, 0));
    assert_eq!([fates(&world, early), fates(&world, late)], [[(at(1, 9), None)], [(at(5, 9), None)]]);
    assert_eq!(world.ledger.marks(late).moves_to[&at(5, 9)].cause, "2 January is Feast in the calendar `de`; the run moved to the 5th");

    world.apply(vec![Command::Calendar(CalendarCommand::Forget { before: at(3, 0) })]);
    assert_eq!((world.ledger.moves().count(), world.ledger.calendar_revisions("de").count()), (1, 1));
}

#[test]
fn a_waiting_move_outlasts_a_short_pause_and_otherwise_leaves_a_row() {
    let mut world = world();
    let [resumed, paused, deleted] = ["0 7 3 1 *", "0 8 3 1 *", "0 9 3 1 *"].map(|schedule| job(&mut world, schedule, WhenClosed::Next));
    world.run_to(at(4, 0));
    for (job, is_enabled) in [(resumed, false), (paused, false), (resumed, true)] {
        world.edit(job, |spec| spec.is_enabled = is_enabled);
    }
    let gone = world.delete(deleted).effective_from;
    world.run_to(at(6, 0));
    let expected = [[(at(5, 7), None)], [(at(5, 8), Some(Reason::Paused))], [(gone + 1, Some(Reason::Deleted))]];
    assert_eq!([resumed, paused, deleted].map(|job| fates(&world, job)), expected);
}

#[test]
fn an_edit_that_takes_the_last_working_day_across_the_present_is_told() {
    let mut world = world();
    let id = job(&mut world, "0 9 * * *", WhenClosed::Skip);
    world.edit(id, |spec| spec.business_days = vec![1, -1]);
    let job = world.specs[&id].clone();
    let open = world.ledger.agenda(&job, JobFires::of(&job).unwrap());
    edit(&mut world, |calendar| drop(calendar.closed.insert(date(at(30, 0)), "Feast".into())));
    let closed = world.ledger.agenda(&job, JobFires::of(&job).unwrap());
    assert_eq!(closed.renumbered(&open, &job, at(29, 8)), []);
    let causes = [closed.renumbered(&open, &job, at(29, 10)), open.renumbered(&closed, &job, at(29, 10))].concat();
    assert_eq!(
        Vec::from_iter(causes.iter().map(|it| &it.cause)),
        [
            "working day -1 changes from 30 January to 29 January. That has passed, so it gets no run",
            "working day -1 changes from 29 January to 30 January. So it gets a second run this month"
        ]
    );
}

#[test]
fn only_a_backfill_of_the_same_job_hides_a_late_success() {
    let mut world = world();
    let [filled, other] = ["0 9 * * *", "0 8 * * *"].map(|schedule| job(&mut world, schedule, WhenClosed::Skip));
    let needs = from_value(json!([{"job": "0 9 * * * Skip", "within_s": 9}, {"job": "0 8 * * * Skip", "within_s": 9}])).unwrap();
    world.create(JobSpec { needs, ..JobSpec::new("needy", "@yearly", "c") }, Habit { lasts_ms: 10, succeeds: true });
    world.run_to(at(2, 10));
    backfill_first_day(&mut world, filled);
    let now = world.now;
    let counts = [filled, other].map(|job| {
        let (id, first) = (RunId::at(now, job.0 as u128), world.history.values().find(|run| run.job_id == job).unwrap().clone());
        let run = Box::new(Run { id, trigger: Trigger::After, started_at: Some(now), finished_at: Some(now), ..first });
        world.apply(vec![Command::Correct { at: now, run }]);
        world.ledger.last_success(job) == Some(now)
    });
    assert_eq!(counts, [false, true]);
}

#[test]
fn a_fire_that_waits_for_a_backfill_starts_when_the_worker_gives_that_run_back() {
    let mut world = world();
    let spec = JobSpec { overlap: Overlap::Skip, ..JobSpec::new("daily", "0 9 * * *", "c") };
    let job = world.create(spec, Habit { lasts_ms: 10, succeeds: true });
    world.run_to(at(3, 9) - 4_000);
    world.starts.clear();
    let backfill = backfill_first_day(&mut world, job);
    world.worker_down("w");
    let release = CalendarCommand::Release { at: world.now, backfill, from: at(1, 0), until: at(2, 0), instants: vec![(at(1, 9), None)] };
    world.apply(vec![Command::Calendar(release)]);
    let runs = Vec::from_iter(world.ledger.open_runs().zip(world.ledger.sessions()).map(|(run, session)| (run.id, session.id)));
    world.apply(vec![Command::Flow(FlowCommand::Admit { at: world.now, runs })]);
    world.run_to(at(3, 9) + 1_000);
    assert_eq!((world.starts.len(), world.ledger.waiting_of(job).count()), (0, 1), "{:#?}", world.diary);
    world.worker_up("w", BTreeMap::new());
    world.run_to(at(3, 10));
    assert_eq!(Vec::from_iter(world.starts.iter().map(|(_, due, ..)| *due)), [at(3, 9), at(1, 9)], "{:#?}", world.diary);
}

#[test]
fn each_fire_has_one_fate_whatever_is_edited() {
    for seed in seeds(10) {
        let (mut world, mut random) = (world(), Random(seed));
        // Each schedule has its first fire on 1 January at 9:00, and this period in days.
        let mut jobs = Vec::new();
        for (schedule, days) in [("0 9 * * *", 1), ("0 9 * * THU", 7)] {
            jobs.extend([WhenClosed::Skip, WhenClosed::Next, WhenClosed::Previous].map(|when| (job(&mut world, schedule, when), days)));
        }
        while world.now < at(40, 0) {
            let ms = (1 + random.below(20) as i64) * HOUR_MS + 60_000;
            if random.below(10) == 0 {
                world.nobody_leads(5 * ms)
            } else {
                world.run_to(world.now + ms)
            }
            world.take_over();
            world.run_to(world.now + 60_000);
            let (day, started) = (date(world.now).plus(random.below(5) as i32 - 1), world.starts.len());
            edit(&mut world, |it| drop(it.closed.remove(&day).or_else(|| it.closed.insert(day, "Feast".into()))));
            world.settle();
            assert_eq!(world.starts.len(), started, "seed {seed}: an edit has fired into the past");
        }
        // A Tuesday, from which no fire moves to the next day.
        world.run_to(at(62, 12));
        for (job, days) in jobs {
            let (marks, mut origins) = (world.ledger.marks(job), Vec::new());
            for run in world.history.values().filter(|run| run.job_id == job) {
                let first = world.ledger.with_parameters(run.clone()).moved_from.or(run.skipped_from).unwrap_or(run.scheduled_at);
                origins.extend((0..run.skipped_count.unwrap_or(1) as i64).map(|place| first + place * days * DAY_MS));
                let is_working = world.ledger.calendar_at("de", run.scheduled_at).unwrap().calendar.is_working(date(run.scheduled_at));
                assert!(
                    run.state == RunState::Skipped || is_working || marks.moves_to.contains_key(&run.scheduled_at),
                    "seed {seed}: {run:?}"
                );
            }
            origins.sort();
            assert_eq!(origins, Vec::from_iter((1..=62).step_by(days as usize).map(|day| at(day, 9))), "seed {seed}, job {job}");
        }
    }
}

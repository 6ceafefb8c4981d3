//! `notify.finish_by` over days: outages, changes of the clocks, edits and polls. Times are in UTC, from 1 January 2026 on.

use std::collections::BTreeMap;

use chrono_flow_engine::query::occurrences::deadlines;
use chrono_flow_ledger::{Command, NotificationUpdate};
use chrono_flow_model::DeadlineState::{self, Late, Met, NotDue, Overdue, Pending};
use chrono_flow_model::settings::{FOLDER, TARGET};
use chrono_flow_model::{Deadline, JobId, JobSpec, UnixMs};
use serde_json::{Value, json};

use super::notified::{BAD, GOOD, put, told};
use super::world::{DAY, Habit, World};

const HOUR_MS: i64 = 3_600_000;
/// For a job with `idle_exit_codes`.
const IDLE: Habit = BAD;

struct Days {
    world: World,
    start: UnixMs,
    messages_read: usize,
}

impl Days {
    /// The folder `f` has the deadline 06:00.
    fn from(start: UnixMs) -> Days {
        let mut world = World::new(start);
        world.worker_up("w", BTreeMap::new());
        world.apply(vec![Command::Raise { level: 7 }]);
        put(&mut world, TARGET.name, "ops", &json!({"kind": "slack", "url": "https://a"}));
        let mut days = Days { world, start, messages_read: 0 };
        days.set_folder(json!("06:00"), Value::Null);
        days
    }

    fn set_folder(&mut self, time: Value, pause: Value) {
        put(&mut self.world, FOLDER.name, "f", &json!({"notify": {"finish_by": time, "on": ["overdue", "recovery"]}, "pause": pause}));
    }

    fn add(&mut self, mut spec: Value, habit: Habit) -> JobId {
        spec["command"] = json!("x");
        spec["notify"]["to"] = json!(["ops"]);
        let job = self.world.create(serde_json::from_value::<JobSpec>(spec).unwrap(), habit);
        self.look();
        job
    }

    /// Each proposal arrives twice, with a takeover in between.
    fn look(&mut self) {
        for _ in 0..3 {
            let at = self.world.now;
            let command = Command::Tell(NotificationUpdate::Deadlines { at, jobs: deadlines::updates(&self.world.ledger, at).collect() });
            self.world.apply(vec![command.clone()]);
            self.world.take_over();
            self.world.apply(vec![command]);
        }
    }

    /// Goes on until shortly after this hour since the start, and checks the new messages.
    #[track_caller]
    fn hears_by(&mut self, hour: i64, expected: &[&str]) {
        for next in self.world.now.since(self.start) / HOUR_MS + 1..=hour {
            self.world.run_to(self.start + next * HOUR_MS + 2_000);
            self.look();
        }
        let new = told(&self.world.ledger).split_off(self.messages_read);
        self.messages_read += new.len();
        assert_eq!(Vec::from_iter(new.iter().map(|(event, _, job)| format!("{} {job}", event.name()))), expected);
    }

    #[track_caller]
    fn shows(&self, job: JobId, state: DeadlineState) -> Deadline {
        let deadline = deadlines::of_job(&self.world.ledger, job, self.world.now).unwrap();
        assert_eq!(deadline.state, state, "{}", deadline.text);
        deadline
    }

    /// The poll of this hour finds a file.
    fn file_at(&mut self, poll: JobId, hour: i64) {
        self.hears_by(hour - 1, &[]);
        self.world.habits.insert(poll, GOOD);
        self.world.run_to(self.start + hour * HOUR_MS + 2_000);
        self.world.habits.insert(poll, IDLE);
    }
}

#[test]
fn each_missed_day_is_told_once_and_no_weekend_ends_the_alarm() {
    let mut days = Days::from(DAY);
    let job = days.add(json!({"name": "f/a", "schedule": "0 2 * * MON-FRI"}), BAD);
    days.add(json!({"name": "other", "schedule": "0 2 * * *"}), GOOD);
    assert_eq!(days.world.ledger.watches().iter().count(), 1);
    days.hears_by(5, &[]);
    days.shows(job, Pending);
    days.hears_by(6, &["overdue f/a"]);
    days.hears_by(30, &["overdue f/a"]);
    days.hears_by(97, &[]);
    assert_eq!(days.shows(job, Overdue).at, DAY + 30 * HOUR_MS);
    days.world.habits.insert(job, Habit { lasts_ms: 3 * HOUR_MS, ..GOOD });
    days.hears_by(102, &["recovery f/a"]);
    assert_eq!(days.shows(job, Met).usual_end, "05:00".parse().ok());
}

#[test]
fn a_file_meets_one_deadline_and_idle_polls_meet_none() {
    let mut days = Days::from(DAY);
    let poll = days.add(json!({"name": "poll", "schedule": "@hourly", "idle_exit_codes": [1], "overlap": "skip"}), IDLE);
    let report = days.add(json!({"name": "f/report", "after": ["poll"]}), Habit { lasts_ms: HOUR_MS + 60_000, ..GOOD });
    let undo = days.add(json!({"name": "f/undo", "after": [{"job": "f/report", "on": "failure"}]}), GOOD);
    days.file_at(poll, 2);
    days.hears_by(29, &[]);
    days.hears_by(30, &["overdue f/report"]);
    days.file_at(poll, 39);
    days.hears_by(41, &["recovery f/report"]);
    days.shows(report, Late);
    days.hears_by(54, &["overdue f/report"]);
    days.file_at(poll, 68);
    days.hears_by(78, &["recovery f/report"]);
    days.shows(report, Met);
    days.shows(undo, NotDue);
}

#[test]
fn a_late_file_does_not_meet_the_next_deadline_after_missed_polls_either() {
    let mut days = Days::from(DAY);
    let poll = days.add(json!({"name": "f/poll", "schedule": "@hourly", "idle_exit_codes": [1], "catch_up": "none"}), IDLE);
    days.hears_by(2, &[]);
    days.world.nobody_leads(HOUR_MS + 600_000);
    days.world.take_over();
    days.hears_by(6, &["overdue f/poll"]);
    days.file_at(poll, 7);
    days.hears_by(30, &["recovery f/poll", "overdue f/poll"]);
}

#[test]
fn an_open_poll_that_turns_out_idle_leaves_no_alarm_after_work_that_is_done() {
    let mut days = Days::from(DAY);
    let poll = days.add(json!({"name": "f/poll", "schedule": "0 2,5 * * *", "idle_exit_codes": [1]}), IDLE);
    days.file_at(poll, 2);
    days.world.habits.insert(poll, Habit { lasts_ms: 2 * HOUR_MS, ..IDLE });
    days.hears_by(6, &["overdue f/poll"]);
    days.hears_by(7, &["recovery f/poll"]);
}

#[test]
fn a_pause_of_the_root_excuses_a_day_and_that_of_a_step_does_not() {
    let mut days = Days::from(DAY);
    let root = days.add(json!({"name": "f/a", "schedule": "0 2 * * *"}), GOOD);
    days.add(json!({"name": "f/b", "after": ["f/a"], "is_enabled": false}), GOOD);
    days.set_folder(json!("06:00"), json!({"reason": "repairs", "until": DAY + 12 * HOUR_MS}));
    days.hears_by(29, &[]);
    days.hears_by(30, &["overdue f/a", "overdue f/b"]);
    assert!(days.shows(root, Overdue).text.ends_with("Its step `f/b` was skipped because of a pause."));
}

#[test]
fn an_outage_over_deadlines_is_told_whether_or_not_the_fires_are_decided_first() {
    for is_decided in [false, true] {
        let mut days = Days::from(DAY);
        let job = days.add(json!({"name": "f/a", "schedule": "0 2 * * *", "catch_up_window_s": 86_400}), GOOD);
        days.hears_by(3, &[]);
        days.world.nobody_leads(76 * HOUR_MS);
        days.world.take_over();
        if is_decided {
            days.world.run_to(days.world.now + 60_000);
        }
        days.look();
        days.hears_by(80, &["overdue f/a", "recovery f/a"]);
        assert_eq!(days.shows(job, Late).at, DAY + 78 * HOUR_MS);
    }
}

#[test]
fn a_deadline_comes_once_when_the_clocks_change() {
    // 02:30 in Berlin, rounded up to the hour.
    for (start, hours) in [("2026-03-27T00:00:00Z", [26, 49, 73]), ("2026-10-23T00:00:00Z", [25, 49, 74])] {
        let mut days = Days::from(start.parse().unwrap());
        let root = days.add(json!({"name": "root", "schedule": "0 12 * * *", "notify": {"on": []}}), GOOD);
        days.add(json!({"name": "f/a", "after": ["root"], "notify": {"finish_by": "02:30"}}), BAD);
        days.world.edit(root, |spec| spec.time_zone = "Europe/Berlin".into());
        for hour in hours {
            days.hears_by(hour - 1, &[]);
            days.hears_by(hour, &["overdue f/a"]);
        }
    }
}

#[test]
fn a_new_job_or_time_raises_no_false_alarm_and_ends_no_true_one() {
    let mut days = Days::from(DAY);
    let poll = days.add(json!({"name": "f/poll", "schedule": "@hourly", "idle_exit_codes": [1]}), IDLE);
    days.file_at(poll, 3);
    let new = days.add(json!({"name": "f/new", "schedule": "0 2 * * *"}), GOOD);
    days.shows(new, NotDue);
    for (hour, time) in [(4, "02:00"), (5, "06:00"), (7, "09:00")] {
        days.hears_by(hour, &[]);
        days.set_folder(json!(time), Value::Null);
        days.look();
    }
    days.hears_by(32, &[]);
    days.hears_by(33, &["overdue f/poll"]);
    days.set_folder(json!("20:00"), Value::Null);
    days.hears_by(35, &[]);
    days.shows(poll, Overdue);
    days.set_folder(Value::Null, Value::Null);
    assert_eq!(days.world.ledger.watches().iter().count(), 0);
}

#[test]
fn a_clock_that_was_ahead_leaves_no_day_unjudged() {
    let mut days = Days::from(DAY);
    days.add(json!({"name": "f/a", "schedule": "0 2 * * *", "notify": {"on": ["overdue"]}}), GOOD);
    days.hears_by(7, &[]);
    let at = DAY + 1_000 * HOUR_MS;
    let jobs = deadlines::updates(&days.world.ledger, at).collect();
    days.world.apply(vec![Command::Tell(NotificationUpdate::Deadlines { at, jobs })]);
    days.hears_by(8, &["overdue f/a"]);
    days.world.habits.values_mut().for_each(|habit| *habit = BAD);
    days.hears_by(30, &["overdue f/a"]);
}

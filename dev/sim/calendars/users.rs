//! Users of calendars: they open and close days and windows, change the jobs that depend on them, skip runs, and steer backfills.

use chrono_flow_interface::{CalendarChange, CalendarsApi, JobChange, JobsApi, Requester};
use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::{
    BackfillAction, BackfillRequest, Calendar, Edge, FanOut, Job, JobId, JobSpec, NodeId, On, Only, Overlap, RunId, UnixMs, Weekday,
    WhenClosed, Window,
};

use crate::clocks::DAY;
use crate::random::Random;
use crate::sim::Sim;
use crate::users::{FOLDER, Users};

use super::days::{MIDNIGHT, ZONE, date};

const PREFIX: &str = "dated ";
pub const CALENDARS: [&str; 2] = ["bank", "shop"];
const JOBS_MIN: usize = 12;
const REQUESTS_AT_ONCE: usize = 5;
/// Few fires in a day, so that the oracle can try them all. Those of only one day find the other one free.
const AROUND_MIDNIGHT: [&str; 4] = ["*/4 59,0 23,0 1 1 *", "1/4 59 23 1 1 *", "0-12/3 0 0 1 1 *", "*/5 59,0,1 23,0 * * *"];
const SCHEDULES: [&str; 5] = ["*/2 * * * * *", "*/3 * * * * *", "*/5 * * * * *", "@every 4s", "*/3 59 23 31 12 *"];
const HABITS: [&str; 6] = ["30 0 0", "30 30 0", "200 0 10", "900 40 0", "1500 0 0", "2500 20 0"];
const OVERLAPS: [Overlap; 7] = {
    use Overlap::*;
    [Allow, Allow, Skip, Skip, QueueOne, QueueAll, Replace]
};

pub fn is_dated(name: &str) -> bool {
    name.contains(PREFIX)
}

pub fn any<T>(random: &mut Random, items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut items = Vec::from_iter(items);
    (!items.is_empty()).then(|| items.swap_remove(random.below(items.len() as u64) as usize))
}

pub fn change_days(calendar: &mut Calendar, random: &mut Random, now: UnixMs) {
    let soon = UnixMs(now.0 / 1_000 * 1_000) + random.below(16) as i64 * 500;
    let mut window = Window { from: soon, until: soon + random.pick(&[1_000, 2_500, 6_000]), reason: String::new() };
    match random.below(10) {
        0..=2 => calendar.windows.push(window),
        // Tomorrow's first fires move back to this morning, and on to the end of the window. So both their instants are near.
        3 if window.until < MIDNIGHT => {
            window.from = MIDNIGHT - DAY_MS;
            calendar.windows.push(window);
            calendar.closed = [(date(MIDNIGHT), "a holiday".into())].into();
        }
        3..=5 => calendar.windows.retain(|_| random.chance(40)),
        _ => {
            let days = [MIDNIGHT - 1, MIDNIGHT].into_iter().filter(|day| random.chance(if date(*day) == date(now) { 20 } else { 60 }));
            calendar.closed = days.map(|day| (date(day), "a holiday".into())).collect();
        }
    }
}

impl Users {
    /// A random job with the name, `overlap`, edges and parts of another one.
    fn dated_spec(&mut self, old: JobSpec) -> JobSpec {
        let mut spec = JobSpec { after: old.after, fan_out: old.fan_out, time_zone: ZONE.into(), ..self.spec(&old.name, old.overlap) };
        let random = &mut self.random;
        (spec.command, spec.jitter_s) = (Some(random.pick(&HABITS).into()), spec.jitter_s.min(1));
        if !spec.after.is_empty() {
            return JobSpec { schedule: None, jitter_s: 0, ..spec };
        }
        if random.chance(85) {
            spec.calendar = Some(random.pick(&CALENDARS).into());
            spec.when_closed =
                random.pick(&[WhenClosed::Skip, WhenClosed::Next, WhenClosed::Next, WhenClosed::Previous, WhenClosed::Previous]);
            spec.business_days = [1, -1].into_iter().filter(|_| random.chance(10)).collect();
        }
        spec.schedule = Some(random.pick(if spec.when_closed == WhenClosed::Previous { &AROUND_MIDNIGHT[..] } else { &SCHEDULES }).into());
        spec
    }
}

impl Sim {
    pub fn dated_jobs(&self) -> Vec<Job> {
        self.witness.ledger.jobs_after(JobId(0)).filter(|job| is_dated(job.head().name)).map(|job| job.unpack()).collect()
    }

    /// Users send their requests to the controller `id`.
    pub fn use_calendars(&mut self, id: NodeId) {
        if self.witness.calendars.is_none() || self.witness.ledger.level() < 6 {
            return;
        }
        let missing = Vec::from_iter(CALENDARS.into_iter().filter(|name| self.witness.ledger.calendar(name).is_none()));
        if !missing.is_empty() {
            return missing.into_iter().for_each(|name| self.edit_calendar(id, name, |it| it.weekdays = Weekday::ALL.into()));
        }
        let jobs = self.dated_jobs();
        if self.leader().is_some() {
            (jobs.len()..JOBS_MIN).for_each(|_| self.create_dated(id));
        }
        for _ in 0..REQUESTS_AT_ONCE {
            any(&mut self.users.random, &jobs).and_then(|job| self.use_dated(id, job));
        }
    }

    fn use_dated(&mut self, id: NodeId, whole: &Job) -> Option<()> {
        let (job, now, mut random) = (whole.id, DAY + self.now_ms as i64, Random(self.users.random.next()));
        let choice = random.below(100);
        match choice {
            0..=24 => self.edit_calendar(id, random.pick(&CALENDARS), |calendar| change_days(calendar, &mut random, now)),
            25..=32 => self.edit_dated(id, whole.clone()),
            33 => self.change(id, JobChange::ForceDelete { id: job, expected: None }),
            34..=60 => {
                let at = JobFires::of(whole).ok()?.next_after(now + random.below(12_000) as i64).filter(|_| random.chance(75));
                self.ask(id, async move |engine, _| drop(engine.skip(job, at, false, Requester::default()).await));
            }
            61..=67 => {
                let at = any(&mut random, self.witness.ledger.marks(job).skips.keys().copied().filter(|at| *at > now));
                self.ask(id, async move |engine, _| drop(engine.skip(job, at, true, Requester::default()).await));
            }
            68..=87 => {
                let (from, only) = (now - random.below(40_000) as i64, random.pick(&[Only::All, Only::All, Only::Missing, Only::Failed]));
                let (until, parallel_max) = (from + random.pick(&[5_000, 15_000]), random.pick(&[1, 2, 4]));
                let request = BackfillRequest { from, until, only, parallel_max, dry_run: false };
                self.ask(id, async move |engine, _| drop(engine.start_backfill(job, request, Requester::default()).await));
            }
            _ => {
                use BackfillAction::*;
                let backfill = any(&mut random, self.witness.ledger.open_backfills())?.progress.id;
                self.steer(id, backfill, random.pick(&[Pause, Resume, Resume, Resume, Cancel]));
            }
        }
        self.trace("use calendars", choice, job.0 as u64);
        Some(())
    }

    pub fn steer(&mut self, id: NodeId, backfill: RunId, action: BackfillAction) {
        self.ask(id, async move |engine, _| drop(engine.steer_backfill(backfill, action, Requester::default()).await));
    }

    /// The author is the true time of the request.
    pub fn edit_calendar(&mut self, id: NodeId, name: &str, edit: impl FnOnce(&mut Calendar)) {
        let mut calendar = self.witness.ledger.calendar(name).map(|it| it.calendar.clone()).unwrap_or_default();
        edit(&mut calendar);
        let change = CalendarChange { name: name.into(), calendar: Some(calendar), ..CalendarChange::default() };
        let asker = Requester { author: (DAY.0 + self.now_ms as i64).to_string(), ..Requester::default() };
        self.ask(id, async move |engine, _| drop(engine.set_calendar(change, asker).await));
    }

    /// Creates a job, and sometimes a step after it.
    fn create_dated(&mut self, id: NodeId) {
        let (users, mut specs) = (&mut self.users, Vec::<JobSpec>::new());
        let folder = if users.random.chance(15) { FOLDER } else { "" };
        for _ in 0..users.random.pick(&[1, 1, 1, 2]) {
            users.jobs_made += 1;
            let (name, overlap) = (format!("{folder}{PREFIX}{}", users.jobs_made).into(), users.random.pick(&OVERLAPS));
            let after = specs.iter().map(|root| Edge { job: root.name.clone(), on: On::Success }).collect();
            let fan_out =
                users.random.chance(15).then_some(FanOut { each_worker: false, shards: Some(2), parallel_max: None, failures_max: None });
            specs.push(users.dated_spec(JobSpec { name, overlap, after, fan_out, ..JobSpec::default() }));
        }
        self.ask(id, async move |engine, _| {
            for spec in specs {
                let _ = engine.change(JobChange::Create(spec), Requester::default()).await;
            }
        });
    }

    /// Pauses, resumes or rewrites a job.
    pub fn edit_dated(&mut self, id: NodeId, job: Job) {
        let is_toggled = !job.spec.is_enabled || self.users.random.chance(30);
        let spec = if is_toggled { JobSpec { is_enabled: !job.spec.is_enabled, ..job.spec } } else { self.users.dated_spec(job.spec) };
        self.change(id, JobChange::Replace { id: job.id, expected: None, spec });
    }
}

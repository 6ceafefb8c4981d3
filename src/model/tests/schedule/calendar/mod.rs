//! Tests of calendars, and the random cases that they share.
//!
//! - `oracle` compares the fates with numpy. `walks` checks their properties, and `words` their causes.

mod oracle;
mod walks;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono_flow_model::schedule::{Agenda, Entry, JobFires};
use chrono_flow_model::{Calendar, CalendarRevision, Date, Job, JobId, JobSpec, Marks, Reason, UnixMs, Weekday, WhenClosed, Window};

use crate::at;
use crate::random::{Random, seed};

pub const HOUR_MS: i64 = 3_600_000;
pub const DAY_MS: i64 = 24 * HOUR_MS;
const WHEN_CLOSED: [WhenClosed; 3] = [WhenClosed::Skip, WhenClosed::Next, WhenClosed::Previous];

/// Turns of the year, a leap day, and changes of the clock: at night, from and to midnight, by half an hour, and by a whole day.
pub const PLACES: [(&str, &str); 12] = [
    ("UTC", "2024-02-29"),
    ("Pacific/Kiritimati", "2024-01-01"),
    ("America/Los_Angeles", "2023-01-01"),
    ("Europe/Berlin", "2024-03-31"),
    ("Europe/Berlin", "2024-10-27"),
    ("Africa/Cairo", "2024-04-26"),
    ("Africa/Cairo", "2024-11-01"),
    ("America/Havana", "2024-11-03"),
    ("America/Nuuk", "2024-03-31"),
    ("Australia/Lord_Howe", "2024-04-07"),
    ("Australia/Lord_Howe", "2024-10-06"),
    ("Pacific/Apia", "2011-12-30"),
];

pub fn job(schedule: &str, zone: &str) -> Job {
    let spec = JobSpec { time_zone: zone.into(), ..JobSpec::new("a", schedule, "true") };
    Job { id: JobId(1), revision: 1, created_at: UnixMs(0), updated_at: UnixMs(0), effective_from: UnixMs::MIN, spec }
}

/// A job with its calendar, and the time (`after`, `to`] to look at.
struct Case {
    job: Job,
    calendar: Arc<CalendarRevision>,
    after: UnixMs,
    to: UnixMs,
}

impl Case {
    fn new(schedule: &str, zone: &str, when_closed: WhenClosed, after: UnixMs, days: i64) -> Case {
        let mut job = Job { effective_from: after, ..job(schedule, zone) };
        (job.spec.calendar, job.spec.when_closed) = (Some("de".into()), when_closed);
        Case { job, calendar: Arc::new(CalendarRevision { name: "de".into(), ..Default::default() }), after, to: after + days * DAY_MS }
    }

    /// Its schedule has only numbers, lists and `*`.
    fn random(random: &mut Random) -> Case {
        let times = ["0 9", "0 0", "30 2", "15 0,2", "30 23", "0 0,5,23", "0,45 1,2,3"];
        let days = ["* * *", "* * 0", "* * 6", "* * 0,6", "* * 4,5", "* * 1,2,3,4,5", "1,25,30,31 * *"];
        let (count, (zone, day)) = (random.within(1, 2), *random.pick(&PLACES));
        let mut parts: Vec<String> = (0..count).map(|_| format!("{} {}", random.pick(&times), random.pick(&days))).collect();
        parts.extend(random.chance(10).then(|| format!("30 * * * {}", random.pick(&[0, 4, 6]))));
        let after = at(&format!("{day}T00:00:00Z")) - random.within(0, 35 * 24) * HOUR_MS;
        let mut case = Case::new(&parts.join(";"), zone, *random.pick(&WHEN_CLOSED), after, 40);
        if random.chance(20) {
            case.job.spec.business_days = (0..3).map(|_| *random.pick(&[1, 2, 3, 10, 22, 31, -1, -2, -21])).collect();
        }
        case.job.spec.starts_at = random.chance(10).then(|| after + random.within(0, 200) * HOUR_MS);
        case.job.spec.ends_at = random.chance(10).then(|| case.to - random.within(0, 200) * HOUR_MS);
        case.shuffle_calendar(random);
        case
    }

    fn shuffle_calendar(&mut self, random: &mut Random) {
        let after = self.after;
        let date = |random: &mut Random| Date((after.0 / DAY_MS + random.within(-3, 43)) as i32);
        let weekend = *random.pick(&[&[5, 6][..], &[5, 6], &[4, 5], &[6], &[], &[0, 1, 3, 4, 5, 6]]);
        let (first, length) = (date(random).plus(-10), *random.pick(&[0, 0, 0, 4, 30, 31, 32, 62]));
        let closed = (0..random.within(0, 8)).map(|_| date(random)).chain((0..length).map(|days| first.plus(days)));
        let window = |random: &mut Random| {
            let from = after + random.within(-48, 40 * 48) * HOUR_MS / 2;
            Window { from, until: from + *random.pick(&[1, 5, 12, 12, 24, 30, 30, 70, 800]) * HOUR_MS, reason: String::new() }
        };
        *self.edit() = Calendar {
            weekdays: (0..7).filter(|day| !weekend.contains(day)).map(|day| Weekday::ALL[day]).collect(),
            closed: closed.map(|date| (date, String::new())).collect(),
            open: (0..random.within(-3, 5)).map(|_| date(random)).collect(),
            windows: (0..random.within(-2, 5)).map(|_| window(random)).collect(),
            valid_until: random.chance(20).then(|| date(random)),
        };
    }

    fn edit(&mut self) -> &mut Calendar {
        &mut Arc::make_mut(&mut self.calendar).calendar
    }

    fn agenda(&self, marks: &Marks) -> Agenda {
        Agenda::new(&self.job, JobFires::of(&self.job).unwrap(), Some(self.calendar.clone()), marks.clone())
    }

    fn walk(&self) -> History {
        let mut history = History::default();
        history.decide(self, self.after, self.to);
        history
    }

    fn json(&self) -> serde_json::Value {
        let JobSpec { schedule, time_zone, when_closed, business_days, starts_at, ends_at, .. } = &self.job.spec;
        serde_json::json!({
            "repeat": format!("CHRONO_FLOW_SEED={}", seed()), "schedule": schedule, "zone": time_zone, "when_closed": when_closed,
            "business_days": business_days, "starts_at": starts_at, "ends_at": ends_at, "calendar": self.calendar.calendar,
            "after": self.after, "to": self.to,
        })
    }
}

/// The decisions so far.
#[derive(Clone, Default, PartialEq, Debug)]
struct History {
    marks: Marks,
    /// For each instant of the schedule: when it ran, or why it did not.
    fates: BTreeMap<UnixMs, Result<UnixMs, Reason>>,
    runs: BTreeSet<UnixMs>,
}

impl History {
    /// Panics if a fire gets a second fate or move, or a run is out of order or outside (`after`, `to`].
    fn decide(&mut self, case: &Case, after: UnixMs, to: UnixMs) {
        let all = |fires: JobFires| fires.between(UnixMs(i64::MIN), UnixMs(i64::MAX)).collect::<Vec<_>>().into_iter();
        for entry in case.agenda(&self.marks).walk(after, to) {
            let fates: Vec<_> = match entry {
                Entry::Moved(moved) => {
                    let is_new = !self.marks.moves_from.contains_key(&moved.from) && !self.marks.moves_to.contains_key(&moved.to);
                    assert!(is_new && after < moved.from.min(moved.to), "{moved:?} {}", case.json());
                    self.marks.add(&moved);
                    continue;
                }
                Entry::Due(fires) => all(fires).map(|at| (at, Ok(at))).collect(),
                Entry::Landed(moved) => vec![(moved.from, Ok(moved.to))],
                Entry::Skipped { fires, reason, .. } => {
                    let origin = |at| self.marks.moves_to.get(&at).filter(|_| reason == Reason::Requested).map_or(at, |moved| moved.from);
                    all(fires).map(|at| (origin(at), Err(reason))).collect()
                }
            };
            for (fire, fate) in fates {
                assert_eq!(self.fates.insert(fire, fate), None, "{fire} {}", case.json());
                let Ok(run) = fate else { continue };
                assert!(after < run && run <= to && self.runs.last() < Some(&run), "{run} {}", case.json());
                self.runs.insert(run);
            }
        }
    }
}

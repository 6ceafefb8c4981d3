//! The day that a run is for: its due time before any move, in the zone of its job or root.

use serde::Deserialize;

use crate::open_run::OpenRun;
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::flows::member::{DATE_VARIABLE, MOVED_FROM_VARIABLE, TIME_ZONE_VARIABLE};
use chrono_flow_model::schedule::{Due, JobFires, LocalClock};
use chrono_flow_model::{JobId, RunId, UnixMs, Values, WhenClosed};

/// A backfill takes the newest revision of a calendar, which is in force only this much later.
const EDIT_AHEAD_MS: i64 = 4_000;

/// The clock in the text of a job. Lists and edits ask for many, so this reads no other field.
pub(crate) fn clock_in(text: &str) -> LocalClock {
    #[derive(Default, Deserialize)]
    struct Timing {
        schedule: Option<String>,
        time_zone: Option<String>,
    }
    let Timing { schedule, time_zone } = serde_json::from_str(text).unwrap_or_default();
    LocalClock::of_schedule(schedule.as_deref(), time_zone.as_deref().unwrap_or("UTC"))
}

/// Answers which day some work is for.
#[derive(Clone, Copy)]
pub struct Days<'a> {
    pub(super) ledger: &'a Ledger,
}

impl<'a> Days<'a> {
    /// The zones that a job has given up after this time, the oldest first.
    pub fn zones_since(self, job: JobId, at: UnixMs) -> impl DoubleEndedIterator<Item = (UnixMs, &'a str)> {
        self.ledger.zones.since(job, at)
    }

    /// The clock for the work of a root: that of its due time, or that by which a backfill has found this time.
    pub fn clock_of(self, root: &PackedJob, due: UnixMs, backfill: Option<RunId>) -> LocalClock {
        let earlier = self.zones_since(root.head().id, backfill.map_or(due, RunId::instant)).next();
        earlier.and_then(|(_, zone)| LocalClock::named(zone)).unwrap_or_else(|| clock_in(root.spec_text()))
    }

    /// The backfill that has found the time of a run, or of the work that it repairs.
    pub(crate) fn found_by(self, run: RunId, flow: Option<RunId>) -> Option<RunId> {
        self.ledger.backfill_of(run).or_else(|| self.ledger.backfill_of(flow?)).or_else(|| self.ledger.flows.round(flow?)?.found_by)
    }

    /// The latest time by the schedule that the work of a root for this due time stands for. Like the clock, it goes by the calendar that
    /// has given this time.
    pub fn origin_of(self, root: &PackedJob, mut due: Due, backfill: Option<RunId>) -> UnixMs {
        due.moved_from = due.moved_from.or_else(|| Some(self.ledger.calendars.marks.get(&root.head().id)?.moves_to.get(&due.at)?.from));
        if root.mentions("when_closed")
            && let root = root.unpack()
            && root.spec.when_closed != WhenClosed::Skip
            && let Ok(fires) = JobFires::since_ever(&root)
        {
            let as_of = |id: RunId| self.ledger.open_backfill(id).map_or(id.instant() + EDIT_AHEAD_MS, |open| open.as_of + 1);
            return self.ledger.agenda_at(&root, fires, backfill.map_or(due.at, as_of)).latest_origin(due);
        }
        due.moved_from.unwrap_or(due.at)
    }

    /// The root of a run, and the time that it stands for.
    pub fn of_run(self, run: &OpenRun) -> Option<(&'a PackedJob, UnixMs)> {
        let root = self.root_of_run(run)?;
        let due = Due { at: run.scheduled_at, moved_from: self.moved_from(&run.to_run(self.ledger)) };
        Some((root, self.origin_of(root, due, self.found_by(run.id, self.ledger.membership(run.id).map(|place| place.id)))))
    }

    fn root_of_run(self, run: &OpenRun) -> Option<&'a PackedJob> {
        let of_flow = self.ledger.membership(run.id).and_then(|place| {
            let flow = self.ledger.group(place.id)?;
            // A manual flow can begin in the middle.
            let root =
                if self.ledger.occurrences().is_of_due_time(place.id) { flow.job() } else { self.ledger.graph().root_of(flow.job()) };
            self.ledger.flows.round(place.id).and_then(|round| round.first_root.as_ref()).or(self.ledger.jobs.get(&root))
        });
        of_flow.or_else(|| self.ledger.jobs.get(&self.ledger.graph().root_of(run.job)))
    }

    /// None if the worker can tell the day from the job and the due time.
    pub(crate) fn variables(self, run: &OpenRun) -> Option<Values> {
        let is_step = self.ledger.graph().is_step(run.job) || self.ledger.membership(run.id).is_some_and(|place| place.step > 0);
        let may_move = self.ledger.calendars.marks.contains_key(&run.job)
            || run.job(self.ledger)?.mentions("when_closed")
            || self.ledger.flows.repeat_of(run.id).is_some();
        let round = self.ledger.membership(run.id).and_then(|place| self.ledger.flows.round(place.id));
        let is_edited = round.is_some_and(|round| round.first_root.is_some());
        let had_other_zone = !self.ledger.zones.is_empty() && self.zones_since(run.job, run.scheduled_at).next().is_some();
        if !is_step && !may_move && !is_edited && !had_other_zone {
            return None;
        }
        let (root, origin) = self.of_run(run)?;
        let clock = self.clock_of(root, run.scheduled_at, self.found_by(run.id, self.ledger.membership(run.id).map(|place| place.id)));
        let mut day =
            Values::from([(DATE_VARIABLE.into(), clock.date(origin).to_string()), (TIME_ZONE_VARIABLE.into(), clock.zone_name().into())]);
        day.extend((origin != run.scheduled_at).then(|| (MOVED_FROM_VARIABLE.into(), origin.to_string())));
        // A job that sets such a name itself keeps its value.
        let own = run.job(self.ledger)?.unpack().spec;
        day.retain(|name, _| !own.env.contains_key(name) && !own.parameters.contains_key(name));
        Some(day)
    }
}

impl Ledger {
    #[doc(hidden)]
    pub fn days(&self) -> Days<'_> {
        Days { ledger: self }
    }
}

//! The day that a run is for: its due time before any move, in the zone of its job or root.

use serde::Deserialize;

use crate::packed::PackedJob;
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::flows::member::{DATE_VARIABLE, MOVED_FROM_VARIABLE, TIME_ZONE_VARIABLE};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::schedule::{Due, JobFires, LocalClock};
use chrono_flow_model::{JobId, RunId, SpecText, UnixMs, Values, WhenClosed};

/// A job keeps this many earlier zones.
const ZONES_MAX: usize = 8;
/// A backfill takes the newest revision of a calendar, which is in force only this much later.
const EDIT_AHEAD_MS: i64 = 4_000;

/// The clock in the text of a job. Lists and edits ask for many, so this reads no other field.
fn clock_in(text: &str) -> LocalClock {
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
pub struct Days<'a>(&'a Ledger);

impl<'a> Days<'a> {
    /// The zones that a job has given up after this time, the oldest first.
    pub fn zones_since(self, job: JobId, at: UnixMs) -> impl DoubleEndedIterator<Item = (UnixMs, &'a str)> {
        self.0.work.zones.range((job, at + 1)..=(job, UnixMs::MAX)).map(|((_, until), zone)| (*until, &**zone))
    }

    /// The clock for the work of a root: that of its due time, or that by which a backfill has found this time.
    pub fn clock_of(self, root: &PackedJob, due: UnixMs, backfill: Option<RunId>) -> LocalClock {
        let earlier = self.zones_since(root.head().id, backfill.map_or(due, RunId::instant)).next();
        earlier.and_then(|(_, zone)| LocalClock::named(zone)).unwrap_or_else(|| clock_in(root.spec_text()))
    }

    /// The backfill that has found the time of a run, or of the work that it repairs.
    pub(crate) fn found_by(self, run: RunId, flow: Option<RunId>) -> Option<RunId> {
        self.0.backfill_of(run).or_else(|| self.0.backfill_of(flow?)).or_else(|| self.0.flows.rounds.get(&flow?)?.found_by)
    }

    /// The latest time by the schedule that the work of a root for this due time stands for. Like the clock, it goes by the calendar that
    /// has given this time.
    pub fn origin_of(self, root: &PackedJob, mut due: Due, backfill: Option<RunId>) -> UnixMs {
        due.moved_from = due.moved_from.or_else(|| Some(self.0.calendars.marks.get(&root.head().id)?.moves_to.get(&due.at)?.from));
        if root.mentions("when_closed")
            && let root = root.unpack()
            && root.spec.when_closed != WhenClosed::Skip
            && let Ok(fires) = JobFires::since_ever(&root)
        {
            let as_of = |id: RunId| self.0.past.open.get(&id).map_or(id.instant() + EDIT_AHEAD_MS, |open| open.as_of + 1);
            return self.0.agenda_at(&root, fires, backfill.map_or(due.at, as_of)).latest_origin(due);
        }
        due.moved_from.unwrap_or(due.at)
    }

    /// The root of a run, and the time that it stands for.
    pub fn of_run(self, run: &OpenRun) -> Option<(&'a PackedJob, UnixMs)> {
        let root = self.root_of_run(run)?;
        let due = Due { at: run.scheduled_at, moved_from: self.0.moved_from(&run.to_run(self.0)) };
        Some((root, self.origin_of(root, due, self.found_by(run.id, self.0.membership(run.id).map(|place| place.id)))))
    }

    fn root_of_run(self, run: &OpenRun) -> Option<&'a PackedJob> {
        let of_flow = self.0.membership(run.id).and_then(|place| {
            let flow = self.0.group(place.id)?;
            // A manual flow can begin in the middle.
            let root = if self.0.is_of_due_time(place.id, flow) { flow.job() } else { self.0.root_of(flow.job()) };
            self.0.flows.rounds.get(&place.id).and_then(|round| round.first_root.as_ref()).or(self.0.jobs.get(&root))
        });
        of_flow.or_else(|| self.0.jobs.get(&self.0.root_of(run.job)))
    }

    /// None if the worker can tell the day from the job and the due time.
    pub(crate) fn variables(self, run: &OpenRun) -> Option<Values> {
        let is_step = self.0.is_step(run.job) || self.0.membership(run.id).is_some_and(|place| place.step > 0);
        let may_move = self.0.calendars.marks.contains_key(&run.job)
            || run.job(self.0)?.mentions("when_closed")
            || self.0.flows.repeat_of(run.id).is_some();
        let round = self.0.membership(run.id).and_then(|place| self.0.flows.rounds.get(&place.id));
        let is_edited = round.is_some_and(|round| round.first_root.is_some());
        let had_other_zone = !self.0.work.zones.is_empty() && self.zones_since(run.job, run.scheduled_at).next().is_some();
        if !is_step && !may_move && !is_edited && !had_other_zone {
            return None;
        }
        let (root, origin) = self.of_run(run)?;
        let clock = self.clock_of(root, run.scheduled_at, self.found_by(run.id, self.0.membership(run.id).map(|place| place.id)));
        let mut day =
            Values::from([(DATE_VARIABLE.into(), clock.date(origin).to_string()), (TIME_ZONE_VARIABLE.into(), clock.zone_name().into())]);
        day.extend((origin != run.scheduled_at).then(|| (MOVED_FROM_VARIABLE.into(), origin.to_string())));
        // A job that sets such a name itself keeps its value.
        let own = run.job(self.0)?.unpack().spec;
        day.retain(|name, _| !own.env.contains_key(name) && !own.parameters.contains_key(name));
        Some(day)
    }
}

impl Ledger {
    #[doc(hidden)]
    pub fn days(&self) -> Days<'_> {
        Days(self)
    }

    /// A job is being deleted, or gets this new text. Its earlier work keeps its day, and so do the flows that are planned.
    pub(crate) fn keep_day(&mut self, at: UnixMs, root: &PackedJob, new: Option<&SpecText>) {
        if self.level() < OCCURRENCES {
            return;
        }
        let job = root.head().id;
        let zone = clock_in(root.spec_text()).zone_name();
        let leaves_zone = new.is_none_or(|new| clock_in(new.as_str()).zone_name() != zone);
        if leaves_zone {
            self.work.zones.entry((job, at)).or_insert_with(|| zone.into());
            let kept = if new.is_some() { ZONES_MAX } else { 0 };
            for until in Vec::from_iter(self.days().zones_since(job, UnixMs::MIN).rev().skip(kept).map(|(until, _)| until)) {
                self.work.zones.remove(&(job, until));
            }
        }
        let may_merge = root.mentions("when_closed") || new.is_some_and(|new| new.as_str().contains("when_closed"));
        if leaves_zone || may_merge {
            keep_root(self, job);
        }
    }
}

/// The flows of a job go on with the present revision of its root.
fn keep_root(ledger: &mut Ledger, job: JobId) {
    let may_have_flows =
        ledger.ties(job).is_some() || ledger.children_of(job).next().is_some() || ledger.flows.open_of(job).next().is_some();
    let Some(first) = ledger.jobs.get(&ledger.root_of(job)).filter(|_| may_have_flows).cloned() else { return };
    let flows = ledger.flows.groups.iter().filter(|(id, flow)| id.step.is_none() && flow.job() == job).map(|(id, _)| id.flow);
    for flow in Vec::from_iter(flows) {
        ledger.flows.round_mut(flow).first_root.get_or_insert_with(|| first.clone());
    }
}

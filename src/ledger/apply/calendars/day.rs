//! The day that a run is for: its due time before any move, in the zone of its job or root. `apply` never asks for it.

use crate::state::{Ledger, OpenRun};
use chrono_flow_model::flows::member::{DATE_VARIABLE, MOVED_FROM_VARIABLE, TIME_ZONE_VARIABLE};
use chrono_flow_model::level::CALENDARS;
use chrono_flow_model::schedule::{Due, JobFires, LocalClock};
use chrono_flow_model::{Job, JobId, UnixMs, Values, WhenClosed};

#[doc(hidden)]
impl Ledger {
    /// The latest time by the schedule that the work of a root for this due time stands for.
    pub fn origin_of(&self, root: &Job, mut due: Due) -> UnixMs {
        due.moved_from = due.moved_from.or_else(|| Some(self.calendars.marks.get(&root.id)?.moves_to.get(&due.at)?.from));
        match (root.spec.when_closed != WhenClosed::Skip).then(|| JobFires::since_ever(root)) {
            Some(Ok(fires)) => self.agenda(root, fires).latest_origin(due),
            _ => due.moved_from.unwrap_or(due.at),
        }
    }

    /// The root of a run, and the time that it stands for.
    pub fn day_of(&self, run: &OpenRun) -> Option<(Job, UnixMs)> {
        let root = self.job(self.root_of_run(run))?;
        let origin = self.origin_of(&root, Due { at: run.scheduled_at, moved_from: self.moved_from(&run.to_run(self)) });
        Some((root, origin))
    }

    fn root_of_run(&self, run: &OpenRun) -> JobId {
        let first = self.membership(run.id).and_then(|place| self.group(place.id)).map(|flow| flow.job());
        self.root_of(first.filter(|job| self.has_job(*job)).unwrap_or(run.job))
    }

    /// None if the worker can tell the day from the job and the due time.
    pub(crate) fn day_variables(&self, run: &OpenRun) -> Option<Values> {
        let is_plain = self.ties(run.job).is_none() && self.membership(run.id).is_none() && !self.calendars.marks.contains_key(&run.job);
        if is_plain && run.job(self)?.level() < CALENDARS {
            return None;
        }
        let (root, origin) = self.day_of(run)?;
        let clock = LocalClock::of(&root.spec);
        let mut day =
            Values::from([(DATE_VARIABLE.into(), clock.date(origin).to_string()), (TIME_ZONE_VARIABLE.into(), clock.zone_name().into())]);
        day.extend((origin != run.scheduled_at).then(|| (MOVED_FROM_VARIABLE.into(), origin.to_string())));
        // A job that sets such a name itself keeps its value.
        let own = run.job(self)?.unpack().spec;
        day.retain(|name, _| !own.env.contains_key(name) && !own.parameters.contains_key(name));
        Some(day)
    }
}

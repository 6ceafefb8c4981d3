//! Stores the revisions of calendars. Each counts from the watermark (PROTOCOL J1).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::calendars::Calendars;
use crate::command::{Effect, Reply, Unfit};
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::settings::CALENDAR;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Calendar, CalendarRevision, Job, JobId, Revision, UnixMs, limits};

impl Ledger {
    #[doc(hidden)]
    pub fn calendar_index(&self) -> &Calendars {
        &self.calendars
    }

    /// The current revisions, by name.
    pub fn calendars(&self) -> impl Iterator<Item = &Arc<CalendarRevision>> {
        self.calendars.revisions.keys().filter_map(|name| self.calendar(name))
    }

    pub fn calendar(&self, name: &str) -> Option<&Arc<CalendarRevision>> {
        Some(&self.calendars.revisions.get(name)?.get_max()?.1).filter(|newest| !newest.is_deleted)
    }

    /// The revisions that are kept, oldest first. A deletion is one, too.
    pub fn calendar_revisions(&self, name: &str) -> impl DoubleEndedIterator<Item = &Arc<CalendarRevision>> + use<'_> {
        self.calendars.revisions.get(name).into_iter().flat_map(|revisions| revisions.values())
    }

    /// The revision that decided a fire at this instant, or else the oldest one.
    pub fn calendar_at(&self, name: &str, at: UnixMs) -> Option<&Arc<CalendarRevision>> {
        let revisions = || self.calendar_revisions(name).filter(|revision| !revision.is_deleted);
        revisions().rfind(|revision| revision.effective_from < at).or_else(|| revisions().next())
    }

    /// These fires of a job, with its current calendar, its moves and its skips.
    pub fn agenda(&self, job: &Job, fires: JobFires) -> Agenda {
        Agenda::new(job, fires, job.spec.calendar.as_deref().and_then(|name| self.calendar(name).cloned()), self.marks(job.id))
    }

    /// The same with the calendar of another time.
    pub fn agenda_at(&self, job: &Job, fires: JobFires, at: UnixMs) -> Agenda {
        Agenda::new(job, fires, job.spec.calendar.as_deref().and_then(|name| self.calendar_at(name, at).cloned()), self.marks(job.id))
    }

    /// Reads every job.
    pub fn jobs_with_calendar(&self, name: &str) -> impl Iterator<Item = Job> {
        let field = format!("\"calendar\":{}", serde_json::Value::from(name));
        let jobs = self.jobs.values().filter(move |job| job.mentions(&field)).map(PackedJob::unpack);
        jobs.filter(move |job| job.spec.calendar.as_deref() == Some(name))
    }

    /// The jobs whose next decision may depend on a calendar. Reads every job, but parses none.
    #[doc(hidden)]
    pub fn jobs_timed_by_calendars(&self) -> impl Iterator<Item = JobId> {
        self.jobs.iter().filter(|(_, job)| job.mentions("\"previous\"") || job.mentions("\"business_days\"")).map(|(id, _)| *id)
    }

    pub(super) fn write_calendar(
        &mut self,
        turn: &mut Turn,
        beyond: UnixMs,
        author: String,
        name: String,
        expected: Option<Revision>,
        calendar: Option<Box<Calendar>>,
    ) -> Reply {
        let old = self.calendar(&name);
        let current = old.map_or(0, |old| old.revision);
        match &calendar {
            _ if expected.is_some_and(|expected| expected != current) => return Reply::Stale { current },
            _ if old.map(|old| &old.calendar) == calendar.as_deref() => return Reply::Done,
            None if self.jobs_with_calendar(&name).next().is_some() => return Unfit::CalendarNamed.into(),
            Some(_) if self.lacks_room(0) => return Reply::Full,
            Some(_) if old.is_none() && !self.has_room_for(&name, limits::CALENDARS_MAX, self.calendars().map(|it| &*it.name)) => {
                return Unfit::TooManyCalendars.into();
            }
            Some(_) if self.partial.is_some() || self.watermark < beyond => return Reply::NotYet,
            _ => {}
        }
        let new = CalendarRevision {
            revision: self.calendar_revisions(&name).next_back().map_or(1, |newest| newest.revision.saturating_add(1)),
            effective_from: self.watermark,
            is_deleted: calendar.is_none(),
            calendar: *calendar.unwrap_or_default(),
            author,
            name,
        };
        self.keep(CALENDAR.name, &key(&new), serde_json::to_string(&new).ok());
        let mut bytes = 0;
        for old in self.calendar_revisions(&new.name).rev().skip(2).map(|old| key(old)).collect::<Vec<_>>() {
            bytes += self.setting(CALENDAR.name, &old).map_or(0, |text| text.len());
            if bytes > limits::OLD_CALENDARS_BYTES_MAX {
                self.keep(CALENDAR.name, &old, None);
            }
        }
        if !mutation::is(Mutation::CalendarLeavesTimers) {
            turn.touch(Effect::Calendar);
        }
        self.last_change = turn.index;
        Reply::Done
    }

    /// The revisions from the time of a forgiven clock decide the fires after `from` (PROTOCOL H5).
    pub(crate) fn bring_calendars_back(&mut self, from: UnixMs) {
        for early in self.calendars.revisions.clone().values().flat_map(|all| all.values()).filter(|it| it.effective_from > from) {
            let revision = CalendarRevision { effective_from: from, ..CalendarRevision::clone(early) };
            self.keep(CALENDAR.name, &key(early), serde_json::to_string(&revision).ok());
        }
    }

    /// The keys of the revisions that ended before this instant, and that no backfill uses.
    pub(super) fn revisions_before(&self, before: UnixMs) -> impl Iterator<Item = String> {
        let before = self.past.open.values().map(|open| open.as_of).fold(before, UnixMs::min);
        self.calendars.revisions.values().flat_map(move |revisions| {
            let in_force = revisions.values().rfind(|revision| revision.effective_from < before);
            let first_kept = in_force.map_or(0, |it| it.revision.saturating_add(it.is_deleted.into()));
            revisions.range(..first_kept).map(|(_, old)| key(old))
        })
    }
}

fn key(revision: &CalendarRevision) -> String {
    format!("{}, revision {}", revision.name, revision.revision)
}

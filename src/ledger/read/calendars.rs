//! Reads calendars, and the moves and skips of single fires (PROTOCOL J1 to J3).

use std::sync::Arc;

use crate::calendars::Calendars;
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::settings::{CALENDAR, MOVE, SKIP};
use chrono_flow_model::{CalendarRevision, Job, JobId, Marks, Move, Run, UnixMs, limits};

use super::days::Days;

impl Ledger {
    pub fn marks(&self, job: JobId) -> Marks {
        self.calendars.marks.get(&job).cloned().unwrap_or_default()
    }

    /// The moves of all jobs. They are kept as long as the history.
    pub fn moves(&self) -> impl Iterator<Item = &Arc<Move>> {
        self.calendars.marks.values().flat_map(|marks| marks.moves_from.values())
    }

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
}

impl Days<'_> {
    /// The instant by the schedule of a run that a calendar has moved.
    pub(crate) fn moved_from(self, run: &Run) -> Option<UnixMs> {
        if let Some(member) = self.ledger.backfills.member(run.id) {
            return member.moved_from;
        }
        if let Some(from) = self.ledger.membership(run.id).and_then(|place| self.ledger.flows.round(place.id)?.moved_from) {
            return Some(from);
        }
        let moved = self.ledger.calendars.marks.get(&run.job_id)?.moves_to.get(&run.scheduled_at)?;
        let is_beside =
            self.ledger.ids().rounds().any(|round| self.ledger.ids().id_in_round(round, run.job_id, run.scheduled_at, 0) == run.id);
        (!is_beside).then_some(moved.from)
    }

    /// The kinds and keys of the revisions, moves and skips that no fire from `before` on depends on.
    pub fn marks_before(self, before: UnixMs) -> impl Iterator<Item = (&'static str, String)> {
        let before = before.min(self.ledger.watermark);
        let moves = self.ledger.moves().filter(move |it| it.from.max(it.to) < before).map(|it| (MOVE.name, mark_key(it.job_id, it.from)));
        // The fire of a skip may have moved since.
        let is_over = move |at: UnixMs| before.since(at) > i64::from(limits::MOVE_DAYS_MAX + 2) * limits::DAY_MS;
        let skips =
            self.ledger.calendars.marks.values().flat_map(|marks| marks.skips.values()).filter(move |it| it.instants().all(is_over));
        self.revisions_before(before)
            .map(|key| (CALENDAR.name, key))
            .chain(moves)
            .chain(skips.map(|it| (SKIP.name, mark_key(it.job_id, it.at))))
    }

    /// The jobs whose next decision may depend on a calendar. Reads every job, but parses none.
    pub fn jobs_timed_by_calendars(self) -> impl Iterator<Item = JobId> {
        self.ledger.jobs.iter().filter(|(_, job)| job.mentions("\"previous\"") || job.mentions("\"business_days\"")).map(|(id, _)| *id)
    }

    /// The keys of the revisions that ended before this instant, and that no backfill uses.
    pub(crate) fn revisions_before(self, before: UnixMs) -> impl Iterator<Item = String> {
        let before = self.ledger.open_backfills().map(|open| open.as_of).fold(before, UnixMs::min);
        self.ledger.calendars.revisions.values().flat_map(move |revisions| {
            let in_force = revisions.values().rfind(|revision| revision.effective_from < before);
            let first_kept = in_force.map_or(0, |it| it.revision.saturating_add(it.is_deleted.into()));
            revisions.range(..first_kept).map(|(_, old)| revision_key(old))
        })
    }
}

/// The key of the setting for a move or a skip.
pub(crate) fn mark_key(job: JobId, at: UnixMs) -> String {
    format!("job {job} at {at}")
}

pub(crate) fn revision_key(revision: &CalendarRevision) -> String {
    format!("{}, revision {}", revision.name, revision.revision)
}

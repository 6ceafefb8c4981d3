//! Calendars, skips of single runs, and backfills.

use std::sync::Arc;

use async_trait::async_trait;

use chrono_flow_api::views::calendars::effects::CalendarEffects;
use chrono_flow_model::schedule::{Agenda, JobFires};
use chrono_flow_model::{
    Backfill, BackfillAction, BackfillPreview, BackfillRequest, Calendar, CalendarRevision, Job, JobId, Marks, Revision, RunId, SkipOrder,
    UnixMs,
};

use super::error::EngineError;
use super::requester::Requester;

/// Releases have this trait with its defaults, so it never changes. Put a new method into another one.
#[async_trait]
pub trait CalendarsApi: Send + Sync + 'static {
    /// The current revisions, by name.
    fn calendars(&self) -> Vec<Arc<CalendarRevision>> {
        Vec::new()
    }
    /// The current revision, or the one that decided a fire at `at`.
    fn calendar(&self, _name: &str, _at: Option<UnixMs>) -> Option<Arc<CalendarRevision>> {
        None
    }
    /// The ids and names of the jobs that name a calendar, by name.
    async fn calendar_jobs(&self, _name: &str) -> Vec<(JobId, String)> {
        Vec::new()
    }
    async fn set_calendar(&self, _change: CalendarChange, _requester: Requester) -> Result<CalendarEffects, EngineError> {
        unsupported()
    }

    /// The fires of a job with its moves and skips, and with its calendar of now, or of `at`. The job need not be stored or enabled. None
    /// if its schedule is not valid.
    fn agenda(&self, job: &Job, _at: Option<UnixMs>) -> Option<Agenda> {
        Some(Agenda::new(job, JobFires::of(job).ok()?, None, Marks::default()))
    }
    /// Skips the run that is due at this time, or the next one. With `is_undone`, takes a skip back.
    async fn skip(&self, _job: JobId, _at: Option<UnixMs>, _is_undone: bool, _requester: Requester) -> Result<SkipOrder, EngineError> {
        unsupported()
    }

    /// Newest first.
    fn backfills(&self, _job: Option<JobId>) -> Vec<Backfill> {
        Vec::new()
    }
    async fn preview_backfill(&self, _job: JobId, _request: BackfillRequest) -> Result<BackfillPreview, EngineError> {
        unsupported()
    }
    async fn start_backfill(&self, _job: JobId, _request: BackfillRequest, _requester: Requester) -> Result<Backfill, EngineError> {
        unsupported()
    }
    async fn steer_backfill(&self, _id: RunId, _action: BackfillAction, _requester: Requester) -> Result<Backfill, EngineError> {
        unsupported()
    }
}

#[derive(Clone, Debug, Default)]
pub struct CalendarChange {
    pub name: String,
    /// None deletes it.
    pub calendar: Option<Calendar>,
    /// The revision that the caller has seen. 0: there was no such calendar.
    pub expected: Option<Revision>,
    pub is_dry_run: bool,
}

fn unsupported<T>() -> Result<T, EngineError> {
    Err(EngineError::Conflict("this server has no calendars, skips or backfills".into()))
}

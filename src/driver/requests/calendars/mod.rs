//! Stores calendars, and skips single runs. `backfills` starts and steers those.

mod backfills;

use std::sync::Arc;

use async_trait::async_trait;

use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::calendars::{backfill, edits};
use chrono_flow_engine::query::search::as_it_fires;
use chrono_flow_interface::{CalendarChange, CalendarEffects, CalendarsApi, EngineError, FlowError, Requester};
use chrono_flow_ledger::{CalendarCommand, Command, Ledger, Unfit};
use chrono_flow_model::jobs::folder::is_path;
use chrono_flow_model::limits::{MOVE_DAYS_MAX, NAME_CHARS_MAX};
use chrono_flow_model::schedule::{Agenda, Due, Entry, JobFires};
use chrono_flow_model::settings::{CALENDAR, SKIP};
use chrono_flow_model::time::{DAY_MS, SECOND_MS};
use chrono_flow_model::{
    AuditObject, Backfill, BackfillAction, BackfillPreview, BackfillRequest, CalendarRevision, ErrorCode, Job, JobId, RunId, SkipOrder,
    UnixMs,
};

use super::flows::refusals::{Subject, refusal};

/// More jobs are read on a separate thread.
const FEW_JOBS: usize = 5_000;

#[deny(clippy::missing_trait_methods)]
#[async_trait]
impl CalendarsApi for EngineHandle {
    fn calendars(&self) -> Vec<Arc<CalendarRevision>> {
        self.inner.shared.current().calendars().cloned().collect()
    }

    fn calendar(&self, name: &str, at: Option<UnixMs>) -> Option<Arc<CalendarRevision>> {
        let ledger = self.inner.shared.current();
        at.map_or(ledger.calendar(name), |at| ledger.calendar_at(name, at)).cloned()
    }

    async fn calendar_jobs(&self, name: &str) -> Vec<(JobId, String)> {
        let name = name.to_owned();
        let find = move |ledger: &Ledger| {
            let mut jobs: Vec<(JobId, String)> = ledger.jobs_with_calendar(&name).map(|job| (job.id, job.spec.name.into())).collect();
            jobs.sort_by(|(_, one), (_, other)| one.cmp(other));
            jobs
        };
        self.inner.look_at_jobs(find).await
    }

    async fn set_calendar(&self, change: CalendarChange, requester: Requester) -> Result<CalendarEffects, EngineError> {
        let CalendarChange { name, calendar, expected, is_dry_run } = change;
        if !is_path(&name) || name.chars().any(char::is_control) || name.chars().count() > NAME_CHARS_MAX {
            let cause = format!(
                "the name of a calendar is a path of up to {NAME_CHARS_MAX} characters, without blank parts and control characters"
            );
            return Err(FlowError::new(ErrorCode::InvalidValue, cause, "Use a name such as `de` or `billing/bank-days`").at("name").into());
        }
        self.inner.catch_up().await;
        let old = self.calendar(&name, None);
        let mut new = Arc::new(CalendarRevision {
            name: name.clone(),
            revision: old.as_ref().map_or(1, |old| old.revision + u64::from(Some(&old.calendar) != calendar.as_ref())),
            effective_from: self.inner.clock.wall() + self.inner.settings.lookahead_ms,
            author: requester.author.clone(),
            is_deleted: calendar.is_none(),
            calendar: calendar.clone().unwrap_or_default(),
        });
        if !is_dry_run {
            let audit = self.inner.audited(&requester, CALENDAR.writer.action(!new.is_deleted), name.clone());
            let (request, author, calendar) = (self.inner.request(&requester), requester.author, calendar.map(Box::new));
            let subject = Subject { calendar: Some(name.as_str().into()), ..Subject::default() };
            let write = CalendarCommand::Write { request, beyond: UnixMs::MIN, author, name, expected, calendar };
            self.inner.ask(Command::Calendar(write), audit, subject).await?;
            let is_written = |it: &&Arc<CalendarRevision>| (it.is_deleted, &it.calendar) == (new.is_deleted, &new.calendar);
            new = self.inner.shared.current().calendar_revisions(&new.name).rfind(is_written).unwrap_or(&new).clone();
        }
        Ok(self.inner.look_at_jobs(move |ledger| edits::effects(ledger, old, new)).await)
    }

    fn agenda(&self, job: &Job, at: Option<UnixMs>) -> Option<Agenda> {
        let (ledger, fires) = (self.inner.shared.current(), JobFires::of(job).ok()?);
        Some(match at {
            Some(at) => ledger.agenda_at(job, fires, at),
            None => ledger.agenda(job, fires),
        })
    }

    async fn skip(&self, job: JobId, at: Option<UnixMs>, is_undone: bool, requester: Requester) -> Result<SkipOrder, EngineError> {
        self.inner.catch_up().await;
        let (ledger, now, request) = (self.inner.shared.ledger(), self.inner.clock.wall(), self.inner.request(&requester));
        let job = as_it_fires(&ledger, ledger.packed_job(job).ok_or(EngineError::NoSuchJob)?);
        let marks = ledger.marks(job.id);
        let order = if is_undone {
            let found = at.map_or(marks.skips.get_next(&now).map(|(_, skip)| skip), |at| marks.skip_at(at));
            // An edit may have moved the fire since it was skipped.
            let found = found.or_else(|| marks.skip_at(run_to_skip(&ledger, &job, at, now).ok()?.moved_from?));
            let none = || {
                FlowError::new(ErrorCode::NoSuchSkip, "no such run of the job is marked to be skipped", "List its skips to see their times")
            };
            SkipOrder::clone(found.ok_or_else(none)?)
        } else {
            let Due { at, moved_from } = run_to_skip(&ledger, &job, at, now)?;
            SkipOrder { job_id: job.id, at, moved_from, author: requester.author.clone() }
        };
        let object = AuditObject::Fire { job: job.id, name: &job.spec.name, due: order.at };
        let audit = self.inner.audited(&requester, SKIP.writer.action(!is_undone), object);
        let command = CalendarCommand::Skip { request, order: order.clone(), is_undone };
        self.inner.ask(Command::Calendar(command), audit, Subject { due: Some((order.at, is_undone)), ..Subject::default() }).await?;
        Ok(order)
    }

    fn backfills(&self, job: Option<JobId>) -> Vec<Backfill> {
        let (ledger, now, has_database) = (self.inner.shared.ledger(), self.inner.clock.wall(), self.inner.volatile.database.works());
        let wanted = ledger.backfills().filter(|it| job.is_none_or(|job| job == it.job_id));
        let mut found: Vec<Backfill> = wanted.map(|it| backfill::view(&ledger, it, has_database, now)).collect();
        found.sort_by_key(|it| std::cmp::Reverse(it.id));
        found
    }

    async fn preview_backfill(&self, job: JobId, request: BackfillRequest) -> Result<BackfillPreview, EngineError> {
        let (_, mut preview) = backfills::preview(self, job, request).await?;
        let redone = backfills::redone_by_hand(self, job, &preview).await;
        preview.warnings.extend(redone);
        Ok(preview)
    }

    async fn start_backfill(&self, job: JobId, request: BackfillRequest, requester: Requester) -> Result<Backfill, EngineError> {
        backfills::start(self, job, request, requester).await
    }

    async fn steer_backfill(&self, id: RunId, action: BackfillAction, requester: Requester) -> Result<Backfill, EngineError> {
        backfills::steer(self, id, action, requester).await
    }
}

impl EngineState {
    async fn look_at_jobs<T: Send + 'static>(&self, look: impl FnOnce(&Ledger) -> T + Send + 'static) -> T {
        let ledger = self.shared.current();
        if ledger.job_count() <= FEW_JOBS { look(&ledger) } else { self.look_aside(Ledger::clone(&ledger), look).await }
    }
}

/// The run that is due at `at`, or has moved from there. Without `at`, the next one, even if it is skipped already: a repeated request
/// must not skip a second run.
fn run_to_skip(ledger: &Ledger, job: &Job, at: Option<UnixMs>, now: UnixMs) -> Result<Due, EngineError> {
    let agenda = ledger.agenda(job, JobFires::of(job).unwrap_or_else(|_| JobFires::never())).without_skips();
    let decided_up_to = ledger.decided_up_to(job.id);
    let next = |after: UnixMs| agenda.clone().runs(decided_up_to, after).next();
    let Some(at) = at else {
        return next(now).ok_or_else(|| {
            FlowError::new(ErrorCode::NoSuchFire, "the job has no further scheduled run", "There is nothing to skip").into()
        });
    };
    let coming = agenda.clone().walk(decided_up_to.max(at - i64::from(MOVE_DAYS_MAX + 2) * DAY_MS), at);
    let mut moves = coming.filter_map(|entry| if let Entry::Moved(moved) = entry { Some(moved) } else { None });
    let moved = agenda.marks().moves_from.get(&at).cloned().or_else(|| moves.find(|moved| moved.from == at));
    // People don't type the milliseconds of `@every`.
    let own = next(at - 1).filter(|due| due.at == at || at.0 % SECOND_MS == 0 && due.at < at + SECOND_MS);
    let found = own.or(moved.map(|moved| Due { at: moved.to, moved_from: Some(moved.from) })).ok_or_else(|| match next(at) {
        _ if at <= now.max(decided_up_to) => refusal(ledger, Unfit::TooLate, &Subject { due: Some((at, false)), ..Subject::default() }),
        next => FlowError {
            suggestion: next.map(|due| due.at.to_string()),
            ..FlowError::new(ErrorCode::NoSuchFire, format!("no run of the job is due at {at}"), "It has no later run either").at("at")
        },
    });
    Ok(found?)
}

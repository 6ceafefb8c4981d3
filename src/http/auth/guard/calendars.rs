//! Restricts calendars to the folders of the caller and those above them. Skips and backfills belong to their job.

use std::sync::Arc;

use chrono_flow_interface::{CalendarChange, CalendarEffects, EngineApi, EngineError, FlowError, Requester};
use chrono_flow_model::schedule::Agenda;
use chrono_flow_model::settings::{CALENDAR, SKIP};
use chrono_flow_model::text::alike::meant;
use chrono_flow_model::{
    Backfill, BackfillAction, BackfillPreview, BackfillRequest, BackfillState, CalendarRevision, ErrorCode, Job, JobId, Permit, RunId,
    SkipOrder, UnixMs, form,
};

use super::checks::Outcome;
use super::topics::CalendarGuard;

impl CalendarGuard<'_> {
    pub fn calendars(&self) -> Vec<Arc<CalendarRevision>> {
        self.engine.read(|engine| engine.calendars()).into_iter().filter(|calendar| self.sees_calendar(&calendar.name)).collect()
    }

    pub fn calendar(&self, name: &str, at: Option<UnixMs>) -> Option<Arc<CalendarRevision>> {
        let name = self.calendar_meant(name);
        self.engine.read(|engine| engine.calendar(&name, at)).filter(|_| self.sees_calendar(&name))
    }

    /// The calendar that the field `calendar` of a request names.
    pub fn named_calendar(&self, name: &str) -> Outcome<Arc<CalendarRevision>> {
        self.need_calendar(&self.calendar_meant(name))?;
        self.calendar(name, None).ok_or_else(|| self.no_such_calendar(name).at("calendar").into())
    }

    pub fn no_such_calendar(&self, name: &str) -> FlowError {
        let calendars = self.calendars();
        let names: Vec<&str> = calendars.iter().map(|calendar| calendar.name.as_str()).collect();
        let error = FlowError::new(ErrorCode::NoSuchCalendar, "there is no such calendar", "To see their names: chrono-flow calendar list");
        FlowError { suggestion: form::nearest(name, &names).map(str::to_owned), ..error }
    }

    /// The stored spelling of the name of a calendar.
    pub fn calendar_meant(&self, typed: &str) -> String {
        let calendars = if typed.is_ascii() { Vec::new() } else { self.calendars() };
        meant(typed, calendars.iter().map(|calendar| calendar.name.as_str())).to_owned()
    }

    pub async fn calendar_jobs(&self, name: &str) -> Vec<(JobId, String)> {
        let jobs = self.engine.read_async(|engine| engine.calendar_jobs(name)).await;
        jobs.into_iter().filter(|(_, job)| self.for_flows().sees_name(job)).collect()
    }

    pub async fn set_calendar(&self, change: CalendarChange, requester: Requester) -> Outcome<CalendarEffects> {
        let name = self.calendar_meant(&change.name);
        self.to_change(CALENDAR, &name)?;
        let effects = self.engine.get()?.set_calendar(CalendarChange { name, ..change }, requester).await;
        let mut effects = effects.map_err(|error| self.for_flows().show_error(error))?;
        effects.skipped.retain(|moved| self.sees(moved.job_id));
        effects.kept.retain(|moved| self.sees(moved.job_id));
        effects.renumbered.retain(|moved| self.sees(moved.job_id));
        effects.has_more &= !(effects.skipped.is_empty() && effects.kept.is_empty() && effects.renumbered.is_empty());
        Ok(effects)
    }

    /// A stored job shows its own runs, even if an admin has given it the calendar of another team.
    pub fn agenda(&self, job: &Job, at: Option<UnixMs>) -> Option<Agenda> {
        let is_stored = || self.job(job.id).is_some_and(|stored| stored.spec.calendar == job.spec.calendar);
        let is_allowed = job.spec.calendar.as_deref().is_none_or(|name| self.sees_calendar(name)) || is_stored();
        self.engine.read(|engine| engine.agenda(job, at)).filter(|agenda| is_allowed && (agenda.marks().is_empty() || self.sees(job.id)))
    }

    /// The skips of the runs after `now`.
    pub fn skips(&self, job: &Job, now: UnixMs) -> Vec<SkipOrder> {
        let coming = |agenda: Agenda| agenda.marks().skips.range(now + 1..).map(|(_, skip)| SkipOrder::clone(skip)).collect();
        self.agenda(job, None).map_or(Vec::new(), coming)
    }

    pub async fn skip(&self, job: JobId, at: Option<UnixMs>, is_undone: bool, requester: Requester) -> Outcome<SkipOrder> {
        if !self.caller.may_do_all() {
            self.for_cluster().catch_up().await;
            self.need_on_job(job, SKIP.writer.right.permit())?;
        }
        self.engine.get()?.skip(job, at, is_undone, requester).await
    }

    pub fn backfills(&self, job: Option<JobId>) -> Vec<Backfill> {
        let all = self.engine.read(|engine| engine.backfills(job));
        all.into_iter()
            .filter(|backfill| self.over_job(backfill.job_id).has(Permit::Inspect))
            .map(|backfill| self.show_backfill(backfill))
            .collect()
    }

    pub fn backfill(&self, id: RunId) -> Outcome<Backfill> {
        self.backfills(None).into_iter().find(|backfill| backfill.id == id).ok_or_else(|| FlowError::no_such_backfill().into())
    }

    pub async fn preview_backfill(&self, job: JobId, request: BackfillRequest) -> Outcome<BackfillPreview> {
        self.to_backfill(job).await?.preview_backfill(job, request).await
    }

    /// Whether a backfill would start a run. It tells no more than the history, so viewers may ask.
    pub async fn would_backfill(&self, job: JobId, request: BackfillRequest) -> bool {
        let Some(engine) = self.engine.get().ok().filter(|_| self.sees(job)) else { return false };
        engine.preview_backfill(job, request).await.is_ok_and(|preview| preview.total > 0)
    }

    pub async fn start_backfill(&self, job: JobId, request: BackfillRequest, requester: Requester) -> Outcome<Backfill> {
        self.to_backfill(job).await?.start_backfill(job, request, requester).await
    }

    /// The engine, for a backfill of this job or its preview.
    async fn to_backfill(&self, job: JobId) -> Outcome<&dyn EngineApi> {
        self.for_flows().need_flow(job, Permit::Operate).await?;
        self.engine.get()
    }

    pub async fn steer_backfill(&self, id: RunId, action: BackfillAction, requester: Requester) -> Outcome<Backfill> {
        if !self.caller.may_do_all() {
            self.for_cluster().catch_up().await;
            let job = self.backfill(id)?.job_id;
            match action {
                // A pause of the job would pause it, too.
                BackfillAction::Pause => self.need(self.over_job(job), Permit::Operate, "the job of this backfill")?,
                BackfillAction::Resume | BackfillAction::Cancel => self.for_flows().need_flow(job, Permit::Operate).await?,
            }
        }
        self.engine.get()?.steer_backfill(id, action, requester).await.map(|backfill| self.show_backfill(backfill))
    }

    /// Judges by the name alone, so a refusal does not tell whether the calendar exists.
    pub(super) fn need_calendar(&self, name: &str) -> Outcome<()> {
        let why = || format!("the calendar `{name}` needs a role in its folder, or below it, which {} does not have", self.caller.name);
        self.sees_calendar(name).then_some(()).ok_or_else(|| EngineError::Forbidden(why()))
    }

    /// The cause of a wait can name the locks and needs of a hidden step.
    fn show_backfill(&self, mut backfill: Backfill) -> Backfill {
        let is_waiting = backfill.state == BackfillState::Running && backfill.open > 0;
        backfill.cause.take_if(|_| is_waiting && self.for_flows().has_hidden_steps(backfill.job_id));
        backfill
    }

    pub(super) fn sees_calendar(&self, name: &str) -> bool {
        let rights = &self.caller.rights;
        name.rsplit_once('/').map_or(rights.over_any(), |(folder, _)| rights.over_part_of(folder)).has(Permit::Inspect)
    }
}

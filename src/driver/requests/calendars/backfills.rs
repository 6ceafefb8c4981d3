//! Checks and counts the instants of a backfill, starts it, and pauses, resumes or cancels it.

use crate::backfills::history;
use crate::occurrences::reader::Reader;
use crate::occurrences::redone::Redone;
use crate::requests::flows::refusals::{Subject, refusal};
use crate::requests::old_defaults;
use crate::state::shared::EngineHandle;
use chrono_flow_engine::query::calendars::backfill::{first_left_out, instants};
use chrono_flow_engine::query::calendars::warnings::warnings;
use chrono_flow_engine::query::recorded::ON_HOLD;
use chrono_flow_interface::{CalendarsApi, EngineError, FlowError, Requester};
use chrono_flow_ledger::{CalendarCommand, Command, Ledger, Unfit};
use chrono_flow_model::limits::{BACKFILL_INSTANTS_MAX, PREVIEW_FIRES_MAX};
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::{
    AuditObject, Backfill, BackfillAction, BackfillPreview, BackfillRequest, BackfillState, ErrorCode, Job, JobId, RunId, UnixMs,
};

/// The number of instants in one look at the history.
const INSTANTS_MAX: usize = 2_000;
/// A preview asks for this many of its last instants whether somebody has done their work by hand.
const REDONE_MAX: usize = 20;

pub async fn preview(engine: &EngineHandle, job: JobId, request: BackfillRequest) -> Result<(Job, BackfillPreview), EngineError> {
    let inner = &engine.inner;
    inner.catch_up().await;
    let (ledger, now) = (inner.shared.ledger(), engine.request_time().await?);
    let (job, from, until) = (ledger.job(job).ok_or(EngineError::NoSuchJob)?, request.from, request.until.min(now));
    check(&ledger, &job, &request, now)?;
    let mut preview = BackfillPreview { from, until, warnings: warnings(&ledger, &job, &request, now), ..BackfillPreview::default() };
    let (mut rest, mut stranger) = (instants(&ledger, &job, UnixMs::MAX, now, from..until).peekable(), None);
    let (mut span, mut lost) = (from..from, Vec::new());
    while rest.peek().is_some() {
        let due: Vec<_> = rest.by_ref().take(INSTANTS_MAX).collect();
        preview.due += due.len() as u64;
        if preview.due > BACKFILL_INSTANTS_MAX {
            let cause = format!("the job is due more than {BACKFILL_INSTANTS_MAX} times from {from} until {until}, which is the limit");
            return Err(FlowError::new(ErrorCode::BackfillTooLarge, cause, "Split the time into several backfills").at("from").into());
        }
        span = span.end..rest.peek().map_or(until, |next| next.at);
        let chosen = history::choose(inner, &job, request.only, span.clone(), &due).await?;
        preview.total += chosen.instants.len() as u64;
        preview.last = chosen.instants.last().map(|due| due.at).or(preview.last);
        preview.instants.extend(chosen.instants.into_iter().map(|due| due.at).take(PREVIEW_FIRES_MAX as usize - preview.instants.len()));
        stranger = stranger.or(chosen.stranger);
        lost.extend(chosen.lost);
        tokio::task::yield_now().await;
    }
    preview.warnings.extend(stranger.map(|at| {
        format!("The job ran at {at}, which is not an instant of today's schedule and calendar. Such runs don't count for `only`.")
    }));
    preview.warnings.extend(lost.first().map(|at| {
        format!("Runs for {} of these times were lost, and may have done their work. Check that first. The first is {at}.", lost.len())
    }));
    if let Some(first) = preview.instants.first() {
        preview.warnings.extend(old_defaults::of_backfill(inner, &ledger, &job, *first).await);
    }
    let backup_at = ledger.restored().map(|it| it.backup_at).filter(|at| job.created_at <= *at);
    preview.warnings.extend(backup_at.filter(|at| preview.instants.first().is_some_and(|first| first <= at)).map(|at| {
        format!("The history is from a backup of {at}. Times that the original has repaired or backfilled since then would run twice.")
    }));
    let left_out = first_left_out(&ledger, &job, from, until);
    preview.warnings.extend(left_out.map(|cause| format!("The calendar leaves out times of the schedule. The first: {cause}.")));
    Ok((job, preview))
}

/// The warning for a time of a preview whose work a manual run may have done.
pub async fn redone_by_hand(engine: &EngineHandle, job: JobId, preview: &BackfillPreview) -> Option<String> {
    let (mut reader, mut redone) = (Reader::lenient(&engine.inner), Redone::default());
    let times = preview.last.iter().chain(preview.instants.iter().rev()).take(REDONE_MAX).map(|due| (job, *due));
    for family in reader.families_at(Vec::from_iter(times)).await.ok()? {
        if let Some(later) = redone.find(&mut reader, &family.occurrences).await.ok()? {
            return Some(format!("The work for {} may be done. {}", family.occurrences[0].due_at, redone_warning(later.run)));
        }
    }
    None
}

fn check(ledger: &Ledger, job: &Job, &BackfillRequest { from, until, .. }: &BackfillRequest, now: UnixMs) -> Result<(), EngineError> {
    let wrong = |field: &str, cause: String, advice| FlowError::new(ErrorCode::InvalidValue, cause, advice).at(field);
    let error = if ledger.on_hold_since().is_some() {
        return Err(EngineError::Conflict(ON_HOLD.into()));
    } else if !job.spec.after.is_empty() {
        FlowError::new(
            ErrorCode::NoSchedule,
            "the job is a step of a flow, so it has no instants of its own",
            "Backfill the root of the flow",
        )
    } else if job.spec.schedule.is_none() && job.spec.at.is_none() {
        FlowError::new(ErrorCode::NoSchedule, "the job has no schedule, so it has no past instants", "Start a manual run instead")
    } else if from >= now || from < UnixMs(0) {
        wrong("from", format!("`from` is {from}"), "A backfill is for the time between 1970 and now")
    } else if until <= from {
        wrong("until", format!("`until` is {until}, which is not after `from`"), "`from` is included, and `until` is not")
    } else if let Some(other) = ledger.backfill_between(job.id, from, until) {
        refusal(ledger, Unfit::BackfillOverlaps(other), &Subject::default())
    } else {
        return Ok(());
    };
    Err(error.into())
}

pub async fn start(engine: &EngineHandle, job: JobId, asked: BackfillRequest, requester: Requester) -> Result<Backfill, EngineError> {
    let (inner, BackfillRequest { only, parallel_max, .. }) = (&engine.inner, asked);
    let request = inner.request(&requester);
    inner.catch_up().await;
    if let Some(id) = inner.shared.current().backfill_by(&request) {
        return find(engine, id);
    }
    let (job, BackfillPreview { from, until, total, .. }) = preview(engine, job, asked).await?;
    let jobs: Vec<JobId> = [job.id].into_iter().chain(inner.shared.current().later_steps(job.id)).collect();
    let usual = if inner.volatile.database.works() { inner.store.usual_ms(&jobs, JobId(0), jobs.len() as u32).await.ok() } else { None };
    let took_ms = usual.iter().flatten().map(|(_, ms)| *ms as i64).sum();
    let created_at = inner.clock.wall();
    let id = RunId::at(created_at, request.id.as_u128());
    let backfill = Box::new(Backfill {
        id,
        job_id: job.id,
        job_name: job.spec.name.into(),
        from,
        until,
        only,
        parallel_max,
        state: BackfillState::Running,
        cause: None,
        cursor: if total == 0 { until } else { from },
        total,
        open: 0,
        succeeded: 0,
        failed: 0,
        author: requester.author.clone(),
        created_at,
        ended_at: None,
    });
    let audit = inner.audited(&requester, "start_backfill", object(&backfill));
    let command = CalendarCommand::StartBackfill { request, backfill, revision: job.revision, took_ms };
    inner.ask(Command::Calendar(command), audit, Subject::default()).await?;
    find(engine, inner.shared.current().backfill_by(&request).unwrap_or(id))
}

pub async fn steer(engine: &EngineHandle, id: RunId, action: BackfillAction, requester: Requester) -> Result<Backfill, EngineError> {
    let inner = &engine.inner;
    inner.catch_up().await;
    let (name, cause) = match action {
        BackfillAction::Pause => ("pause_backfill", Some(format!("{}{}", requester.author, Backfill::PAUSED_BY_HAND))),
        BackfillAction::Resume => ("resume_backfill", None),
        BackfillAction::Cancel => ("cancel_backfill", Some(format!("{} cancelled it", requester.author))),
    };
    let audit = inner.audited(&requester, name, object(&find(engine, id)?));
    let command = CalendarCommand::Steer { request: inner.request(&requester), at: inner.clock.wall(), backfill: id, action, cause };
    inner.ask(Command::Calendar(command), audit, Subject::default()).await?;
    find(engine, id)
}

fn find(engine: &EngineHandle, id: RunId) -> Result<Backfill, EngineError> {
    engine.backfills(None).into_iter().find(|backfill| backfill.id == id).ok_or_else(|| FlowError::no_such_backfill().into())
}

/// A backfill in the audit.
fn object(Backfill { id, job_id, job_name, from, until, .. }: &Backfill) -> AuditObject<'_> {
    AuditObject::Backfill { job: *job_id, name: job_name, backfill: *id, from: *from, until: *until }
}

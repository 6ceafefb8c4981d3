//! Repeats or dismisses the timers and deliveries of a job that are not done (PROTOCOL K7). Each repeat is an ordinary repair.

use std::collections::BTreeSet;

use crate::occurrences::reader::Reader;
use crate::occurrences::redone::Redone;
use crate::requests::flows::refusals::{Subject, names, refusal};
use crate::requests::old_defaults;
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::occurrences::repair::{Objection, Planner, RepairPlan};
use chrono_flow_engine::query::recorded::ON_HOLD;
use chrono_flow_interface::{EngineError, FlowError, Requester};
use chrono_flow_ledger::{Command, Ledger, OccurrenceCommand, Repair, Request};
use chrono_flow_model::occurrences::history::{Family, parts_of};
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::occurrences::repair::{RefusedRepeat, RepeatTimers, RepeatedTimers};
use chrono_flow_model::{AuditObject, ErrorCode, JobId, Occurrence, OccurrenceResult, RepairRequest, RunState, TimerName, UnixMs};
use chrono_flow_store::is_unsuccessful;

use super::given_values;
use super::objections::in_words;

/// A job has at most this many open repeats. A request reads as many timers at a time.
const OPEN_MAX: usize = 200;
/// A request passes over this many reads whose timers are all done by now.
const READS_MAX: usize = 25;
const REPAIRS_PER_ENTRY_MAX: usize = 20;
const IS_STEP: &str = "the timer belongs to the root of its flow, which `flow show RUN` lists first. Repeat the timers of that";
const MAY_HAVE_RUN: &str = "it may have run. Check its work. Then repeat this run, or all with `timer repeat JOB --unknown`";

/// The part of the history that is left. Its end stays, so that new failures can't keep a client busy.
struct Cursor {
    /// A due time and a key.
    after: (UnixMs, String),
    until: UnixMs,
    has_dismissed: bool,
}

impl Cursor {
    fn read(text: &str) -> Option<Cursor> {
        let [has_dismissed, until, due, key] = Vec::from_iter(text.splitn(4, '.'))[..] else { return None };
        Some(Cursor {
            after: (UnixMs(due.parse().ok()?), key.to_owned()),
            until: UnixMs(until.parse().ok()?),
            has_dismissed: has_dismissed.parse().ok()?,
        })
    }

    fn text(&self) -> String {
        format!("{}.{}.{}.{}", self.has_dismissed, self.until.0, self.after.0.0, self.after.1)
    }

    /// None if nothing is selected.
    fn of(asked: RepeatTimers, oldest: Option<UnixMs>, now: UnixMs) -> Result<Option<Cursor>, EngineError> {
        if asked.since.zip(asked.until).is_some_and(|(since, until)| since >= until) {
            return Err(FlowError::new(ErrorCode::InvalidValue, "`until` is not after `since`", "Check both times").at("until").into());
        }
        let invalid =
            || FlowError::new(ErrorCode::InvalidValue, "the cursor is not valid", "Use `next` of the previous response").at("cursor");
        match asked.cursor {
            Some(text) => Cursor::read(&text).map(Some).ok_or_else(|| invalid().into()),
            None => Ok(asked.since.or(oldest).map(|since| Cursor {
                after: (since, String::new()),
                until: asked.until.unwrap_or(now + 1),
                has_dismissed: asked.since.is_some(),
            })),
        }
    }
}

pub(super) async fn repeat(
    engine: &EngineHandle,
    job: JobId,
    asked: RepeatTimers,
    requester: &Requester,
) -> Result<RepeatedTimers, EngineError> {
    let inner = &engine.inner;
    let now = engine.request_time().await?;
    let ledger = current_ledger(inner, job).await?;
    let counted = ledger.occurrences().undone_timers(job).map(|it| it.times);
    let takes_unknown = asked.unknown;
    let mut cursor = Cursor::of(asked, counted.map(|it| it.first), counted.map_or(now, |it| it.last.max(now)))?;
    let room = OPEN_MAX.saturating_sub(ledger.open_flows().filter(|(_, flow)| flow.job() == job && flow.resumes > 0).count());
    let mut reader = Reader { wants_parts: true, ledger, ..Reader::strict(inner) };
    let mut undone = Vec::new();
    for _ in 0..READS_MAX {
        let Some(left) = cursor.take_if(|_| room > 0 && undone.is_empty()) else { break };
        (undone, cursor) = next_undone(&mut reader, job, left, room).await?;
    }

    let mut answer = RepeatedTimers { next: cursor.as_ref().map(Cursor::text), ..RepeatedTimers::default() };
    let mut redone = Redone::default();
    for families in undone.chunks(REPAIRS_PER_ENTRY_MAX) {
        let mut planned = Vec::new();
        for family in families {
            let Some(own) = family.of(job) else { continue };
            if family.occurrences.first() != Some(own) {
                planned.push((own, Err(FlowError::new(ErrorCode::IsStep, IS_STEP, "").into())));
            } else if (own.may_be_done() || has_lost_work(family)) && !takes_unknown {
                planned.push((own, Err(FlowError::new(ErrorCode::HistoryUnknown, MAY_HAVE_RUN, "").into())));
            } else if !takes_unknown && let Some(later) = redone.find(&mut reader, &family.occurrences).await? {
                let cause = format!("{} If not, add --unknown", redone_warning(later.run));
                planned.push((own, Err(FlowError::new(ErrorCode::HistoryUnknown, cause, "").into())));
            } else {
                planned.push((own, plan(&reader, family, own, now, requester, &mut answer.old_defaults).await));
            }
        }
        let repairs = planned.iter().filter_map(|(_, repair)| repair.clone().ok());
        let commands = Vec::from_iter(repairs.map(|repair| Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair)))));
        if !commands.is_empty() {
            let audit = audit(inner, requester, "repeat_timers", job, commands.len() as u64);
            inner.propose_all(commands.into_iter().chain(audit).collect()).await?;
        }
        for (own, repair) in planned {
            if repair.as_ref().is_ok_and(|repair| inner.shared.current().occurrences().has_repaired(&repair.request)) {
                answer.repeated += 1;
            } else {
                let cause = repair.err().map_or("another repair was first, or the job has changed".to_owned(), |error| error.cause);
                answer.refused.push(RefusedRepeat { key: own.key.clone().unwrap_or_default(), run_id: own.run_id, cause });
            }
        }
    }
    Ok(answer)
}

/// Whether the last try of a step or of a part was lost. Its result is `failed`, but its command may have done the work.
fn has_lost_work(family: &Family) -> bool {
    let counted = family.occurrences.iter().filter_map(|it| family.run(it.run_id)).filter(|run| run.state != RunState::Succeeded);
    counted.flat_map(|run| parts_of(run, &family.runs).into_values().chain([run])).any(|run| run.state == RunState::Lost)
}

pub(super) async fn dismiss(engine: &EngineHandle, job: JobId, requester: &Requester) -> Result<(), EngineError> {
    let inner = &engine.inner;
    let at = engine.request_time().await?;
    let Some(undone) = current_ledger(inner, job).await?.occurrences().undone_timers(job) else { return Ok(()) };
    let command = Command::Occurrence(OccurrenceCommand::DismissTimers { at, request: inner.request(requester), job });
    inner.ask(command, audit(inner, requester, "dismiss_timers", job, undone.times.count), Subject::default()).await
}

async fn current_ledger(inner: &EngineState, job: JobId) -> Result<Ledger, EngineError> {
    if !inner.catch_up().await {
        return Err(EngineError::NoLeader("there is no leader, or it is still reading the database".into()));
    }
    let ledger = inner.shared.ledger();
    if !ledger.has_job(job) {
        Err(EngineError::NoSuchJob)
    } else if ledger.on_hold_since().is_some() {
        Err(EngineError::Conflict(ON_HOLD.into()))
    } else if ledger.health().is_replacing_ledger() {
        Err(EngineError::Unavailable("the new ledger is still reading the history".into()))
    } else {
        Ok(ledger)
    }
}

fn audit(inner: &EngineState, requester: &Requester, action: &str, job: JobId, count: u64) -> Option<Command> {
    let name = names(&inner.shared.current(), Some(job)).pop().unwrap_or_default();
    inner.audited(requester, action, AuditObject::Job { job, name: &format!("{name}, {count} of its timers") })
}

/// The undone ones among the next `limit` timers with a run without success, in their order, and the rest of the history.
async fn next_undone(
    reader: &mut Reader<'_>,
    root: JobId,
    left: Cursor,
    limit: usize,
) -> Result<(Vec<Family>, Option<Cursor>), EngineError> {
    let jobs = BTreeSet::from_iter(reader.ledger.later_steps(root).into_iter().chain([root]));
    let mut found = Vec::new();
    for &job in &jobs {
        let (due, key) = left.after.clone();
        let stored = reader.inner.store.unsuccessful_timers(&TimerName { job, due, key }, limit as u32).await?;
        found.extend(stored.into_iter().filter(|name| name.job == job).map(|name| (name.due, name.key)));
    }
    let unrecorded = move |ledger: &Ledger| {
        let runs = ledger.unrecorded().filter(|(_, run)| jobs.contains(&run.job_id) && is_unsuccessful(run));
        Vec::from_iter(runs.filter_map(|(_, run)| Some((run.scheduled_at, ledger.key_of(run.id)?.to_owned()))))
    };
    found.extend(reader.inner.look(reader.ledger.clone(), unrecorded).await);
    found.retain(|name| *name > left.after && name.0 < left.until);
    found.sort_unstable();
    found.dedup();
    found.truncate(limit);

    let rest = found.last().filter(|_| found.len() == limit).map(|last| Cursor { after: last.clone(), ..left });
    let mut timers = Vec::from_iter(found.into_iter().map(|(due, key)| TimerName { job: root, due, key }));
    timers.retain(|timer| left.has_dismissed || reader.ledger.occurrences().may_count_timer(timer));
    let mut families = reader.families_of(timers).await?;
    families.retain(|family| family.of(root).is_some_and(|it| it.verdict().leaves_timer_undone()));
    families.sort_by_key(|family| family.of(root).map(|it| (it.due_at, it.started_at.or(it.finished_at))));
    Ok((families, rest))
}

async fn plan(
    reader: &Reader<'_>,
    family: &Family,
    root: &Occurrence,
    now: UnixMs,
    requester: &Requester,
    old_defaults: &mut BTreeSet<String>,
) -> Result<Repair, Box<FlowError>> {
    let ledger = &reader.ledger;
    // Each repair is a request of its own.
    let key = requester.key.as_ref().map(|key| format!("{key} {}", root.run_id));
    let plan = plan_rest(&Planner { ledger, family, root, now }, reader.inner.request(&Requester { key, ..Requester::default() }));

    // The rights of the caller were checked for today's flow. An objection about another step could show its rule.
    let today = names(ledger, ledger.later_steps(root.job_id).into_iter().chain([root.job_id]));
    let are_of_today = |steps: &[String]| steps.iter().all(|step| today.contains(step));
    let step_left = || FlowError::new(ErrorCode::NoSuchStep, "one of its steps has left the flow. Repeat its run alone", "");
    let plan = plan.map_err(|objection| in_words(reader, objection, "from"));
    let plan = plan.map_err(|error| if are_of_today(&error.jobs) { error } else { step_left() })?;
    let mut repair = plan.command.filter(|_| are_of_today(&plan.selected)).ok_or_else(step_left)?;
    given_values::check(reader.inner, ledger, &repair, &family.runs).await?;
    old_defaults.extend(old_defaults::keep(reader.inner, ledger, &mut repair, family).await?.old_defaults);
    ledger.occurrences().obstacle_to(&repair).map_or(Ok(repair), |unfit| Err(refusal(ledger, unfit, &Subject::default()).into()))
}

/// Steps and parts that are done don't run again, unless a final step or a roll-back may have undone their work.
fn plan_rest(planner: &Planner<'_>, request: Request) -> Result<RepairPlan, Objection> {
    let Planner { family, root, .. } = *planner;
    let run = family.run(root.run_id).ok_or(Objection::StepsUnknown)?;
    let first_left = root.steps.iter().find(|step| step.verdict().has_work_left());
    let may_have_done_some = run.has_parts() || first_left.is_some_and(|step| step.job_id != root.job_id);
    if may_have_done_some && root.result != OccurrenceResult::Unknown {
        let rest = planner.plan(run, RepairRequest::RepeatRest, request, "")?;
        if rest.undone_by.is_empty() {
            return Ok(rest);
        }
    }
    planner.plan(run, RepairRequest::Repeat, request, "")
}

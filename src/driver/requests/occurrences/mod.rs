//! Lists occurrences, and starts their repairs. `timers` repeats many at once, and `objections` explains refusals.
//! `given_values` refuses a repair that would drop one.

mod given_values;
mod objections;
mod timers;

use std::sync::Arc;

use async_trait::async_trait;

use crate::occurrences::reader::{Reader, flow_of};
use crate::occurrences::redone::Redone;
use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::occurrences::live::Today;
use chrono_flow_engine::query::occurrences::repair::{Objection, Planner};
use chrono_flow_engine::query::recorded::ON_HOLD;
use chrono_flow_interface::{EngineError, FlowError, OccurrencePage, OccurrenceQuery, OccurrencesApi, RepairPlan, Requester};
use chrono_flow_ledger::{Command, FlowCommand, Ledger, OccurrenceCommand, Repair, RepairAction};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::{
    AuditObject, Flow, JobHealth, JobId, Occurrence, OccurrenceResult, RepairRequest, Repaired, RunId, RunState, TimerName, UnixMs,
};

use super::flows::refusals::{Subject, names, refusal};
use super::old_defaults;
use given_values::HISTORY_WAIT;
use objections::in_words;

/// A failed repair of a further step opens an alarm, even if a later time of that step is done.
const ASKED_STEPS_MAX: usize = 100;

#[async_trait]
impl OccurrencesApi for EngineHandle {
    async fn occurrences(&self, query: OccurrenceQuery) -> Result<OccurrencePage, EngineError> {
        Reader::lenient(&self.inner).page(&query).await
    }

    async fn occurrences_with(&self, run: RunId) -> Result<Vec<Occurrence>, EngineError> {
        self.inner.catch_up().await;
        let mut reader = Reader::lenient(&self.inner);
        let mut all = reader.family_with(run).await?.occurrences;
        if let Some(later) = Redone::default().find(&mut reader, &all).await? {
            let jobs = [Some(all[0].job_id), all[0].step.as_ref().and_then(|step| step.job_id)];
            all.iter_mut().filter(|it| jobs.contains(&Some(it.job_id))).for_each(|it| it.redone_by = Some(later.run));
        }
        Ok(all)
    }

    async fn last_occurrences(&self, jobs: &[JobId]) -> Result<Vec<Occurrence>, EngineError> {
        Reader::lenient(&self.inner).last(jobs).await
    }

    async fn recent_occurrences(&self, jobs: &[JobId], count: usize) -> Result<Vec<Occurrence>, EngineError> {
        Reader::lenient(&self.inner).recent(jobs, count).await
    }

    async fn families_at(&self, times: &[(JobId, UnixMs)]) -> Result<Vec<Family>, EngineError> {
        Reader::lenient(&self.inner).families_at(times.to_vec()).await
    }

    async fn unfinished_flows(&self) -> Vec<(JobId, UnixMs)> {
        let find = |ledger: &Ledger| {
            let kept =
                ledger.resumable_flows().filter(|flow| flow.members.len() > 1 && flow.key().is_none() && flow.state() == RunState::Failed);
            let mut times = Vec::from_iter(kept.map(|flow| (flow.job(), flow.scheduled_at)));
            // Only the health knows the flows of a lost ledger.
            for (root, health) in ledger.health().iter().filter(|(_, health)| health.newest().is_some_and(|it| it.verdict.step > 0)) {
                times.extend(health.left().map(|left| (root, left.last)));
            }
            times.sort_unstable_by_key(|(root, due)| (std::cmp::Reverse(*due), *root));
            times.dedup();
            times
        };
        self.inner.look_aside(self.inner.shared.ledger(), find).await
    }

    fn jobs_in_trouble(&self, job: Option<JobId>) -> Vec<(JobId, Arc<JobHealth>)> {
        let ledger = self.inner.shared.current();
        match job {
            Some(job) => Vec::from_iter(ledger.whole_health(job).map(|health| (job, health))),
            None => ledger.jobs_in_trouble().collect(),
        }
    }

    async fn plan_repair(&self, run: RunId, asked: RepairRequest, requester: &Requester) -> Result<RepairPlan, EngineError> {
        let now = self.request_time().await?;
        let request = self.inner.request(requester);
        self.inner.catch_up().await;
        let mut reader = Reader { wants_parts: true, ..Reader::strict(&self.inner) };
        if reader.ledger.on_hold_since().is_some() {
            return Err(EngineError::Conflict(ON_HOLD.into()));
        }
        let mut family = reader.family_with(run).await?;
        let mut run = run;
        // Alone, a step would begin a flow without its parents, and with another day.
        if let Some(step) = family.run(run).filter(|_| family.is_stray(&Today(&reader.ledger))) {
            let flow = reader.flow_of_stray(step).await?.filter(|_| !matches!(asked, RepairRequest::MarkDone { .. }));
            family = flow.ok_or_else(|| in_words(&reader, Objection::StepsUnknown, "from"))?;
            run = family.occurrences[0].run_id;
        }
        if matches!(asked, RepairRequest::MarkDone { .. }) && family.occurrences.len() > 1 {
            // The planner then starts no later steps, because that flow has run them.
            let later = Redone::default().find(&mut reader, &family.occurrences).await?;
            family.occurrences[0].redone_by = later.filter(|it| it.has_steps).map(|it| it.run);
        }
        let (row, root) = family.run(run).zip(family.occurrences.first()).ok_or(EngineError::NoSuchRun)?;
        if reader.ledger.has_repaired(&request) {
            // A whole repeat has begun a flow of its own, and a later one may count by now.
            let own = RunId::at(root.due_at, request.id.as_u128());
            let flow = family.runs.iter().filter_map(flow_of).find(|flow| *flow == own).or(root.flow_id).unwrap_or(run);
            return Ok(RepairPlan {
                run,
                flow,
                root: root.clone(),
                command: None,
                selected: Vec::new(),
                stale: Vec::new(),
                paused: Vec::new(),
                reused: Vec::new(),
                defaulted: Vec::new(),
                old_defaults: Vec::new(),
                undone_by: Vec::new(),
            });
        }

        let overtaken = if root.key.is_some() { Vec::new() } else { self.inner.overtaken(root.job_id, root.due_at).await? };
        let field = if matches!(asked, RepairRequest::RepeatOnly(_)) { "only" } else { "from" };
        let plan = Planner { ledger: &reader.ledger, family: &family, root, now }.plan(row, asked, request, &requester.author);
        let mut plan = plan.map_err(|objection| in_words(&reader, objection, field))?;
        if let Some(unfit) = plan.command.as_ref().and_then(|command| reader.ledger.obstacle_to(command)) {
            return Err(refusal(&reader.ledger, unfit, &Subject::default()).into());
        }
        if let Some(repair) = &mut plan.command {
            given_values::check(&self.inner, &reader.ledger, repair, &family.runs).await.map_err(EngineError::Flow)?;
            let mut notable = old_defaults::keep(&self.inner, &reader.ledger, repair, &family).await.map_err(EngineError::Flow)?;
            notable.unwritten.extend(plan.defaulted);
            (plan.old_defaults, plan.defaulted) = (Vec::from_iter(notable.old_defaults), Vec::from_iter(notable.unwritten));
            plan.reused.retain(|name| !plan.old_defaults.contains(name));
        }
        Ok(RepairPlan { command: plan.command.map(|command| Repair { overtaken, ..command }), ..plan })
    }

    async fn repair(&self, plan: RepairPlan, requester: Requester) -> Result<Repaired, EngineError> {
        let RepairPlan { run, flow: flow_id, root, command, stale, paused, reused, defaulted, old_defaults, undone_by, .. } = plan;
        if let Some(repair) = command {
            let step = names(&self.inner.shared.current(), repair.action.job()).pop().unwrap_or_default();
            let (action, extent) = match &repair.action {
                RepairAction::MarkDone { .. } => ("mark_done", ""),
                RepairAction::RepeatOnly(_) => ("repeat_run", ", without later steps"),
                RepairAction::RepeatRest(_) => ("repeat_run", ", only what was left"),
                RepairAction::RepeatFrom(_) | RepairAction::Resume { .. } => ("repeat_run", ""),
            };
            let more = repair.action.jobs().len().saturating_sub(1);
            let others = if more > 0 { format!(" and {more} more") } else { String::new() };
            let label = format!("{step}{others}{extent}, due at {}", root.due_at);
            let object = AuditObject::Run { job: repair.action.job().unwrap_or_default(), label: &label, run };
            let audit = self.inner.audited(&requester, action, object);
            self.inner.ask(Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair))), audit, Subject::default()).await?;
        }
        // The repair has begun, so a failure to read it must not look like a refusal.
        let now = self.occurrences_with(run).await.unwrap_or_default().into_iter().next();
        let open = || Occurrence {
            result: OccurrenceResult::Open,
            cause: None,
            step: None,
            finished_at: None,
            may_be_repaired: false,
            redone_by: None,
            text: chrono_flow_model::Verdict::OPEN.sentence(None),
            ..root
        };
        Ok(Repaired { occurrence: now.unwrap_or_else(open), flow_id, stale, paused, reused, defaulted, old_defaults, undone_by })
    }

    async fn repeat_timers(&self, job: JobId, asked: RepeatTimers, requester: Requester) -> Result<RepeatedTimers, EngineError> {
        timers::repeat(self, job, asked, &requester).await
    }

    async fn dismiss_timers(&self, job: JobId, requester: Requester) -> Result<(), EngineError> {
        timers::dismiss(self, job, &requester).await
    }
}

impl EngineState {
    /// See `Repair::overtaken`.
    async fn overtaken(&self, root: JobId, due: UnixMs) -> Result<Vec<JobId>, EngineError> {
        let mut reader = Reader::strict(self);
        let mut steps = Vec::from_iter(reader.newest_done(root, Some(due)).await?.map(|_| root));
        if !steps.is_empty() && !reader.ledger.is_step(root) {
            return Ok(steps);
        }
        for step in reader.ledger.later_steps(root).into_iter().take(ASKED_STEPS_MAX) {
            steps.extend(reader.newest_done(step, Some(due)).await?.map(|_| step));
        }
        Ok(steps)
    }

    /// The command that resumes a flow. Fails if another repair has done its work.
    pub(super) async fn resume_command(
        &self,
        at: UnixMs,
        flow: &Flow,
        from: Option<JobId>,
        requester: &Requester,
    ) -> Result<Command, EngineError> {
        let request = self.request(requester);
        let root = flow.steps.first().and_then(|root| root.job_id).unwrap_or_default();
        let mut reader = Reader::strict(self);
        let reading = async {
            let timer = reader.ledger.key_of(flow.id).map(|key| TimerName { job: root, due: flow.scheduled_at, key: key.to_owned() });
            let (families, overtaken) = match timer {
                Some(timer) => (reader.families_of([timer]).await?, Vec::new()),
                None => (reader.families_at([(root, flow.scheduled_at)]).await?, self.overtaken(root, flow.scheduled_at).await?),
            };
            let is_own = |run: &chrono_flow_model::Run| run.flow.as_ref().is_some_and(|place| place.id == flow.id);
            let own = families.iter().find(|family| family.runs.iter().any(is_own)).and_then(|family| family.of(root)).cloned();
            Ok::<_, EngineError>((own, overtaken))
        };
        let (own, overtaken) = tokio::time::timeout(HISTORY_WAIT, reading).await.ok().and_then(Result::ok).unwrap_or_default();
        let later = own.filter(|it| it.flow_id != Some(flow.id) && !reader.ledger.has_made(&request));
        if let Some(undone) = later.as_ref().filter(|it| it.result.is_undone() && flow.state == RunState::Succeeded) {
            let cause = format!("this flow has succeeded, but a later repair of its time has not: run {}", undone.run_id);
            return Err(FlowError::new("not_resumable", cause, "Resume that run").into());
        }
        if let Some(done) = later.filter(|it| it.result == OccurrenceResult::Done) {
            let cause = format!("a later repair has done the work for this time, in run {}", done.run_id);
            return Err(FlowError::new("not_resumable", cause, "To do it once more: chrono-flow run repeat RUN").into());
        }
        if reader.ledger.level() < OCCURRENCES {
            return Ok(Command::Flow(FlowCommand::Resume { at, request, flow: flow.id, from }));
        }
        let repair = Repair {
            at,
            request,
            flow: flow.id,
            action: RepairAction::Resume { from },
            past: None,
            checked_at: None,
            overtaken,
            request_keys: Vec::new(),
            defaults: Default::default(),
        };
        if flow.is_resumable && !reader.ledger.has_made(&request) {
            given_values::check(self, &reader.ledger, &repair, &[]).await.map_err(EngineError::Flow)?;
        }
        Ok(Command::Occurrence(OccurrenceCommand::Repair(Box::new(repair))))
    }
}

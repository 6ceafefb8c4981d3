//! Shows, resumes and cancels flows, and stores locks. `refusals` puts the refusals of the ledger into words.

pub(super) mod refusals;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use crate::state::shared::{EngineHandle, EngineState};
use crate::step_rules::{self, refusals::Source};
use chrono_flow_engine::gate;
use chrono_flow_engine::query::flow;
use chrono_flow_interface::{EngineError, FailedFlows, FlowError, FlowsApi, Relation, Requester, Triggered};
use chrono_flow_ledger::{Command, Ledger, OccurrenceCommand, Reply};
use chrono_flow_model::jobs::folder::is_path;
use chrono_flow_model::limits::NAME_CHARS_MAX;
use chrono_flow_model::runs::roll_back;
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::{
    AuditObject, ErrorCode, Flow, Job, JobFlow, JobId, JobSpec, Lock, LockInfo, Reason, Run, RunId, RunState, Stage, UnixMs, Values,
    Warning,
};

use super::old_defaults;
use refusals::{Subject, names, refusal};

/// A flow that the ledger has waits this long for the details in the database.
const ROWS_WAIT: Duration = Duration::from_secs(2);
/// More kept flows are counted on a separate thread.
const FEW_FLOWS: usize = 100;
const LOCKS_MAX: usize = 10_000;

#[async_trait]
impl FlowsApi for EngineHandle {
    async fn flow(&self, run: RunId) -> Result<Option<Flow>, EngineError> {
        self.inner.catch_up().await;
        // Reads the ledger first. A run that is recorded in between is then in the database.
        let ledger = self.inner.shared.ledger();
        let Some((id, due)) = self.inner.find_flow(&ledger, run).await? else { return Ok(None) };
        let live = self.inner.look(ledger.clone(), move |ledger| flow::live_rows(ledger, id)).await;
        let live: Vec<Run> = live.into_iter().map(|run| self.overlay(&ledger, run)).collect();
        let reading = self.inner.store.runs_of_flow(id, due, None);
        let stored = match ledger.group(id) {
            Some(_) => tokio::time::timeout(ROWS_WAIT, reading).await.unwrap_or(Ok(Vec::new())),
            None => reading.await,
        };
        let rows = || stored.iter().flatten().chain(&live);
        let mut found = flow::view(&ledger, id, rows());
        if let Some(flow) = &mut found {
            roll_back::show_in(flow, rows());
        }
        if let Some(flow) = found.as_mut().filter(|flow| flow.is_resumable) {
            old_defaults::show(&self.inner, &ledger, flow, &rows().map(|run| (run.id, run)).collect()).await;
        }
        match stored {
            Err(error) if found.as_ref().is_none_or(|flow| flow.state == RunState::Lost) => Err(error.into()),
            _ => Ok(found),
        }
    }

    async fn trigger_flow(&self, job: JobId, parameters: Values, requester: Requester) -> Result<Triggered, EngineError> {
        self.start_run(job, parameters, true, requester).await
    }

    async fn resume_flow(&self, flow: &Flow, from: Option<JobId>, requester: Requester) -> Result<(), EngineError> {
        if from.is_none() && flow.is_resumable && !self.inner.shared.current().has_made(&self.inner.request(&requester)) {
            self.inner.check_resumed_values(flow)?;
        }
        let resume = self.inner.resume_command(self.request_time().await?, flow, from, &requester).await?;
        let first = names(&self.inner.shared.current(), from).pop().map_or(String::new(), |name| format!(", from {name}"));
        let audit = self.inner.audited(&requester, "resume_flow", object(flow, &first));
        self.inner.ask(resume, audit, Subject { has_succeeded: flow.state == RunState::Succeeded, ..Subject::default() }).await
    }

    async fn cancel_flow(&self, flow: &Flow, requester: Requester) -> Result<(), EngineError> {
        if flow.state.is_final() {
            return Ok(());
        }
        let at = self.inner.clock.wall();
        let cancel = if flow.steps.iter().any(|step| Stage::of(&step.after).is_final()) {
            Command::Occurrence(OccurrenceCommand::CancelFlow { at, request: self.inner.request(&requester), flow: flow.id })
        } else {
            Command::Cancel { at, run: flow.id, reason: Reason::Requested }
        };
        self.inner.ask(cancel, self.inner.audited(&requester, "cancel_flow", object(flow, "")), Subject::default()).await
    }

    async fn failed_flows(&self, since: UnixMs) -> BTreeMap<JobId, FailedFlows> {
        let ledger = self.inner.shared.ledger();
        if ledger.occurrences().kept_flows().nth(FEW_FLOWS).is_none() {
            return flow::failed_since(&ledger, since);
        }
        self.inner.look_aside(ledger, move |ledger| flow::failed_since(ledger, since)).await
    }

    fn job_flow(&self, job: JobId) -> JobFlow {
        self.inner.shared.current().job_flow(job, self.inner.clock.wall())
    }

    fn related(&self, relation: Relation<'_>) -> Vec<String> {
        let ledger = self.inner.shared.ledger();
        match relation {
            Relation::Dependants(job) => names(&ledger, ledger.dependants_of(job)),
            Relation::Deleted(job) => ledger.deleted_links(job),
            Relation::Later(job) => names(&ledger, ledger.later_steps(job)),
            Relation::UpTo(jobs) => names(&ledger, flow::up_to(&ledger, jobs)),
            Relation::EarlierInKnownFlows(job) => flow::earlier_in_known_flows(&ledger, job),
        }
    }

    fn warning_of_rules(&self, old: Option<&Job>, new: &JobSpec) -> Option<Warning> {
        step_rules::warning::of_edit(&self.inner.shared.ledger(), old, new)
    }

    fn warning_of_refusals(&self, job: JobId) -> Option<Warning> {
        step_rules::refusals::warning(&self.inner.shared.current(), job)
    }

    async fn note_refused_timer(&self, job: JobId, error: &FlowError) {
        self.inner.note_step_refusal(job, Source::Timers, error).await;
    }

    async fn note_forced_rules(&self, step: JobId) {
        self.inner.note_timers_refused_by(step).await;
    }

    fn locks(&self) -> Vec<LockInfo> {
        gate::lock_infos(&self.inner.shared.current(), self.inner.clock.wall())
    }

    async fn set_lock(&self, name: String, lock: Option<Lock>, requester: Requester) -> Result<(), EngineError> {
        if !is_path(&name) || name.chars().any(char::is_control) || name.chars().count() > NAME_CHARS_MAX {
            let cause =
                format!("the name of a lock is a path of up to {NAME_CHARS_MAX} characters, without blank parts and control characters");
            return Err(FlowError::new(ErrorCode::InvalidValue, cause, "Use a name such as `warehouse` or `billing/database`")
                .at("name")
                .into());
        }
        let ledger = self.inner.shared.ledger();
        if lock.is_some()
            && ledger.lock(&name).is_none()
            && !ledger.policies().has_room_for(&name, LOCKS_MAX, ledger.settings_of(LOCK.name).map(|(name, _)| name))
        {
            return Err(EngineError::Conflict(format!(
                "there are already {LOCKS_MAX} locks, and this folder has no reserve left. Delete some"
            )));
        }
        let put = self.inner.put(LOCK, &name, lock.as_ref(), &requester)?;
        let audit = self.inner.audited(&requester, LOCK.writer.action(lock.is_some()), name.clone());
        self.inner.ask(put, audit, Subject { locks: vec![name.into()], ..Subject::default() }).await
    }
}

impl EngineState {
    /// The id of the flow, and the time when its root was due.
    async fn find_flow(&self, ledger: &Ledger, run: RunId) -> Result<Option<(RunId, UnixMs)>, EngineError> {
        let (id, live) = (ledger.flow_of(run), ledger.run(run));
        let due = live.as_ref().map(|run| run.scheduled_at).or_else(|| Some(ledger.group(id?)?.scheduled_at));
        if id.is_some() || live.is_some_and(|run| !run.state.is_final()) {
            return Ok(id.zip(due));
        }
        match self.store.run(run).await {
            Ok(Some(row)) => Ok(row.flow.map(|place| (place.id, row.scheduled_at))),
            _ if due.is_some() => Ok(None),
            // It may be the id of a flow, whose upper 48 bits are the due time.
            Ok(None) => Ok(Some((run, run.instant()))),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn ask(&self, command: Command, audit: Option<Command>, subject: Subject) -> Result<(), EngineError> {
        match self.propose_all([command].into_iter().chain(audit).collect()).await? {
            Reply::Unfit(unfit) => Err(refusal(&self.shared.ledger(), unfit, &subject).into()),
            Reply::NoSuchJob => Err(EngineError::NoSuchJob),
            Reply::Stale { current } => Err(EngineError::Stale { current }),
            Reply::Full => Err(EngineError::Busy("all jobs and settings together have reached their size limit. Delete some".into())),
            _ => Ok(()),
        }
    }
}

/// A flow in the audit.
fn object(flow: &Flow, details: &str) -> String {
    let root = flow.steps.first().and_then(|root| root.job_name.as_deref()).unwrap_or_default();
    AuditObject::Flow { flow: flow.id, label: &format!("{root}{details}") }.to_string()
}

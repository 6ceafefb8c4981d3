//! Hides the steps of a flow and the users of a lock that lie in other folders. `ties` checks the edges and locks of a job.

mod ties;

use chrono_flow_interface::{EngineError, FailedFlows, FlowError, Relation, Requester, Triggered};
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::text::alike::meant;
use chrono_flow_model::{Flow, Job, JobFlow, JobId, Lock, LockInfo, LockUser, Permit, Run, RunId, Step, UnixMs, Values, Warning};

use super::checks::Outcome;
use super::topics::FlowGuard;

impl FlowGuard<'_> {
    /// None if the run belongs to no flow.
    pub async fn flow(&self, run: RunId) -> Outcome<Option<Flow>> {
        let mut flow = self.whole_flow(run).await?;
        for step in flow.iter_mut().flat_map(|flow| &mut flow.steps).filter(|step| self.hides(step.job_id)) {
            (step.job_id, step.job_name, step.run, step.parts, step.changed_defaults, step.new_parameters) = Default::default();
        }
        Ok(flow)
    }

    pub async fn trigger_flow(&self, job: JobId, parameters: Values, requester: Requester) -> Outcome<Triggered> {
        self.need_flow(job, Permit::Start).await?;
        self.engine.get()?.trigger_flow(job, parameters, requester).await.map_err(|error| self.show_error(error))
    }

    /// Checks a permit on a job and its later steps.
    pub async fn need_flow(&self, job: JobId, needed: Permit) -> Outcome<()> {
        if !self.caller.rights.over_all().has(needed) {
            self.need_current().await?;
            self.need_on_job(job, needed)?;
            self.need_on_all(&self.related(Relation::Later(job)), needed, "all later steps")?;
        }
        Ok(())
    }

    /// Whether the caller may start a job, but not all of its later steps.
    pub fn starts_only(&self, job: JobId) -> bool {
        self.over_job(job).has(Permit::Start) && self.need_on_all(&self.related(Relation::Later(job)), Permit::Start, "").is_err()
    }

    pub async fn resume_flow(&self, run: RunId, from: Option<JobId>, requester: Requester) -> Outcome<Flow> {
        let flow = self.flow_to_run(run).await?.ok_or_else(FlowError::no_flow)?;
        self.engine.get()?.resume_flow(&flow, from, requester).await?;
        self.flow(flow.id).await?.ok_or(EngineError::NoSuchRun)
    }

    /// Returns the run, or the root for the id of a flow. A run without a flow is cancelled by itself.
    pub async fn cancel_flow(&self, run: RunId, requester: Requester) -> Outcome<Run> {
        let Some(flow) = self.flow_to_run(run).await? else { return self.cancel(run, requester).await };
        self.engine.get()?.cancel_flow(&flow, requester).await?;
        let known =
            flow.steps.into_iter().filter_map(|step| step.run).find(|own| (own.id == run || flow.id == run) && self.sees(own.job_id));
        match known {
            // The database may be down.
            Some(known) if known.state.is_final() => Ok(known),
            known => self.run_seen(known.map_or(run, |known| known.id)).await,
        }
    }

    /// Of one root, or of all that the caller may see.
    pub async fn failed_flows(&self, root: Option<JobId>, since: UnixMs) -> Option<FailedFlows> {
        let all = self.engine.get().ok()?.failed_flows(since).await;
        let seen = all.into_iter().filter(|(job, _)| root.is_none_or(|root| root == *job) && self.sees(*job)).map(|(_, flows)| flows);
        seen.reduce(|sum, more| FailedFlows { count: sum.count + more.count, newest: sum.newest.max(more.newest) })
    }

    pub fn job_flow(&self, job: JobId) -> JobFlow {
        let mut flow = if self.sees(job) { self.engine.read(|engine| engine.job_flow(job)) } else { JobFlow::default() };
        for step in flow.steps.iter_mut().filter(|step| self.hides(step.job_id)) {
            (step.job_id, step.job_name, step.deleted_parents, step.is_paused, step.fan_out) = Default::default();
        }
        flow
    }

    pub(super) fn has_hidden_steps(&self, job: JobId) -> bool {
        self.job_flow(job).steps.iter().any(|step| step.job_id.is_none())
    }

    /// The warning that a step in another folder has refused the values of this job.
    pub fn warning_of_refusals(&self, job: &Job) -> Option<Warning> {
        let warning = self.engine.read(|engine| engine.warning_of_refusals(job.id))?;
        (self.sees(job.id) && !warning.is_among(&job.spec.ignore_warnings)).then_some(warning)
    }

    /// The descendants of a job that the caller may see.
    pub fn later_steps(&self, job: JobId) -> Vec<Job> {
        self.related(Relation::Later(job)).iter().filter_map(|name| self.job_named(name)).collect()
    }

    /// The jobs that name this one in `after` or `needs`.
    pub fn dependants(&self, job: JobId) -> Vec<String> {
        self.related(Relation::Dependants(job)).into_iter().filter(|name| self.sees_name(name) && self.sees(job)).collect()
    }

    /// Also counts those that the caller may not see, as the refusal of a deletion does.
    pub fn has_dependants(&self, job: JobId) -> bool {
        self.over_job(job).has(Permit::Edit) && !self.related(Relation::Dependants(job)).is_empty()
    }

    /// The names in `after` and `needs` whose jobs were deleted.
    pub fn deleted_links(&self, job: JobId) -> Vec<String> {
        self.related(Relation::Deleted(job)).into_iter().filter(|_| self.sees(job)).collect()
    }

    pub fn locks(&self) -> Vec<LockInfo> {
        let mut locks = self.engine.read(|engine| engine.locks());
        locks.retain(|lock| self.caller.rights.over_name(&lock.name).has(Permit::Inspect));
        for lock in &mut locks {
            lock.jobs.retain(|name| self.sees_name(name));
            for user in lock.holders.iter_mut().chain(&mut lock.queue).filter(|user| self.hides(user.job_id)) {
                *user = LockUser { run_id: None, job_id: None, job_name: None, worker_id: None, ..*user };
            }
        }
        locks
    }

    /// The stored spelling of the name of a lock.
    pub fn lock_meant(&self, typed: &str) -> String {
        let locks = if typed.is_ascii() { Vec::new() } else { self.locks() };
        meant(typed, locks.iter().map(|lock| lock.name.as_str())).to_owned()
    }

    /// None deletes the lock.
    pub async fn set_lock(&self, name: String, lock: Option<Lock>, requester: Requester) -> Outcome<()> {
        let name = self.lock_meant(&name);
        self.to_change(LOCK, &name)?.set_lock(name, lock, requester).await.map_err(|error| self.show_error(error))
    }

    /// Leaves out the names of jobs that the caller may not see, and the rules of their parameters.
    pub(super) fn show_error(&self, error: EngineError) -> EngineError {
        let EngineError::Flow(mut error) = error else { return error };
        error.has_hidden = !error.jobs.iter().all(|name| self.sees_name(name));
        error.jobs.retain(|name| self.sees_name(name));
        if error.has_hidden { error.without_rule(true).into() } else { EngineError::Flow(error) }
    }

    /// The flow with all its steps, if the caller may see one of them.
    async fn whole_flow(&self, run: RunId) -> Outcome<Option<Flow>> {
        let is_seen = |step: &Step| !self.hides(step.job_id);
        match self.engine.get()?.flow(run).await? {
            Some(flow) if flow.steps.iter().any(is_seen) => Ok(Some(flow)),
            _ => self.run_seen(run).await.map(|_| None),
        }
    }

    async fn flow_to_run(&self, run: RunId) -> Outcome<Option<Flow>> {
        let flow = self.whole_flow(run).await?;
        let names: Vec<String> = flow.iter().flat_map(|flow| &flow.steps).filter_map(|step| step.job_name.clone()).collect();
        self.need_on_all(&names, Permit::Operate, "all steps of this flow").map(|()| flow)
    }

    fn related(&self, relation: Relation<'_>) -> Vec<String> {
        self.engine.read(|engine| engine.related(relation))
    }

    /// The refusal has none of the names, because the caller may not see them.
    pub(super) fn need_on_all(&self, names: &[String], needed: Permit, on: &str) -> Outcome<()> {
        names.iter().try_for_each(|name| self.need(self.caller.rights.over_job(name), needed, on))
    }

    /// Another controller may have just changed an edge.
    pub(super) async fn need_current(&self) -> Outcome<()> {
        self.for_cluster()
            .catch_up()
            .await
            .then_some(())
            .ok_or_else(|| EngineError::NoLeader("can't check the rights on other steps now".into()))
    }

    pub(super) fn hides(&self, job: Option<JobId>) -> bool {
        !job.map_or(self.sees_all(), |job| self.sees(job))
    }

    pub(super) fn sees_name(&self, name: &str) -> bool {
        self.caller.rights.over_job(name).has(Permit::See)
    }
}

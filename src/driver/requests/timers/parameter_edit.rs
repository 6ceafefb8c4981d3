//! Refuses the edit of a job that would make the parameters of timers invalid (PROTOCOL M7).
//!
//! The ledger can't check values, because versions may differ in their patterns. So this controller does, and the ledger makes sure that
//! it has seen all timers.

use std::sync::Arc;

use crate::state::parameters::{Rules, parents_in};
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, FlowError, JobChange};
use chrono_flow_ledger::{Command, Ledger, Reply, TimerCommand};
use chrono_flow_model::level::TIMERS;
use chrono_flow_model::{ErrorCode, JobId, JobSpec, Values};

/// After the first try, the ledger holds back new timers.
const TRIES: usize = 4;

pub struct ParameterEdit {
    job: JobId,
    spec: JobSpec,
}

impl ParameterEdit {
    /// None if the change leaves the parameters and the parents as they are.
    pub fn of(ledger: &Ledger, change: &JobChange) -> Option<ParameterEdit> {
        let (old, spec) = match change {
            JobChange::Replace { id, spec, .. } => (ledger.packed_job(*id)?, spec),
            JobChange::PutByName { spec, .. } => (ledger.job_named(&spec.name)?, spec),
            JobChange::Create(_) | JobChange::Delete { .. } | JobChange::ForceDelete { .. } => return None,
        };
        let has_parameters = old.may_have_parameters() || !spec.parameters.is_empty();
        let is_step = ledger.graph().is_step(old.head().id) || !spec.after.is_empty();
        let old = (ledger.level() >= TIMERS && (has_parameters || is_step)).then(|| old.unpack())?;
        let is_same =
            old.spec.parameters == spec.parameters && old.spec.parameter_rules == spec.parameter_rules && old.spec.after == spec.after;
        (!is_same).then(|| ParameterEdit { job: old.id, spec: spec.clone() })
    }

    /// The jobs whose timers run this one, before or after the edit.
    fn starters(&self, ledger: &Ledger) -> Vec<JobId> {
        ledger.graph().with_ancestors(parents_in(ledger, &self.spec).into_iter().chain([self.job]))
    }

    /// Checks the timers of a job that are newer than this number. Those that are invalid already don't count.
    fn check(&self, ledger: &Ledger, job: JobId, number: u64) -> Result<(), EngineError> {
        let before = Rules::of(ledger, job, true);
        let after = Rules::with(ledger, job, true, Some((self.job, &self.spec)));
        let check_before = before.checker();
        let check_after = after.checker();
        let refusal = |given: &Values| {
            let refusal = after.check_names(given).and_then(|()| check_after(given)).err()?;
            before.check_names(given).and_then(|()| check_before(given)).is_ok().then_some(refusal)
        };
        let mut invalid = ledger.timers().newer(job, number).filter_map(|timer| Some((refusal(&timer.parameters)?, timer.key)));
        let Some((refusal, key)) = invalid.next() else { return Ok(()) };
        let count = 1 + invalid.count();
        // The editor of a step may have no right to see the timers of its root.
        let cause = if job == self.job {
            format!("the parameters of {count} of the job's timers and deliveries would be invalid. For `{key}`, {}", refusal.cause)
        } else {
            format!("the parameters of {count} of the timers and deliveries of an earlier step would be invalid")
        };
        let advice = "Replace them first, or force the change: a refused value fails its run, and an unknown one is left out";
        Err(FlowError::new(ErrorCode::HasTimers, cause, advice).into())
    }
}

impl EngineState {
    pub(super) async fn check_newer_timers(&self, ledger: Ledger, edit: Arc<ParameterEdit>, number: u64) -> Result<(), EngineError> {
        let mut jobs = edit.starters(&ledger);
        jobs.retain(|job| ledger.timers().len_of(*job) > 0);
        if jobs.is_empty() {
            return Ok(());
        }
        let check = move || jobs.into_iter().try_for_each(|job| edit.check(&ledger, job, number));
        self.for_reader(&self.reads.searches(), check).await?
    }

    /// Proposes the commands for this edit, and returns the reply to the first.
    pub(crate) async fn propose_beside_timers(&self, edit: ParameterEdit, commands: Vec<Command>) -> Result<Reply, EngineError> {
        let edit = Arc::new(edit);
        let mut up_to = 0;
        for _ in 0..TRIES {
            let ledger = self.shared.ledger();
            let jobs = edit.starters(&ledger);
            let checked = std::mem::replace(&mut up_to, ledger.timers().last_number());
            self.check_newer_timers(ledger, edit.clone(), checked).await?;
            let all = [&[Command::Timer(TimerCommand::Checked { jobs, up_to })], &commands[..]].concat();
            if let Some(reply) = self.propose_each(all).await?.into_iter().nth(1).filter(|reply| *reply != Reply::Refused) {
                return Ok(reply);
            }
        }
        Err(EngineError::Busy("the job gets timers faster than their parameters can be checked".into()))
    }
}

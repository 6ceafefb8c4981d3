//! Sets, deletes and shows timers, and accepts the deliveries of hooks.
//!
//! - `refusals` checks them. `parameter_edit` protects them from edits of their job.

pub(super) mod parameter_edit;
mod refusals;

use async_trait::async_trait;

use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_interface::{Changed, EngineError, JobChange, Requester, TimerEdited, TimerInfo, TimerQueue, TimersApi};
use chrono_flow_ledger::{Command, Reply, TimerChange, TimerCommand};
use chrono_flow_model::{JobId, JobSpec, RunId, TimerEdit, UnixMs, Values};

use parameter_edit::ParameterEdit;

/// The most checks of one request. Each change of its job needs a new one.
const TRIES: usize = 10;

type Results = Vec<Result<TimerEdited, EngineError>>;

/// A delivery that the ledger has.
pub struct Delivered {
    /// The id that its first run has, or will get.
    pub run: RunId,
    pub is_new: bool,
}

#[async_trait]
impl TimersApi for EngineHandle {
    async fn edit_timers(&self, job: JobId, edits: Vec<TimerEdit>, owner: String, may_change_others: bool) -> Result<Results, EngineError> {
        self.inner.edit_timers(job, &edits, &owner, may_change_others).await
    }

    async fn change_by_force(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        self.change_job_unchecked(change, requester).await
    }

    async fn check_timers(&self, id: JobId, spec: &JobSpec) -> Result<(), EngineError> {
        let ledger = self.inner.shared.ledger();
        let Some(edit) = ParameterEdit::of(&ledger, &JobChange::Replace { id, expected: None, spec: spec.clone() }) else { return Ok(()) };
        self.inner.check_newer_timers(ledger, edit.into(), 0).await
    }

    fn timer(&self, job: JobId, key: &str) -> Option<TimerInfo> {
        let ledger = self.inner.shared.current();
        ledger.timers().get(job, key).map(|timer| TimerInfo::of(&ledger, timer))
    }

    fn timer_of_run(&self, job: JobId, run: RunId) -> Option<TimerInfo> {
        let ledger = self.inner.shared.current();
        ledger.timers().of_run(job, run).map(|timer| TimerInfo::of(&ledger, timer))
    }

    fn timers(&self, job: JobId, after: Option<(UnixMs, u64)>, limit: usize) -> Vec<TimerInfo> {
        let ledger = self.inner.shared.current();
        ledger.timers().of(job, after).take(limit).map(|timer| TimerInfo::of(&ledger, timer)).collect()
    }

    fn timer_queues(&self, job: Option<JobId>) -> Vec<TimerQueue> {
        let ledger = self.inner.shared.current();
        let now = self.inner.clock.wall();
        let jobs = job.map_or_else(|| ledger.timers().jobs().collect(), |job| vec![job]);
        jobs.into_iter().filter_map(|job| TimerQueue::of(&ledger, job, now, self.inner.settings.unrecorded_max)).collect()
    }

    fn timer_memory(&self) -> usize {
        self.inner.shared.current().timers().remembered()
    }
}

impl EngineState {
    /// Accepts a delivery, unless one of its ids was seen within a day. At a limit, it returns `Busy`, and proposes nothing.
    pub async fn accept_delivery(
        &self,
        job: JobId,
        key: &str,
        mut ids: Vec<[u8; 16]>,
        parameters: Values,
    ) -> Result<Delivered, EngineError> {
        if ids.is_empty() {
            ids.push(self.request(&Requester::default()).id.into_bytes());
        }
        let known = {
            let ledger = self.shared.current();
            let repeated = ledger.timers().delivered(&ids).map(|_| Ok(TimerEdited::Repeated));
            repeated.or_else(|| ledger.timer_rules().timer_limit(job).map(|limit| refusals::worded(&ledger, job, limit)))
        };
        let edit = TimerEdit::Deliver { key: key.to_owned(), ids: ids.clone(), parameters };
        let result = match known {
            Some(result) => result,
            None => self.edit_timers(job, &[edit], "", false).await?.pop().ok_or_else(unknown_result)?,
        };
        let edited = result.map_err(|error| match error {
            EngineError::Flow(error) if error.field.is_none() => EngineError::Busy(error.cause),
            other => other,
        })?;
        let run = self.shared.current().timers().delivered(&ids).ok_or_else(unknown_result)?;
        Ok(Delivered { run, is_new: edited == TimerEdited::Created })
    }

    async fn edit_timers(&self, job: JobId, edits: &[TimerEdit], owner: &str, may_change_others: bool) -> Result<Results, EngineError> {
        for tried in 0..TRIES {
            let ledger = self.shared.current();
            let checks = refusals::check(&ledger, job, edits, self.clock.wall());
            let good = Vec::from_iter(edits.iter().zip(&checks).filter(|(_, check)| check.is_ok()).map(|(edit, _)| edit.clone()));
            // This ledger may lack the job, or a new rule.
            if tried == 0 && (good.len() < edits.len() || !ledger.has_job(job)) {
                if !self.catch_up().await && !ledger.has_job(job) {
                    return Err(EngineError::NoLeader("this controller doesn't know the job, and can't reach a leader".into()));
                }
                continue;
            }
            if !ledger.has_job(job) {
                return Err(EngineError::NoSuchJob);
            }
            let (high, low) = self.request(&Requester::default()).id.as_u64_pair();
            let change = TimerChange { may_change_others, ..TimerChange::new(&ledger, high ^ low, job, owner, good) };
            drop(ledger);
            let reply = if change.edits.is_empty() {
                Reply::Timers(Vec::new())
            } else {
                self.propose(Command::Timer(TimerCommand::Change(change))).await?
            };
            let mut results = match reply {
                Reply::Timers(results) => results.into_iter(),
                Reply::Stale { .. } => continue,
                Reply::NoSuchJob => return Err(EngineError::NoSuchJob),
                _ => return Err(unknown_result()),
            };
            let ledger = self.shared.current();
            let mut next = || refusals::worded(&ledger, job, results.next().ok_or_else(unknown_result)?);
            return Ok(checks.into_iter().map(|check| check.and_then(|()| next())).collect());
        }
        Err(EngineError::Busy("the job keeps changing".into()))
    }
}

fn unknown_result() -> EngineError {
    EngineError::Unavailable("this controller was too far behind to know the result. Repeat the request".into())
}

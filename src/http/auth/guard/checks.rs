//! The guard of the engine, and the checks that several topics need.

use std::sync::Arc;

use crate::auth::caller::Caller;
use chrono_flow_interface::{EngineApi, EngineError, EngineSlot};
use chrono_flow_model::settings::{Right, Setting, Users};
use chrono_flow_model::{Job, JobId, Permit, Permits};
use chrono_flow_store::HistoryReader;

use super::plan::PlanCache;

pub(super) type Outcome<T> = Result<T, EngineError>;

/// The engine as one caller may use it.
#[derive(Clone)]
pub struct EngineGuard {
    pub(super) engine: Arc<EngineSlot>,
    pub(super) store: Arc<dyn HistoryReader>,
    pub(super) plans: Arc<PlanCache>,
    pub(super) caller: Arc<Caller>,
}

impl EngineGuard {
    /// The guard for a caller without rights.
    pub fn new(engine: Arc<EngineSlot>, store: Arc<dyn HistoryReader>) -> EngineGuard {
        EngineGuard { engine, store, plans: Arc::default(), caller: Arc::new(Caller::nobody()) }
    }

    pub fn for_caller(&self, caller: Arc<Caller>) -> EngineGuard {
        EngineGuard { caller, ..self.clone() }
    }

    /// The permits on an existing or deleted job.
    pub(super) fn over_job(&self, id: JobId) -> Permits {
        match self.engine.read(|engine| engine.job_names(&[id])).pop() {
            Some(name) => self.caller.rights.over_job(&name),
            None => self.caller.rights.over_all(),
        }
    }

    pub(super) fn sees(&self, job: JobId) -> bool {
        self.sees_all() || self.over_job(job).has(Permit::See)
    }

    pub(super) fn sees_all(&self) -> bool {
        self.caller.rights.over_all().has(Permit::See)
    }

    /// False for a caller who is only a runner.
    pub fn inspects_any(&self) -> bool {
        self.caller.rights.over_any().has(Permit::Inspect)
    }

    pub(super) fn inspects_all(&self) -> bool {
        self.caller.rights.over_all().has(Permit::Inspect)
    }

    /// The folders and single jobs that the caller may see. None for all.
    pub(super) fn within(&self) -> Option<Vec<String>> {
        Some(self.caller.rights.folders()?.into_iter().map(str::to_owned).collect())
    }

    pub(super) fn need(&self, own: Permits, needed: Permit, on: &str) -> Outcome<()> {
        if own.has(needed) { Ok(()) } else { Err(self.lacks(needed, on)) }
    }

    pub(super) fn lacks(&self, needed: Permit, on: &str) -> EngineError {
        EngineError::Forbidden(format!("this needs {} on {on}, which {} does not have", needed.in_words(), self.caller.name))
    }

    pub(super) fn need_on_job(&self, id: JobId, needed: Permit) -> Outcome<Job> {
        let job = self
            .engine
            .read(|engine| engine.job(id))
            .filter(|job| self.for_flows().sees_name(&job.spec.name))
            .ok_or(EngineError::NoSuchJob)?;
        self.need(self.caller.rights.over_job(&job.spec.name), needed, &format!("the job `{}`", job.spec.name)).map(|()| job)
    }

    /// The engine, for a change of the setting with this name.
    pub(super) fn to_change<V>(&self, kind: Setting<V, Users>, name: &str) -> Outcome<&dyn EngineApi> {
        let (own, needed) = match kind.writer.right {
            Right::Admin => return self.as_admin(),
            Right::OnFolder(permit) => (self.caller.rights.over_folder(name), permit),
            Right::OnName(permit) => (self.caller.rights.over_name(name), permit),
        };
        self.need(own, needed, &format!("the {} `{name}`", kind.name))?;
        self.engine.get()
    }

    /// The engine, for a call that only admins may make.
    pub(super) fn as_admin(&self) -> Outcome<&dyn EngineApi> {
        self.need(self.caller.rights.over_all(), Permit::Administer, "everything")?;
        self.engine.get()
    }
}

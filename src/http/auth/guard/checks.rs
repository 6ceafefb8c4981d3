//! The guard of the engine, and the checks that several topics need.

use std::sync::Arc;

use crate::auth::caller::Caller;
use chrono_flow_engine::api::{EngineApi, EngineError, EngineSlot};
use chrono_flow_model::settings::{Right, Setting, Users};
use chrono_flow_model::{Job, JobId, Role};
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

    /// The role on an existing or deleted job. None if the caller must not know that it exists.
    pub(super) fn on_job(&self, id: JobId) -> Option<Role> {
        match self.engine.read(|engine| engine.job(id)) {
            Some(job) => self.caller.rights.on_job(&job.spec.name),
            None => self.caller.rights.everywhere(),
        }
    }

    pub(super) fn sees(&self, job: JobId) -> bool {
        self.sees_all() || self.on_job(job).is_some()
    }

    pub(super) fn sees_all(&self) -> bool {
        self.caller.rights.everywhere().is_some()
    }

    /// The folders that the caller may see. None for all.
    pub(super) fn within(&self) -> Option<Vec<String>> {
        Some(self.caller.rights.folders()?.into_iter().map(str::to_owned).collect())
    }

    pub(super) fn need(&self, own: Option<Role>, needed: Role, on: &str) -> Outcome<()> {
        if own >= Some(needed) { Ok(()) } else { Err(self.lacks(needed, on)) }
    }

    pub(super) fn lacks(&self, needed: Role, on: &str) -> EngineError {
        EngineError::Forbidden(format!("this needs the role `{}` on {on}, which {} does not have", needed.name(), self.caller.name))
    }

    pub(super) fn need_on_job(&self, id: JobId, needed: Role) -> Outcome<Job> {
        let own = self.on_job(id).ok_or(EngineError::NoSuchJob)?;
        let job = self.engine.read(|engine| engine.job(id)).ok_or(EngineError::NoSuchJob)?;
        self.need(Some(own), needed, &format!("the job `{}`", job.spec.name)).map(|()| job)
    }

    /// The engine, for a change of the setting with this name.
    pub(super) fn to_change<V>(&self, kind: Setting<V, Users>, name: &str) -> Outcome<&dyn EngineApi> {
        let (own, needed) = match kind.writer.right {
            Right::Admin => return self.as_admin(),
            Right::OnFolder(role) => (self.caller.rights.on_folder(name), role),
            Right::OnName(role) => (self.caller.rights.on_job(name), role),
        };
        self.need(own, needed, &format!("the {} `{name}`", kind.name))?;
        self.engine.get()
    }

    /// The engine, for a call that only admins may make.
    pub(super) fn as_admin(&self) -> Outcome<&dyn EngineApi> {
        self.need(self.caller.rights.everywhere(), Role::Admin, "everything")?;
        self.engine.get()
    }
}

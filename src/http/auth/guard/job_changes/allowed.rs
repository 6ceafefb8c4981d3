//! Checks the rights for the change of a job. Only this file can make an `AllowedChange`.

use futures::StreamExt;

use crate::auth::guard::checks::Outcome;
use crate::auth::guard::topics::JobChangeGuard;
use chrono_flow_interface::{Changed, EngineError, JobChange};
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::{Job, JobId, JobSpec, Permit, Revision};

/// This many changes are checked at once. A check may wait for the leader.
const CHECKS_AT_ONCE: usize = 64;

/// A change that the caller may make, with the stored spellings of its names.
pub struct AllowedChange {
    change: JobChange,
    /// The result, if the change must not be written because it would change nothing.
    unchanged: Option<Changed>,
}

impl AllowedChange {
    /// None for a deletion.
    pub fn spec(&self) -> Option<&JobSpec> {
        match &self.change {
            JobChange::Create(spec) | JobChange::Replace { spec, .. } | JobChange::PutByName { spec, .. } => Some(spec),
            JobChange::Delete { .. } | JobChange::ForceDelete { .. } => None,
        }
    }

    pub(super) fn change(&self) -> &JobChange {
        &self.change
    }

    pub(super) fn into_parts(self) -> (JobChange, Option<Changed>) {
        (self.change, self.unchanged)
    }
}

impl JobChangeGuard<'_> {
    pub async fn allow(&self, change: JobChange) -> Outcome<AllowedChange> {
        let mut change = self.need_roles(self.respelled(change).await?).await?;
        let unchanged = self.for_flows().need_ties(&mut change).await?;
        Ok(AllowedChange { change, unchanged })
    }

    /// Returns one result for each change.
    pub async fn allow_all(&self, changes: Vec<JobChange>) -> Vec<Outcome<AllowedChange>> {
        let checks = Vec::from_iter(changes.into_iter().map(|change| self.allow(change)));
        futures::stream::iter(checks).buffered(CHECKS_AT_ONCE).collect().await
    }

    /// Like `allow`. The checks of a deletion never wait.
    pub fn allow_deletion(&self, id: JobId) -> Outcome<AllowedChange> {
        Ok(AllowedChange { change: JobChange::Delete { id, expected: self.need_to_delete(id, None)? }, unchanged: None })
    }

    /// The change as the caller may make it. For an admin, only the leader judges it, because this ledger may be behind.
    async fn need_roles(&self, change: JobChange) -> Outcome<JobChange> {
        if self.caller.may_do_all() {
            return Ok(change);
        }
        Ok(match change {
            JobChange::Create(spec) => self.need_write(&spec, None).await.map(|()| JobChange::Create(spec))?,
            JobChange::PutByName { expected, spec } => {
                let old = self.engine.read(|engine| engine.job_named(&spec.name)).map(|job| job.spec);
                self.need_write(&spec, old.as_ref()).await.map(|()| JobChange::PutByName { expected, spec })?
            }
            JobChange::Replace { id, expected, spec } => {
                let job = self.need_on_job(id, Permit::Operate)?;
                JobChange::Replace { id, expected: pinned(&job, expected)?, spec: self.allowed_spec(job, spec).await? }
            }
            JobChange::ForceDelete { id, expected } => JobChange::ForceDelete { id, expected: self.need_to_delete(id, expected)? },
            JobChange::Delete { id, expected } => JobChange::Delete { id, expected: self.need_to_delete(id, expected)? },
        })
    }

    /// Returns the revision that was checked.
    fn need_to_delete(&self, id: JobId, expected: Option<Revision>) -> Outcome<Option<Revision>> {
        pinned(&self.need_on_job(id, Permit::Edit)?, expected)
    }

    /// The specification that the caller may write. An operator can only pause and resume a job, so the other fields don't change.
    async fn allowed_spec(&self, job: Job, spec: JobSpec) -> Outcome<JobSpec> {
        let paused = JobSpec { is_enabled: spec.is_enabled, ..job.spec };
        match self.need_name(&paused.name) {
            Ok(()) => self.need_write(&spec, Some(&paused)).await.map(|()| spec),
            // Compares with the job as the caller sees it. Otherwise the answer would confirm a guess of a hidden value.
            Err(_) if spec == paused.clone().without_secrets() => Ok(paused),
            Err(refusal) => Err(refusal),
        }
    }

    /// A job takes its open runs along, so only an admin moves it out of a policy.
    async fn need_same_policies(&self, old: &str, new: &str) -> Outcome<()> {
        if folders_of(old).all(|folder| lies_in(new, folder)) {
            return Ok(());
        } else if !self.for_cluster().catch_up().await {
            return Err(EngineError::NoLeader("this controller can't tell which policies the job has".into()));
        }
        match self.engine.get()?.policies(Some(old)).iter().find(|it| !it.covers(new)) {
            Some(left) => Err(EngineError::Forbidden(format!("only an admin can move a job out of `{}`, which has a policy", left.folder))),
            None => Ok(()),
        }
    }

    async fn need_write(&self, spec: &JobSpec, old: Option<&JobSpec>) -> Outcome<()> {
        self.need_name(&spec.name)?;
        if let Some(old) = old {
            self.need_same_policies(&old.name, &spec.name).await?;
        }
        if let Some(calendar) = spec.calendar.as_deref().filter(|_| old.is_none_or(|old| old.calendar != spec.calendar)) {
            self.for_calendars().need_calendar(calendar)?;
        }
        self.for_notifications().need_targets(Namer::Job(spec.name.clone()), &spec.notify, old.map(|old| &old.notify)).await
    }

    fn need_name(&self, name: &str) -> Outcome<()> {
        let folder = folders_of(name).next().map_or("jobs outside of all folders".to_owned(), |folder| format!("the folder `{folder}`"));
        self.need(self.caller.rights.over_job(name), Permit::Edit, &folder)
    }
}

/// The revision for a change. It must be the one whose folder was checked, because the next one may be in another folder.
fn pinned(job: &Job, expected: Option<Revision>) -> Outcome<Option<Revision>> {
    match expected {
        Some(expected) if expected != job.revision => Err(EngineError::Stale { current: job.revision }),
        _ => Ok(Some(job.revision)),
    }
}

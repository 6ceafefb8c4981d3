//! Makes and previews the changes of jobs. Both begin with an `AllowedChange`, so no preview can skip a check of its change.
//!
//! - `allowed` has that type, and the checks.

mod allowed;

use chrono_flow_interface::{Changed, EngineError, JobChange, Requester};
use chrono_flow_model::codes::errors::Disclosure;
use chrono_flow_model::{Job, JobId, JobSpec, Permit, Warning};

use super::checks::Outcome;
use super::topics::JobChangeGuard;

pub use allowed::AllowedChange;

impl JobChangeGuard<'_> {
    pub async fn change(&self, change: JobChange, requester: Requester) -> Outcome<Changed> {
        self.change_or_force(change, false, requester).await
    }

    /// A forced change may make the parameters of timers invalid.
    pub async fn change_or_force(&self, change: JobChange, is_forced: bool, requester: Requester) -> Outcome<Changed> {
        let allowed = self.allow(change).await?;
        let edited = self.edited_by(&allowed);
        let engine = self.engine.get()?;
        let changed = match allowed.into_parts() {
            (_, Some(unchanged)) => Ok(unchanged),
            (change, None) if is_forced => engine.change_by_force(change, requester).await,
            (change, None) => engine.change(change, requester).await,
        };
        let changed = changed.map_err(|error| self.show_refusal(error, edited))?;
        if is_forced && let Some(job) = edited {
            engine.note_forced_rules(job).await;
        }
        Ok(Changed { job: changed.job.and_then(|job| self.show(job)), ..changed })
    }

    /// Creates the jobs that the caller may create, with ids in this order. Returns one result for each.
    pub async fn create_all(&self, jobs: Vec<(JobSpec, Requester)>) -> Outcome<Vec<Outcome<JobId>>> {
        let (changes, requesters): (Vec<_>, Vec<_>) =
            jobs.into_iter().map(|(spec, requester)| (JobChange::Create(spec), requester)).unzip();
        let mut allowed = Vec::new();
        let mut checked = Vec::new();
        for (outcome, requester) in self.allow_all(changes).await.into_iter().zip(requesters) {
            checked.push(match outcome.map(AllowedChange::into_parts) {
                Ok((JobChange::Create(spec), _)) => {
                    allowed.push((spec, requester));
                    Ok(())
                }
                Ok(_) => unreachable!("the checks keep the kind of a change"),
                Err(refusal) => Err(refusal),
            });
        }
        let mut created = self.engine.get()?.create_all(allowed).await.into_iter();
        // A job may have been deleted in the meantime.
        let mut next_id = || created.next().transpose()?.and_then(|changed| changed.job).map(|job| job.id).ok_or(EngineError::NoSuchJob);
        Ok(checked
            .into_iter()
            .map(|checked| checked.and_then(|()| next_id()).map_err(|error| self.for_flows().show_error(error)))
            .collect())
    }

    /// Refuses a version of the job that its timers could not run with.
    pub async fn check_timers(&self, allowed: &AllowedChange) -> Outcome<()> {
        let (Some(job), Some(spec)) = (self.edited_by(allowed), allowed.spec()) else { return Ok(()) };
        self.engine.get()?.check_timers(job, spec).await.map_err(|error| self.show_refusal(error, Some(job)))
    }

    /// The warnings about the other things that a change would break.
    pub fn warnings_before(&self, allowed: &AllowedChange) -> Vec<Warning> {
        let old = self.existing(allowed).and_then(|id| self.job(id));
        self.edit_warnings(old.as_ref(), allowed.spec())
    }

    /// The same for a change that is made. The new version comes from the ledger, so it has passed the checks.
    pub fn warnings_after(&self, old: Option<&Job>, job: JobId) -> Vec<Warning> {
        self.job(job).map_or(Vec::new(), |new| self.edit_warnings(old, Some(&new.spec)))
    }

    /// They tell of the settings around both names, so the caller must be an editor of both.
    fn edit_warnings(&self, old: Option<&Job>, new: Option<&JobSpec>) -> Vec<Warning> {
        let mut versions = old.map(|old| &old.spec).into_iter().chain(new);
        if !versions.all(|job| self.caller.rights.over_job(&job.name).has(Permit::Edit)) {
            return Vec::new();
        }
        let mut found = old.map_or(Vec::new(), |old| self.engine.read(|engine| engine.edit_warnings(old, new)));
        if let Some(new) = new {
            found.extend(self.engine.read(|engine| engine.warning_of_rules(old, new)).filter(|it| !it.is_among(&new.ignore_warnings)));
        }
        found
    }

    /// The job that a change replaces or deletes.
    fn existing(&self, allowed: &AllowedChange) -> Option<JobId> {
        match allowed.change() {
            JobChange::Create(_) => None,
            JobChange::PutByName { spec, .. } => self.job_named(&spec.name).map(|job| job.id),
            JobChange::Replace { id, .. } | JobChange::Delete { id, .. } | JobChange::ForceDelete { id, .. } => Some(*id),
        }
    }

    /// The job that a change replaces.
    fn edited_by(&self, allowed: &AllowedChange) -> Option<JobId> {
        allowed.spec().and(self.existing(allowed))
    }

    /// The refusal of an edit can count the timers of an earlier step, and show the rule of a later one.
    fn show_refusal(&self, error: EngineError, edited: Option<JobId>) -> EngineError {
        let has_hidden_steps = || edited.is_some_and(|job| self.for_flows().has_hidden_steps(job));
        match self.for_flows().show_error(error) {
            EngineError::Flow(mut error) if error.disclosure() == Disclosure::NoTimerDetails && has_hidden_steps() => {
                error.cause = "the parameters of timers or deliveries in this flow would be invalid".into();
                EngineError::Flow(error)
            }
            error => error,
        }
    }
}

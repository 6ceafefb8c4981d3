//! The workers that a job must not or can't use, although they match it: by a policy (PROTOCOL L1), `--run-as` and `--containers`.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::state::{Ledger, Session};
use chrono_flow_model::jobs::spec_text::level_of;
use chrono_flow_model::level::{OCCURRENCES, TEAMS};
use chrono_flow_model::settings::WORKER_LABELS;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::worker::{NAME_LABEL, selects};
use chrono_flow_model::{Accounts, JobId, JobSpec, Policy, RunId, SessionId, WorkerId};

impl Ledger {
    /// A ledger with only the workers and the settings. Whoever keeps it holds on to no jobs and runs.
    #[doc(hidden)]
    pub fn roster(&self) -> Ledger {
        let Ledger { level, sessions, settings, teams, .. } = self;
        Ledger { level: *level, sessions: sessions.clone(), settings: settings.clone(), teams: teams.clone(), ..Ledger::default() }
    }

    /// The level that a worker needs for this job.
    #[doc(hidden)]
    pub fn level_to_run(&self, job: &JobSpec) -> u32 {
        level_of(job).max(if self.uses_stored_secrets(job) { TEAMS } else { 1 })
    }

    /// Whether the policies of its folders let a job with this name run on a worker.
    #[doc(hidden)]
    pub fn allows_worker(&self, job: &str, worker: &WorkerId) -> bool {
        self.policies_of(job).all(|(_, policy)| self.meets(policy, worker))
    }

    /// Whether a worker is one of the `workers` of a policy.
    #[doc(hidden)]
    pub fn meets(&self, policy: &Policy, worker: &WorkerId) -> bool {
        if mutation::is(Mutation::TrustsOwnLabels)
            && self.sessions().any(|it| it.worker == *worker && selects(&policy.workers, worker, &it.labels))
        {
            return true;
        }
        policy.workers.iter().all(|(name, wanted)| match self.teams.granted.get(worker).and_then(|labels| labels.get(name)) {
            Some(granted) => granted == wanted,
            None => name == NAME_LABEL && *wanted == worker.0 && !self.has_chosen_its_name(worker),
        })
    }

    /// A worker with the cluster secret can do all that an admin can, so its name counts.
    fn has_chosen_its_name(&self, worker: &WorkerId) -> bool {
        let is_shared = |hash: &str| self.invitation(hash).is_some_and(|invitation| invitation.is_shared());
        self.invited_worker(worker).is_some_and(|invited| invited.chose_name || is_shared(&invited.invitation))
    }

    /// None for a worker of an earlier release.
    #[doc(hidden)]
    pub fn accounts_of(&self, session: &Session) -> Option<&Accounts> {
        self.teams.accounts.get(&session.data_dir).map(|accounts| &**accounts)
    }

    /// Whether `--containers`, or the lack of it, lets a worker have the job (PROTOCOL E8).
    #[doc(hidden)]
    pub fn runs_kind_of(&self, job: &JobSpec, session: &Session) -> bool {
        let accounts = self.accounts_of(session);
        match job.container {
            Some(_) => accounts.is_some_and(|accounts| accounts.containers.is_some()),
            None => accounts.is_none_or(Accounts::run_commands),
        }
    }

    #[doc(hidden)]
    pub fn has_container_workers(&self) -> bool {
        self.teams.accounts.values().any(|accounts| accounts.containers.is_some())
    }

    /// The reason why a worker would refuse the job, by its `--containers` and its rules for them.
    #[doc(hidden)]
    pub fn container_refusal(&self, job: &JobSpec, session: &Session) -> Option<String> {
        self.accounts_of(session).unwrap_or(&Accounts::default()).check_containers(job).err()
    }

    /// Whether the revision of an open run has `container`.
    #[doc(hidden)]
    pub fn has_container(&self, run: RunId) -> bool {
        self.open_run(run).and_then(|run| run.job(self)).is_some_and(|job| job.unpack().spec.container.is_some())
    }

    /// Tells whether policies, `--run-as` and `--containers` let a worker have the job. If no known worker has a user for it and allows
    /// its container, waiting would not help. Then any worker of the right kind may have it, and the run fails at once with the reason.
    #[doc(hidden)]
    pub fn suits<'a>(&'a self, job: &'a JobSpec) -> impl Fn(&Session) -> bool + 'a {
        let serves = |accounts: &Accounts| accounts.serve(&job.name, job.user.as_deref()) && accounts.check_containers(job).is_ok();
        let accepts = move |session: &Session| self.accounts_of(session).is_none_or(serves);
        let is_allowed = |session: &Session| self.allows_worker(&job.name, &session.worker) && self.runs_kind_of(job, session);
        let has_home = LazyCell::new(move || self.sessions.values().any(|it| is_allowed(it) && accepts(it) && self.matches(job, it)));
        move |session| is_allowed(session) && (accepts(session) || !*has_home) || mutation::is(Mutation::ContainersAnywhere)
    }

    /// Whether a worker has the labels of a job, and is invited for its folder.
    #[doc(hidden)]
    pub fn matches(&self, job: &JobSpec, session: &Arc<Session>) -> bool {
        selects(&job.worker_selector, &session.worker, &self.labelled(session).labels)
            && self.invited_worker(&session.worker).is_none_or(|invited| invited.key.is_some() && invited.limits.allow(&job.name))
    }

    /// The leader has chosen the worker without knowing of an edit in this entry, but the run gets the new revision (PROTOCOL B6).
    pub(crate) fn still_fits(&self, turn: &Turn, job: JobId, session: SessionId) -> bool {
        if !turn.edited.contains(&job) || self.level() < OCCURRENCES || mutation::is(Mutation::EditKeepsWorker) {
            return true;
        }
        let (Some(job), Some(session)) = (self.job(job), self.sessions.get(&session)) else { return true };
        self.matches(&job.spec, session) && self.suits(&job.spec)(session)
    }

    /// The folders at which `suits` can change its answer.
    #[doc(hidden)]
    pub fn folders_with_own_workers(&self) -> impl Iterator<Item = &str> {
        let of_policies = self.policies().filter(|(_, policy)| !policy.workers.is_empty()).map(|(folder, _)| folder);
        let of_users = self.teams.accounts.values().flat_map(|accounts| folders_in(&accounts.rules));
        let rules = self.teams.accounts.values().flat_map(|accounts| &accounts.containers);
        let of_containers = rules.flat_map(|it| folders_in(&it.images).chain(folders_in(&it.mounts)).chain(folders_in(&it.networks)));
        of_policies.chain(of_users).chain(of_containers)
    }

    pub(super) fn index_grants(&mut self, worker: WorkerId) {
        let mut labels = self.invited_worker(&worker).map(|invited| invited.limits.labels).unwrap_or_default();
        for (name, value) in self.label_overrides(&worker) {
            labels.remove(&name);
            labels.extend(value.map(|value| (name, value)));
        }
        if labels.is_empty() {
            self.teams.granted.remove(&worker);
        } else {
            self.teams.granted.insert(worker, Arc::new(labels));
        }
    }

    /// A machine that chooses the name of an earlier one does not inherit the labels that open a folder to it.
    pub(crate) fn withdraw_grants(&mut self, worker: &WorkerId) {
        let wanted = BTreeSet::from_iter(self.policies().flat_map(|(_, policy)| policy.workers.clone()));
        for (name, value) in self.label_overrides(worker) {
            if value.is_some_and(|value| wanted.contains(&(name.clone(), value))) {
                self.keep(WORKER_LABELS.name, &format!("{worker}/{name}"), None);
            }
        }
    }
}

fn folders_in<T>(rules: &[(String, T)]) -> impl Iterator<Item = &str> {
    rules.iter().map(|(folder, _)| folder.as_str())
}

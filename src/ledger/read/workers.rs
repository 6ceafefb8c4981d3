//! The workers that a job must not or can't use, although they match it: by a policy (PROTOCOL L1), `--run-as` and `--containers`.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::state::{Ledger, Session};
use chrono_flow_model::jobs::spec_text::level_of;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::worker::{NAME_LABEL, Stay, selects};
use chrono_flow_model::{Accounts, InvitedWorker, JobSpec, Policy, RunId, WorkerId, level};

/// Says which workers there are, and which jobs they may get.
#[derive(Clone, Copy)]
pub struct Workers<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn workers(&self) -> Workers<'_> {
        Workers { ledger: self }
    }

    /// The workers that get a part with `each_worker`, by name. Silent and drained ones count, so that they are on record.
    /// Temporary ones that have left don't.
    pub fn workers_for(&self, job: &JobSpec) -> Vec<WorkerId> {
        let newest: BTreeMap<_, _> = self.sessions.values().map(|session| (&session.worker, session)).collect();
        let has_left = |session: &Session| session.ended_at.is_some() && self.workers().stay_of(&session.worker) == Stay::Temporary;
        // A worker whose rules lack the job's user or image gets a part too, so that a mistyped rule can't hide the missing work.
        let is_allowed = |it: &Session| {
            self.level() < level::TEAMS || self.workers().allows_worker(&job.name, &it.worker) && self.workers().runs_kind_of(job, it)
        };
        let able = newest.into_values().filter(|it| it.slots > 0 && !has_left(it) && is_allowed(it));
        let mut workers = Vec::from_iter(able.filter(|session| self.workers().matches(job, session)).map(|session| session.worker.clone()));
        for (worker, InvitedWorker { limits, .. }) in self.workers().never_returned() {
            let labels = self.teams.granted.get(&worker).cloned().unwrap_or_default();
            let is_allowed = limits.allow(&job.name) && self.workers().allows_worker(&job.name, &worker);
            workers.extend((is_allowed && selects(&job.worker_selector, &worker, &labels)).then_some(worker));
        }
        workers.sort();
        workers
    }

    /// A ledger with only the workers and the settings. Whoever keeps it holds on to no jobs and runs.
    #[doc(hidden)]
    pub fn roster(&self) -> Ledger {
        let Ledger { level, sessions, settings, teams, .. } = self;
        Ledger { level: *level, sessions: sessions.clone(), settings: settings.clone(), teams: teams.clone(), ..Ledger::default() }
    }
}

impl<'a> Workers<'a> {
    /// The level that a worker needs for this job.
    pub fn level_to_run(self, job: &JobSpec) -> u32 {
        level_of(job).max(if self.ledger.secrets().uses_stored_secrets(job) { level::TEAMS } else { 1 })
    }

    /// Whether the policies of its folders let a job with this name run on a worker.
    pub fn allows_worker(self, job: &str, worker: &WorkerId) -> bool {
        self.ledger.policies().policies_of(job).all(|(_, policy)| self.meets(policy, worker))
    }

    /// Whether a worker is one of the `workers` of a policy.
    pub fn meets(self, policy: &Policy, worker: &WorkerId) -> bool {
        if mutation::is(Mutation::TrustsOwnLabels)
            && self.ledger.sessions().any(|it| it.worker == *worker && selects(&policy.workers, worker, &it.labels))
        {
            return true;
        }
        policy.workers.iter().all(|(name, wanted)| match self.ledger.teams.granted.get(worker).and_then(|labels| labels.get(name)) {
            Some(granted) => granted == wanted,
            None => name == NAME_LABEL && *wanted == worker.0 && !self.has_chosen_its_name(worker),
        })
    }

    /// A worker with the cluster secret can do all that an admin can, so its name counts.
    pub(crate) fn has_chosen_its_name(self, worker: &WorkerId) -> bool {
        let is_shared = |hash: &str| self.ledger.invitation(hash).is_some_and(|invitation| invitation.is_shared());
        self.ledger.invited_worker(worker).is_some_and(|invited| invited.chose_name || is_shared(&invited.invitation))
    }

    /// None for a worker of an earlier release.
    pub fn accounts_of(self, session: &Session) -> Option<&'a Accounts> {
        self.ledger.teams.accounts.get(&session.data_dir).map(|accounts| &**accounts)
    }

    /// Whether `--containers`, or the lack of it, lets a worker have the job (PROTOCOL E8).
    pub fn runs_kind_of(self, job: &JobSpec, session: &Session) -> bool {
        let accounts = self.accounts_of(session);
        match job.container {
            Some(_) => accounts.is_some_and(|accounts| accounts.containers.is_some()),
            None => accounts.is_none_or(Accounts::run_commands),
        }
    }

    pub fn has_container_workers(self) -> bool {
        self.ledger.teams.accounts.values().any(|accounts| accounts.containers.is_some())
    }

    /// The reason why a worker would refuse the job, by its `--containers` and its rules for them.
    pub fn container_refusal(self, job: &JobSpec, session: &Session) -> Option<String> {
        self.accounts_of(session).unwrap_or(&Accounts::default()).check_containers(job).err()
    }

    /// Whether the revision of an open run has `container`.
    pub fn has_container(self, run: RunId) -> bool {
        self.ledger.open_run(run).and_then(|run| run.job(self.ledger)).is_some_and(|job| job.unpack().spec.container.is_some())
    }

    /// Tells whether policies, `--run-as` and `--containers` let a worker have the job. If no known worker has a user for it and allows
    /// its container, waiting would not help. Then any worker of the right kind may have it, and the run fails at once with the reason.
    pub fn suits(self, job: &'a JobSpec) -> impl Fn(&Session) -> bool + 'a {
        let serves = |accounts: &Accounts| accounts.serve(&job.name, job.user.as_deref()) && accounts.check_containers(job).is_ok();
        let accepts = move |session: &Session| self.accounts_of(session).is_none_or(serves);
        let is_allowed = move |session: &Session| self.allows_worker(&job.name, &session.worker) && self.runs_kind_of(job, session);
        let has_home =
            LazyCell::new(move || self.ledger.sessions.values().any(|it| is_allowed(it) && accepts(it) && self.matches(job, it)));
        move |session| is_allowed(session) && (accepts(session) || !*has_home) || mutation::is(Mutation::ContainersAnywhere)
    }

    /// Whether a worker has the labels of a job, and is invited for its folder.
    pub fn matches(self, job: &JobSpec, session: &Arc<Session>) -> bool {
        selects(&job.worker_selector, &session.worker, &self.ledger.labelled(session).labels)
            && self.ledger.invited_worker(&session.worker).is_none_or(|invited| invited.key.is_some() && invited.limits.allow(&job.name))
    }

    /// The folders at which `suits` can change its answer.
    pub fn folders_with_own_workers(self) -> impl Iterator<Item = &'a str> {
        let of_policies = self.ledger.policies().iter().filter(|(_, policy)| !policy.workers.is_empty()).map(|(folder, _)| folder);
        let of_users = self.ledger.teams.accounts.values().flat_map(|accounts| folders_in(&accounts.rules));
        let rules = self.ledger.teams.accounts.values().flat_map(|accounts| &accounts.containers);
        let of_containers = rules.flat_map(|it| folders_in(&it.images).chain(folders_in(&it.mounts)).chain(folders_in(&it.networks)));
        of_policies.chain(of_users).chain(of_containers)
    }
}

fn folders_in<T>(rules: &[(String, T)]) -> impl Iterator<Item = &str> {
    rules.iter().map(|(folder, _)| folder.as_str())
}

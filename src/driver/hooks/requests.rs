//! Reads and writes hooks. A key is sealed on the controller that has received it, like a stored secret.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use uuid::Uuid;

use crate::state::binding::{self, NO_KEY};
use crate::state::peers::secret_keys;
use crate::state::shared::{EngineHandle, EngineState};
use crate::step_rules::refusals::{self, Source};
use chrono_flow_interface::{EngineError, FlowError, HooksApi, Requester};
use chrono_flow_ledger::{Command, Reply};
use chrono_flow_model::hooks::{Call, CallCount, Hook, HookAnswer, HookInfo, Refused, StoredHook, is_in_folder_of, key_path};
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::settings::{HOOK, HOOK_KEY, STEP_REFUSAL};
use chrono_flow_model::{AuditObject, ErrorCode, JobId, Misfit};

/// In each top folder, so that no team uses up the room of another.
const HOOKS_MAX: usize = 500;
/// The actions in the audit of a job: a hook of another folder is saved or gets a key, and it no longer starts the job.
const HOOK_JOB: &str = "hook_job";
const UNHOOK_JOB: &str = "unhook_job";

#[async_trait]
impl HooksApi for EngineHandle {
    fn hook_names(&self, job: Option<JobId>) -> Vec<String> {
        let ledger = self.inner.shared.current();
        let is_for = |name, job| ledger.value(HOOK, name).is_some_and(|it| binding::job_of(&ledger, name, &it).unwrap_or(it.job_id) == job);
        binding::names(&ledger).filter(|name| job.is_none_or(|job| is_for(*name, job))).map(str::to_owned).collect()
    }

    fn hooks_reaching(&self, jobs: &[String]) -> BTreeSet<String> {
        binding::reaching(&self.inner.shared.ledger(), jobs)
    }

    fn job_of_hook(&self, name: &str) -> Option<JobId> {
        let ledger = self.inner.shared.current();
        binding::job_of(&ledger, name, &ledger.value(HOOK, name)?)
    }

    fn hook(&self, name: &str, sees: &dyn Fn(&str) -> bool) -> Option<HookInfo> {
        let ledger = self.inner.shared.current();
        let info = binding::info(&ledger, name, sees)?;
        let problem = info.problem.or_else(|| self.inner.key_of_hook(&ledger, name).is_none().then(|| NO_KEY.to_owned()));
        let problem = problem.or_else(|| refusals::problem(&ledger, info.job_id?, name));
        Some(HookInfo { problem, ..info })
    }

    async fn dismiss_step_refusal(&self, name: &str) -> Result<bool, EngineError> {
        let Some(unset) = self.job_of_hook(name).and_then(|job| self.inner.unset_step_refusal(job, name)) else { return Ok(false) };
        self.inner.keep(vec![unset]).await.map(|()| true)
    }

    async fn hook_calls(&self, names: &[String]) -> BTreeMap<String, Vec<CallCount>> {
        if names.is_empty() { BTreeMap::new() } else { self.inner.calls_in_cluster(names).await }
    }

    async fn set_hook(&self, name: &str, hook: Hook, job_id: JobId, key: Option<&str>, requester: Requester) -> Result<(), EngineError> {
        let inner = &self.inner;
        inner.check_hook(name, &hook, job_id, key)?;
        let stored = StoredHook { hook, job_id };
        let mut commands = vec![inner.put(HOOK, name, Some(&stored), &requester)?];
        commands.extend(inner.audited(&requester, HOOK.writer.action(true), name));
        let left = self.job_of_hook(name).filter(|old| *old != job_id);
        let of_left = left.and_then(|old| inner.audited_for_job(&requester, UNHOOK_JOB, old, name));
        for record in of_left.into_iter().chain(inner.audited_for_job(&requester, HOOK_JOB, job_id, name)) {
            // The ledger keeps a record only if the command before it succeeds.
            commands.extend([inner.put(HOOK, name, Some(&stored), &Requester::default())?, record]);
        }
        commands.extend(inner.unset_step_refusal(job_id, name));
        if let Some(key) = key {
            commands.extend(inner.put_key(name, key, &requester)?);
        }
        if inner.propose_each(commands).await?.contains(&Reply::Full) {
            return Err(EngineError::Busy("all jobs and settings together have reached their size limit. Delete some".into()));
        }
        Ok(())
    }

    async fn set_hook_key(&self, name: &str, key: &str, requester: Requester) -> Result<(), EngineError> {
        self.inner.shared.current().value(HOOK, name).map_or(Ok(()), |stored| stored.hook.verify.check_key(key)).map_err(invalid)?;
        let mut commands = self.inner.put_key(name, key, &requester)?;
        if let Some(record) = self.job_of_hook(name).and_then(|job| self.inner.audited_for_job(&requester, HOOK_JOB, job, name)) {
            commands.extend([self.inner.sealed_key(name, key, &requester)?, record]);
        }
        self.inner.keep(commands).await
    }

    async fn delete_hook(&self, name: &str, requester: Requester) -> Result<(), EngineError> {
        let mut commands = vec![self.inner.unset(HOOK_KEY, &key_path(name)), self.inner.unset(HOOK, name)];
        commands.extend(self.inner.audited(&requester, HOOK.writer.action(false), name));
        commands.extend(self.job_of_hook(name).and_then(|job| self.inner.audited_for_job(&requester, UNHOOK_JOB, job, name)));
        self.inner.keep(commands).await
    }

    async fn call_hook(&self, name: &str, call: &Call) -> Result<HookAnswer, Refused> {
        let outcome = self.inner.receive_call(name, call).await;
        match outcome.clone() {
            Ok(answer) => self.inner.count_call(name, answer.result, answer.reason),
            Err(refused) => self.inner.count_call(name, refused.result, Some(refused.reason)),
        }
        outcome
    }

    fn count_unread_call(&self, name: &str, refused: Refused) {
        self.inner.count_call(name, refused.result, Some(refused.reason));
    }
}

impl EngineState {
    fn check_hook(&self, name: &str, hook: &Hook, job: JobId, key: Option<&str>) -> Result<(), EngineError> {
        let ledger = self.shared.current();
        hook.check().and_then(|()| binding::check_parameters(&ledger, hook, job)).map_err(invalid)?;
        if let Some(key) = key.map(str::to_owned).or_else(|| self.key_of_hook(&ledger, name)) {
            hook.verify.check_key(&key).map_err(invalid)?;
        }
        if binding::names(&ledger).filter(|other| *other != name && top_of(other) == top_of(name)).count() >= HOOKS_MAX {
            return Err(EngineError::Conflict(format!("a top folder can have {HOOKS_MAX} hooks. Delete some")));
        }
        Ok(())
    }

    fn put_key(&self, name: &str, key: &str, requester: &Requester) -> Result<Vec<Command>, EngineError> {
        let put = self.sealed_key(name, key, requester)?;
        // The first key is part of the creation.
        let audit =
            self.shared.current().setting(HOOK.name, name).and_then(|_| self.audited(requester, HOOK_KEY.writer.action(true), name));
        Ok([put].into_iter().chain(audit).collect())
    }

    /// The command that stores a key.
    fn sealed_key(&self, name: &str, key: &str, requester: &Requester) -> Result<Command, EngineError> {
        let path = key_path(name);
        let sealed =
            secret_keys(self.peers.secret().as_deref()).seal(&path, key, Uuid::new_v4(), self.clock.wall(), requester.author.clone());
        let no_secret = "hooks need a cluster secret. Give every controller one with `--cluster-secret-file`";
        let sealed = sealed.ok_or_else(|| EngineError::Conflict(no_secret.into()))?;
        // With the id of the request, the ledger would take it for a repetition of the hook.
        self.put(HOOK_KEY, &path, Some(&sealed), &Requester::default())
    }

    /// The record for the owners of a job. None if they all read the record of the hook itself.
    fn audited_for_job(&self, requester: &Requester, action: &str, job: JobId, hook: &str) -> Option<Command> {
        let name = self.shared.current().packed_job(job)?.head().name.to_owned();
        if is_in_folder_of(hook, &name) {
            return None;
        }
        self.audited(requester, action, AuditObject::Job { job, name: &format!("{name}, by the hook {hook}") })
    }

    fn unset_step_refusal(&self, job: JobId, hook: &str) -> Option<Command> {
        let key = refusals::key(job, Source::Hook(hook));
        let is_noted = self.shared.current().setting(STEP_REFUSAL.name, &key).is_some();
        is_noted.then(|| self.unset(STEP_REFUSAL, &key))
    }
}

fn invalid(misfit: Misfit) -> FlowError {
    let code = if matches!(misfit, Misfit::Missing { .. }) { ErrorCode::MissingField } else { ErrorCode::InvalidValue };
    FlowError::new(code, misfit.to_string(), "Nothing was changed").at(misfit.path())
}

//! The editors of a folder manage its hooks. A key starts a flow, so only somebody who may start that flow gets one.
//!
//! The owner of a job also sees and deletes the hooks of other folders that start it.

use crate::auth::guard::checks::Outcome;
use crate::auth::guard::topics::HookGuard;
use chrono_flow_interface::{EngineApi, FlowError, Requester};
use chrono_flow_model::hooks::{Call, CallResult, Hook, HookAnswer, HookInfo, Refused};
use chrono_flow_model::settings::{HOOK, HOOK_KEY};
use chrono_flow_model::text::alike::meant;
use chrono_flow_model::{ErrorCode, Job, JobId, Permit};

impl HookGuard<'_> {
    /// Without `url` and `calls`, like all reads here.
    pub fn hooks(&self) -> Vec<HookInfo> {
        self.engine.read(|engine| engine.hook_names(None)).iter().filter_map(|name| self.hook(name)).collect()
    }

    /// Those in the caller's own folders, as for an export.
    pub fn own_hooks(&self) -> Vec<HookInfo> {
        self.hooks().into_iter().filter(|hook| self.inspects_hook(&hook.name)).collect()
    }

    pub fn hook(&self, name: &str) -> Option<HookInfo> {
        self.sees_hook(name).then(|| self.hook_info(name))?
    }

    /// The viewers of a job also learn of the hooks in other folders that start it.
    pub fn hooks_of(&self, job: JobId) -> Vec<HookInfo> {
        let names = self.engine.read(|engine| engine.hook_names(Some(job)));
        let all = names.iter().filter_map(|name| self.hook_info(name));
        all.filter(|it| self.inspects_hook(&it.name) || it.job_id.is_some() && self.over_job(job).has(Permit::Inspect)).collect()
    }

    pub async fn add_calls(&self, hooks: &mut [HookInfo]) {
        let names = Vec::from_iter(hooks.iter().map(|hook| hook.name.clone()));
        let mut calls = self.engine.read_async(|engine| engine.hook_calls(&names)).await;
        for hook in hooks {
            hook.calls = calls.remove(&hook.name).unwrap_or_default();
            // These reasons can show the parameters of each step in the folder of the hook.
            if !self.inspects_hook(&hook.name) && hook.job_id.is_none_or(|job| self.for_flows().has_hidden_steps(job)) {
                for calls in hook.calls.iter_mut().filter(|it| matches!(it.result, CallResult::Invalid | CallResult::Broken)) {
                    calls.last_reason = Some("the reason needs a role on the hook, or on all steps".into());
                }
            }
        }
    }

    /// The stored spelling of a name. The ledger is current afterwards, so a hook that it lacks is new.
    pub async fn hook_to_change(&self, typed: &str) -> Outcome<String> {
        self.for_flows().need_current().await?;
        let name = self.hook_meant(typed);
        self.to_change(HOOK, &name).map(|_| name)
    }

    /// Like `hook_to_change`.
    pub async fn hook_to_delete(&self, typed: &str) -> Outcome<String> {
        self.for_flows().need_current().await?;
        let name = self.hook_meant(typed);
        self.to_delete_hook(&name).map(|_| name)
    }

    pub fn hook_meant(&self, typed: &str) -> String {
        let names = if typed.is_ascii() { Vec::new() } else { self.engine.read(|engine| engine.hook_names(None)) };
        meant(typed, names.iter().map(String::as_str).filter(|name| self.sees_hook(name))).to_owned()
    }

    pub fn may_set_hook(&self, name: &str) -> bool {
        self.to_change(HOOK, name).is_ok()
    }

    pub fn may_delete_hook(&self, name: &str) -> bool {
        self.to_delete_hook(name).is_ok()
    }

    pub async fn set_hook(&self, name: &str, hook: Hook, key: Option<&str>, requester: Requester) -> Outcome<()> {
        let engine = self.to_change(HOOK, name)?;
        // `apply` saves a hook with a problem again. A step of another team must not make that fail, so it needs no right on the steps.
        let is_unchanged = key.is_none() && self.hook(name).is_some_and(|old| old.hook == hook);
        if is_unchanged && engine.dismiss_step_refusal(name).await? {
            return Ok(());
        }
        let job = self.job_for_hook(&hook).await?;
        engine.set_hook(name, Hook { job: job.spec.name.into(), ..hook }, job.id, key, requester).await
    }

    pub async fn set_hook_key(&self, info: &HookInfo, key: &str, requester: Requester) -> Outcome<()> {
        let engine = self.to_change(HOOK_KEY, &info.name)?;
        // If the caller may not see the job, `info` has its old name, which may be that of another job by now.
        if info.job_id.is_some_and(|job| !self.sees(job)) {
            return Err(self.lacks(Permit::Start, &format!("the job `{}`", info.hook.job)));
        }
        self.job_for_hook(&info.hook).await?;
        engine.set_hook_key(&info.name, key, requester).await
    }

    pub async fn delete_hook(&self, name: &str, requester: Requester) -> Outcome<()> {
        self.to_delete_hook(name)?.delete_hook(name, requester).await
    }

    /// For everybody: the engine checks the key of the hook.
    pub async fn call_hook(&self, name: &str, call: &Call) -> Result<HookAnswer, Refused> {
        self.engine.get().map_err(|_| CallResult::Unavailable.because("this controller is starting"))?.call_hook(name, call).await
    }

    pub fn count_unread_call(&self, name: &str, refused: Refused) {
        self.engine.read(|engine| engine.count_unread_call(name, refused));
    }

    /// The right is checked first, so that a refusal does not tell whether the job exists.
    async fn job_for_hook(&self, hook: &Hook) -> Outcome<Job> {
        let name = self.job_meant(&hook.job).await;
        self.need(self.caller.rights.over_job(&name), Permit::Start, &format!("the job `{name}`"))?;
        let absent = || {
            FlowError::new(ErrorCode::InvalidValue, format!("there is no job `{name}`"), "Give the hook a job by its whole name").at("job")
        };
        let job = self.job_named(&name).ok_or_else(absent)?;
        self.for_flows().need_flow(job.id, Permit::Start).await.map(|()| job)
    }

    fn to_delete_hook(&self, name: &str) -> Outcome<&dyn EngineApi> {
        if self.owns_job_of(name) { self.engine.get() } else { self.to_change(HOOK, name) }
    }

    fn hook_info(&self, name: &str) -> Option<HookInfo> {
        self.engine.read(|engine| engine.hook(name, &|job| self.for_flows().sees_name(job)))
    }

    fn sees_hook(&self, name: &str) -> bool {
        self.inspects_hook(name) || self.owns_job_of(name)
    }

    fn inspects_hook(&self, name: &str) -> bool {
        self.caller.rights.over_name(name).has(Permit::Inspect)
    }

    fn owns_job_of(&self, hook: &str) -> bool {
        self.caller.rights.over_any().has(Permit::Manage)
            && self.engine.read(|engine| engine.job_of_hook(hook)).is_some_and(|job| self.over_job(job).has(Permit::Manage))
    }
}

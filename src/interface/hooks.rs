//! Hooks, and the calls to them.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;

use chrono_flow_model::JobId;
use chrono_flow_model::hooks::{Call, CallCount, CallResult, Hook, HookAnswer, HookInfo, Refused};

use super::error::EngineError;
use super::requester::Requester;

const NO_HOOKS: &str = "this server has no hooks";

#[async_trait]
pub trait HooksApi: Send + Sync + 'static {
    /// Of all hooks, or of those that start this job or were saved for it.
    fn hook_names(&self, _job: Option<JobId>) -> Vec<String> {
        Vec::new()
    }
    /// The hooks that start a job with one of these names, or would if they lost their own job.
    fn hooks_reaching(&self, _jobs: &[String]) -> BTreeSet<String> {
        BTreeSet::new()
    }
    /// The job that a hook starts now.
    fn job_of_hook(&self, _name: &str) -> Option<JobId> {
        None
    }
    /// Without `url` and `calls`. It tells nothing new of a job whose name the reader does not `see`.
    fn hook(&self, _name: &str, _sees: &dyn Fn(&str) -> bool) -> Option<HookInfo> {
        None
    }
    /// Ends the `problem` that a step has refused a call. Returns whether the hook had it.
    async fn dismiss_step_refusal(&self, _name: &str) -> Result<bool, EngineError> {
        Ok(false)
    }
    /// The calls that all reachable controllers have counted, by hook.
    async fn hook_calls(&self, _names: &[String]) -> BTreeMap<String, Vec<CallCount>> {
        BTreeMap::new()
    }
    /// Without a key, the hook keeps its own.
    async fn set_hook(&self, _name: &str, _hook: Hook, _job: JobId, _key: Option<&str>, _requester: Requester) -> Result<(), EngineError> {
        Err(EngineError::Conflict(NO_HOOKS.into()))
    }
    async fn set_hook_key(&self, _name: &str, _key: &str, _requester: Requester) -> Result<(), EngineError> {
        Err(EngineError::Conflict(NO_HOOKS.into()))
    }
    /// Its accepted deliveries still run.
    async fn delete_hook(&self, _name: &str, _requester: Requester) -> Result<(), EngineError> {
        Err(EngineError::Conflict(NO_HOOKS.into()))
    }
    /// Checks and counts a call. If it accepts the delivery, it returns after the commit.
    async fn call_hook(&self, _name: &str, _call: &Call) -> Result<HookAnswer, Refused> {
        Err(CallResult::Unverified.because(NO_HOOKS))
    }
    /// Counts a call whose body could not be read.
    fn count_unread_call(&self, _name: &str, _refused: Refused) {}
}

//! Hooks, and the calls to them.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;

use chrono_flow_model::JobId;
use chrono_flow_model::hooks::{Call, CallCount, Hook, HookAnswer, HookInfo, Refused};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait HooksApi: Send + Sync + 'static {
    /// Of all hooks, or of those that start this job or were saved for it.
    fn hook_names(&self, job: Option<JobId>) -> Vec<String>;
    /// The hooks that start a job with one of these names, or would if they lost their own job.
    fn hooks_reaching(&self, jobs: &[String]) -> BTreeSet<String>;
    /// The job that a hook starts now.
    fn job_of_hook(&self, name: &str) -> Option<JobId>;
    /// Without `url` and `calls`. It tells nothing new of a job whose name the reader does not `see`.
    fn hook(&self, name: &str, sees: &dyn Fn(&str) -> bool) -> Option<HookInfo>;
    /// Ends the `problem` that a step has refused a call. Returns whether the hook had it.
    async fn dismiss_step_refusal(&self, name: &str) -> Result<bool, EngineError>;
    /// The calls that all reachable controllers have counted, by hook.
    async fn hook_calls(&self, names: &[String]) -> BTreeMap<String, Vec<CallCount>>;
    /// Without a key, the hook keeps its own.
    async fn set_hook(&self, name: &str, hook: Hook, job: JobId, key: Option<&str>, requester: Requester) -> Result<(), EngineError>;
    async fn set_hook_key(&self, name: &str, key: &str, requester: Requester) -> Result<(), EngineError>;
    /// Its accepted deliveries still run.
    async fn delete_hook(&self, name: &str, requester: Requester) -> Result<(), EngineError>;
    /// Checks and counts a call. If it accepts the delivery, it returns after the commit.
    async fn call_hook(&self, name: &str, call: &Call) -> Result<HookAnswer, Refused>;
    /// Counts a call whose body could not be read.
    fn count_unread_call(&self, name: &str, refused: Refused);
}

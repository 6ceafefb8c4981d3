//! Jobs, their next runs, and their folders.

use async_trait::async_trait;

use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_engine::query::plan::Plan;
use chrono_flow_engine::query::search::{Coming, JobList};
use chrono_flow_engine::query::sorted::{SortedJobs, Sorting};
use chrono_flow_engine::query::spellings::Spellings;
use chrono_flow_model::{Folder, FolderInfo, Job, JobFilter, JobId, JobRecord, JobSpec, PausedBy, Policy, Revision, Rule, UnixMs, Warning};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait JobsApi: Send + Sync + 'static {
    /// Changes a job. Returns when the change is applied. After a pause or a deletion, also waits up to a second until no run is pending.
    async fn change(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError>;
    /// Creates jobs, with ids in this order. Returns one result for each.
    async fn create_all(&self, jobs: Vec<(JobSpec, Requester)>) -> Vec<Result<Changed, EngineError>>;
    /// Whether the ledger remembers the result of this request. `change` then returns that result and ignores the content.
    fn is_repeated(&self, requester: &Requester) -> bool;
    fn job(&self, id: JobId) -> Option<Job>;
    fn job_named(&self, name: &str) -> Option<Job>;
    /// The names of jobs and folders that differ at most in their Unicode form from this name, or from one of its folders.
    async fn spellings(&self, typed: String) -> Spellings;
    /// Whether a job with this id exists or has existed.
    fn job_existed(&self, id: JobId) -> bool;
    /// Matching jobs with ids greater than `after`.
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError>;
    /// A page of jobs in any order.
    async fn sorted_jobs(&self, sorting: Sorting) -> Result<SortedJobs, EngineError>;
    /// The names of those of these jobs that exist.
    fn job_names(&self, ids: &[JobId]) -> Vec<Box<str>>;
    /// The notifications of a job, with those that it inherits. None if nobody is told.
    fn notification_rule(&self, id: JobId) -> Option<Rule>;
    /// See `Changed::pending`.
    fn pending(&self, job: JobId) -> u32;
    /// The other things that an edit breaks, or a deletion if there is no new job.
    fn edit_warnings(&self, old: &Job, new: Option<&JobSpec>) -> Vec<Warning>;
    /// Revisions of a job that are not in the database yet, newest first.
    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord>;

    /// The next run of each job, in one folder or in all: the earliest `count`.
    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Result<Vec<Coming>, EngineError>;
    /// The plan for the next 24 hours. Reads every job.
    async fn plan(&self, now: UnixMs) -> Result<Plan, EngineError>;

    /// All folders that have jobs or settings, by path.
    async fn folders(&self) -> Result<Vec<FolderInfo>, EngineError>;
    /// Replaces the settings of a folder.
    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Result<(), EngineError>;
    /// The policies that cover a job with this name, or all, by path.
    fn policies(&self, job: Option<&str>) -> Vec<PolicyInfo>;
    /// Replaces the policy of a folder. One without limits removes it.
    async fn set_policy(&self, path: String, policy: Policy, requester: Requester) -> Result<(), EngineError>;
    /// The pause that applies to a job with this name.
    fn paused_by(&self, name: &str) -> Option<PausedBy>;
}

/// A change of a job. `expected` is the revision that the client has seen, if it named one.
#[derive(Clone, PartialEq, Debug)]
pub enum JobChange {
    Create(JobSpec),
    Replace {
        id: JobId,
        expected: Option<Revision>,
        spec: JobSpec,
    },
    /// Replaces the job with this name, or creates it.
    PutByName {
        expected: Option<Revision>,
        spec: JobSpec,
    },
    Delete {
        id: JobId,
        expected: Option<Revision>,
    },
    /// Deletes a job even if others name it in `after` or `needs`, or if it has timers.
    ForceDelete {
        id: JobId,
        expected: Option<Revision>,
    },
}

/// The result of a change.
#[derive(Clone, PartialEq, Debug)]
pub struct Changed {
    /// The job after the change. None if it was deleted.
    pub job: Option<Job>,
    /// Fires after this instant use the new revision, earlier ones the previous revision (PROTOCOL B3).
    pub effective_from: UnixMs,
    pub is_new: bool,
    /// Runs that a pause or a deletion takes back, but that may still start because their workers have not confirmed yet.
    pub pending: u32,
}

//! A lock: a named limit for runs of different jobs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{JobId, RunId, UnixMs, WorkerId, limits};

/// The settings of a lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"max": 1, "per": "cluster"}))]
pub struct Lock {
    /// The maximum number of runs that hold the lock at once. 0: all runs wait.
    #[schemars(range(min = 0, max = limits::LOCK_MAX_MAX))]
    pub max: u32,
    /// The scope of `max`.
    pub per: Per,
}

impl Default for Lock {
    fn default() -> Lock {
        Lock { max: 1, per: Per::Cluster }
    }
}

/// The scope of a lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Per {
    /// All workers together.
    Cluster,
    /// Each worker by itself.
    Worker,
}

/// A lock as the server returns it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LockInfo {
    /// The name of the lock. It is a path, like the name of a job.
    pub name: String,
    /// The maximum number of runs that hold the lock at once.
    pub max: u32,
    /// The scope of `max`.
    pub per: Per,
    /// The jobs that name the lock, as far as the caller may see them.
    pub jobs: Vec<String>,
    /// The runs that hold the lock.
    pub holders: Vec<LockUser>,
    /// The runs that wait for the lock, the next one first.
    pub queue: Vec<LockUser>,
}

/// A run that holds a lock, or waits for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LockUser {
    /// The run. null, like job and worker: the caller may not see it.
    pub run_id: Option<RunId>,
    /// The job.
    pub job_id: Option<JobId>,
    /// The name of the job.
    pub job_name: Option<String>,
    /// The worker that has the run.
    pub worker_id: Option<WorkerId>,
    /// The priority of the job.
    pub priority: i32,
    /// When the run got the lock, or began to wait.
    pub since: UnixMs,
}

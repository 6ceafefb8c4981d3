//! The runs that will come.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use chrono_flow_model::{JobId, UnixMs};

/// The next run of a job.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, JsonSchema)]
pub struct Coming {
    /// When it is due.
    pub at: UnixMs,
    /// The job.
    pub job_id: JobId,
    /// The name of the job.
    pub job_name: String,
}

/// The forecast for the next 24 hours.
#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct Plan {
    /// The first minute.
    pub from: UnixMs,
    /// How many runs are due.
    pub due: u64,
    /// How many runs are due in each minute.
    pub starts: Vec<u32>,
    /// How many commands run at once in each minute, based on their usual duration.
    pub at_once: Vec<u32>,
    /// How many commands all workers together can run at once.
    pub slots: u32,
    /// The busiest minutes, in descending order.
    pub peaks: Vec<Peak>,
    /// Jobs with too few slots on the workers that may run them.
    pub shortages: Vec<Shortage>,
}

/// A minute in which many commands run.
#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct Peak {
    /// The minute.
    pub at: UnixMs,
    /// How many commands run at once.
    pub at_once: u32,
    /// How many jobs start in this minute.
    pub jobs: u32,
    /// The names of some of these jobs.
    pub names: Vec<String>,
    /// A schedule that would spread the load.
    pub spread: Option<Spread>,
}

/// Jobs that start in the same minute of an hour, but could start in different ones.
#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct Spread {
    /// How many jobs have this minute in their schedule.
    pub jobs: u32,
    /// One of these schedules with `H` instead of the minute. Each job then gets its own minute.
    pub schedule: String,
    /// How many commands would then run at once in the busiest minute of that hour.
    pub at_once: u32,
}

/// Jobs with too few slots on the workers that may run them.
#[derive(Clone, PartialEq, Debug, Serialize, JsonSchema)]
pub struct Shortage {
    /// The labels that the jobs need.
    pub labels: BTreeMap<String, String>,
    /// The name of one of these jobs. Some workers may only run the jobs of their folders.
    pub job: String,
    /// The busiest minute.
    pub at: UnixMs,
    /// How many commands would run at once.
    pub at_once: u32,
    /// How many commands the workers that may run these jobs can run at once. 0: there are no such workers.
    pub slots: u32,
}

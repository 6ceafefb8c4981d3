//! A message to one target. A format of level 3.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::{ClusterTrouble, Event, JobId, Run, UnixMs};

/// Stands for all jobs, in place of a folder.
pub(crate) const ALL: &str = "";

/// A message to one target.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Message {
    /// Stays the same when the message is repeated.
    pub id: Uuid,
    pub target: Box<str>,
    pub at: UnixMs,
    pub about: About,
    /// The message can collect more runs.
    pub is_open: bool,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum About {
    Jobs {
        event: Event,
        /// The folder that the message is about. `""` stands for all jobs, None for a single job.
        folder: Option<Box<str>>,
        /// The first runs, each with the number of consecutive failures up to it.
        runs: Vec<(Arc<Run>, u32)>,
        count: u64,
    },
    Cluster {
        trouble: ClusterTrouble,
        is_over: bool,
    },
}

/// The target, the event and the folder of a message that collects runs.
pub(super) type OpenKey = (Box<str>, Event, Box<str>);

impl Message {
    /// The key of this message while it is open.
    pub(super) fn open_key(&self) -> Option<OpenKey> {
        match &self.about {
            About::Jobs { event, folder: Some(folder), .. } => Some((self.target.clone(), *event, folder.clone())),
            About::Jobs { runs, .. } => Some(key_of_job(&self.target, runs.first()?.0.job_id)),
            About::Cluster { .. } => None,
        }
    }
}

/// A message about one job has the same key for all events. No folder starts with a slash.
pub(super) fn key_of_job(target: &str, job: JobId) -> OpenKey {
    (target.into(), Event::Failure, format!("/{job}").into())
}

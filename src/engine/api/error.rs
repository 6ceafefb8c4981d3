//! The errors of the engine.

use crate::model::jobs::namer::Namers;
use crate::model::{JobId, Revision};
use crate::store::StoreError;

/// Why the engine refuses a request.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EngineError {
    #[error("there is no such job")]
    NoSuchJob,
    #[error("there is no such run")]
    NoSuchRun,
    #[error("there is no such worker")]
    NoSuchWorker,
    /// The caller may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// The caller's revision is not the current one.
    #[error("the job is at revision {current}")]
    Stale { current: Revision },
    #[error("job {by} already has the name `{name}`")]
    NameTaken { name: String, by: JobId },
    #[error("the target `{name}` is named by {by}")]
    TargetNamed { name: String, by: Namers },
    /// There is no leader, or the request was lost during a takeover. The caller may retry.
    #[error("temporarily unavailable: {0}")]
    NoLeader(String),
    /// A named limit is reached. The caller may retry later.
    #[error("too busy: {0}")]
    Busy(String),
    /// The database or a worker is needed for a correct answer, and is not available.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The request conflicts with the current state. A retry does not help.
    #[error("{0}")]
    Conflict(String),
}

impl From<StoreError> for EngineError {
    fn from(error: StoreError) -> EngineError {
        EngineError::Unavailable(error.to_string())
    }
}

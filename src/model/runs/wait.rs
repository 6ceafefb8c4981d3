//! The thing that a queued run waits for.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The thing that a queued run waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WaitKind {
    /// Another run of the job.
    Overlap,
    /// Its backfill is paused, or lets live runs go first.
    Backfill,
    /// A job in `needs`.
    Needs,
    /// A lock that is full.
    Lock,
    /// Its turn at locks that have room.
    Turn,
    /// The one worker that this part is for.
    OwnWorker,
    /// Any worker.
    Worker,
    /// The policy of a folder: a place within its `runs_max`, or one of its `workers`.
    Policy,
    /// The end of a pause. Only the runs of timers and hooks wait for that.
    Pause,
}

/// The wait of a queued run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Wait {
    /// The kind of the wait, as a code for programs.
    pub kind: WaitKind,
    /// The thing that the run waits for, as a text for people.
    pub text: String,
    /// The locks that are full.
    pub locks: Vec<String>,
}

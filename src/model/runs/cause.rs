//! The causes for the results of occurrences, with their words.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::Reason;

/// The cause for the result of an occurrence.
// The order of the variants is a format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Cause {
    /// A command failed, or could not start.
    Failed,
    /// A command reached `timeout_s`.
    TimedOut,
    /// A command was lost with its worker.
    Lost,
    /// A previous run was still running.
    Overlap,
    /// Too many runs were already waiting.
    QueueFull,
    /// A newer run stopped it.
    Replaced,
    /// Another run took its place.
    Superseded,
    /// The job or its folder was paused.
    Paused,
    /// The calendar was closed.
    Calendar,
    /// Somebody cancelled it, or asked to skip it.
    Requested,
    /// The job, or a step before it, was deleted.
    Deleted,
    /// It could not start within `start_deadline_s`.
    Late,
    /// No worker could take it.
    NoWorker,
    /// Its worker was stopped or drained.
    WorkerStopped,
    /// It did not get its locks within `wait_max_s`.
    Lock,
    /// A job in `needs` was not done within `wait_max_s`.
    Needs,
    /// More than `failures_max` parts had failed.
    Halted,
    /// An earlier step was not done.
    Upstream,
    /// It is on a branch for a failure that did not happen.
    NotNeeded,
    /// Somebody did the work by hand, and recorded that.
    MarkedDone,
    /// The server was restored from an earlier backup, or has lost its ledger.
    Restored,
    /// The history lacks some of its steps.
    NoRecord,
    /// A command succeeded, but a handler with `undoes: true` has taken its work back. Or a handler got its turn while it counted as lost.
    RolledBack,
    /// A command found nothing to do (`idle_exit_codes`).
    Idle,
    /// A command found nothing to do where an earlier try had found work for later steps.
    WorkGone,
}

/// Whether somebody wanted work to be left out. Of several causes, the lowest explains a flow best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Intent {
    Unwanted,
    /// `overlap` asks for it, but not for ever.
    GaveWay,
    Asked,
}

impl Cause {
    /// The cause for a run that was skipped or cancelled.
    pub fn of(reason: Reason) -> Cause {
        match reason {
            Reason::Overlap => Cause::Overlap,
            Reason::QueueFull => Cause::QueueFull,
            Reason::Replaced => Cause::Replaced,
            Reason::Superseded => Cause::Superseded,
            Reason::Paused | Reason::Revoked => Cause::Paused,
            Reason::Calendar => Cause::Calendar,
            Reason::Requested => Cause::Requested,
            Reason::Deleted => Cause::Deleted,
            Reason::Missed => Cause::Late,
            Reason::NoWorker => Cause::NoWorker,
            Reason::Drained | Reason::WorkerRestarted | Reason::WorkerLost | Reason::Quarantined => Cause::WorkerStopped,
            Reason::Lock => Cause::Lock,
            Reason::Needs => Cause::Needs,
            Reason::Halted => Cause::Halted,
            Reason::Upstream => Cause::Upstream,
            Reason::Unknown => Cause::Restored,
            Reason::FlowLost => Cause::NoRecord,
            Reason::RolledBack => Cause::RolledBack,
            Reason::Idle => Cause::Idle,
            Reason::WorkGone => Cause::WorkGone,
        }
    }

    pub fn intent(self) -> Intent {
        use Cause::*;
        match self {
            Overlap | QueueFull | Replaced | Superseded => Intent::GaveWay,
            Paused | Calendar | Requested | Deleted | NotNeeded | MarkedDone | Idle => Intent::Asked,
            Failed | TimedOut | Lost | Late | NoWorker | WorkerStopped | Lock | Needs | Halted | Upstream => Intent::Unwanted,
            Restored | NoRecord | RolledBack | WorkGone => Intent::Unwanted,
        }
    }

    /// The name in JSON.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The rest of a sentence that begins with the work, or with its step.
    pub fn words(self) -> &'static str {
        match self {
            Cause::Failed => "failed",
            Cause::TimedOut => "reached `timeout_s`",
            Cause::Lost => "was lost with its worker",
            Cause::Overlap => "was skipped, because a previous run was still running",
            Cause::QueueFull => "was skipped, because too many runs were waiting",
            Cause::Replaced => "was replaced by a newer run",
            Cause::Superseded => "was skipped, because another run took its place",
            Cause::Paused => "was skipped because of a pause",
            Cause::Calendar => "was skipped, because its calendar was closed",
            Cause::Requested => "was cancelled or skipped on request",
            Cause::Deleted => "was skipped, because it or an earlier step was deleted",
            Cause::Late => "could not start in time",
            Cause::NoWorker => "was skipped, because no worker could take it",
            Cause::WorkerStopped => "ended, because its worker stopped",
            Cause::Lock => "did not get its locks within `wait_max_s`",
            Cause::Needs => "waited longer than `wait_max_s` for a job in `needs`",
            Cause::Halted => "was skipped, because more than `failures_max` parts had failed",
            Cause::Upstream => "did not run, because an earlier step was not done",
            Cause::NotNeeded => "was not needed",
            Cause::MarkedDone => "was marked as done by hand",
            Cause::Restored => "may or may not have run, because the server was restored from an earlier backup, or has lost its ledger",
            Cause::NoRecord => "has no record of some of its work",
            Cause::RolledBack => "succeeded, but a handler has rolled its work back, or may have",
            Cause::Idle => "had nothing to do",
            Cause::WorkGone => "found nothing to do, although an earlier try had found work for later steps",
        }
    }
}

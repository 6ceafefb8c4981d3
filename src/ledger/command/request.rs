//! The id of a request, and the reasons to refuse one.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::{JobId, RunId};

/// The id of a client's request, by which repetitions are recognized (PROTOCOL A3).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Request {
    pub id: Uuid,
    /// The client chose the id, and may repeat the request for a day. Otherwise only the controller repeats it, for a few minutes.
    pub is_named: bool,
}

/// The reason why a request about flows, locks or calendars is refused. A number is a position in the list of its field.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Unfit {
    NoSuchParent(u32),
    NoSuchNeed(u32),
    NoSuchLock(u32),
    /// This parent comes after the job.
    Cycle(JobId),
    TwoRoots(JobId, JobId),
    TooManySteps,
    TooManyEdges,
    TooManyShards,
    /// This dependant of the job still has its new name for a deleted job.
    NameOfDeleted(JobId),
    HasChildren,
    LockNamed,
    /// The flow has succeeded, or is too old to be resumed.
    NotKept,
    StillOpen,
    NoSuchStep,
    /// The `overlap` of the root forbids resuming now.
    Overlaps,
    /// Level 6, like the next ones.
    NoSuchCalendar,
    CalendarNamed,
    TooManyCalendars,
    /// The fire to skip has its fate.
    TooLate,
    TooManySkips,
    BackfillOverlaps(RunId),
    TooManyBackfills,
    BackfillEnded,
    /// Level 7, like the next ones. Another run or flow for the same due time is open.
    OccurrenceOpen,
    /// This later flow for the same due time has done other steps.
    Outdated(RunId),
    /// Another repair has ended since the request was checked.
    RepairedMeanwhile,
    /// The edges of the first selected step don't hold.
    ParentNotDone,
    /// The parts of this step that have succeeded had other values than later steps would get.
    ValuesChanged(JobId),
    /// A step would follow a final one. With the other job of that edge.
    AfterFinalStep(JobId),
    /// A final step would follow a job that is no root. With the other job of that edge.
    FinalStepOfStep(JobId),
    /// This final step has run, and the resume names no step to begin with.
    FinalStepRan(JobId),
    /// The `jobs_max` of the folder whose path is this many first bytes of the job's name.
    FolderFull {
        folder_bytes: u32,
        max: u32,
    },
    /// The same for `priority_max`.
    PriorityTooHigh {
        folder_bytes: u32,
        max: i32,
    },
    /// The job has this many timers and deliveries.
    HasTimers(u64),
}

//! The commands for timers and deliveries (PROTOCOL M).

use serde::{Deserialize, Serialize};

use chrono_flow_model::{JobId, RunId, SessionId, Timer, TimerEdit, UnixMs};

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum TimerCommand {
    Change(TimerChange),
    /// Opens the runs of each job's first timers that are due by `up_to`: at most one for each place in its list.
    Release {
        at: UnixMs,
        up_to: UnixMs,
        jobs: Vec<(JobId, Vec<Option<SessionId>>)>,
    },
    /// Drops the oldest of the ended timers, ids and requests that have expired by this time.
    Forget {
        before: UnixMs,
    },
    /// Its sender has checked the timers of these jobs up to this number against the next `Write`. If there are newer ones, that is
    /// refused, and the jobs take no timers for a moment, so that the next try succeeds (PROTOCOL M7).
    Checked {
        jobs: Vec<JobId>,
        up_to: u64,
    },
    /// Timers from the database, before the ledger begins. The `spent` ones are only remembered as ended.
    Import {
        timers: Vec<Timer>,
        spent: Vec<Timer>,
    },
    /// Ends imported timers, by their first runs. They may have run, and the history has a row for each. After the last, timers start.
    Settle {
        runs: Vec<(JobId, RunId)>,
        is_last: bool,
    },
    /// The database has the changes of timers up to this entry.
    Recorded {
        up_to: u64,
    },
}

/// The edits of one request.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct TimerChange {
    /// The last entry that its sender had applied, and a random number.
    pub request: (u64, u64),
    /// The time of the leader, which sets it.
    pub at: UnixMs,
    pub job: JobId,
    /// The `timer_rules` by which its sender has checked the parameters.
    pub rules: u64,
    pub owner: String,
    pub may_change_others: bool,
    pub edits: Vec<TimerEdit>,
}

/// The result of one edit. Only the first three have changed something.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum TimerResult {
    Created,
    Replaced,
    Deleted,
    /// The same timer or delivery was accepted before. It waits, runs, or has ended.
    Repeated,
    /// There is no timer to delete.
    Missing,
    /// The run may have started.
    TooLate,
    /// The time is too far in the past.
    TooOld,
    NotOwner,
    /// A folder has reached its `timers_max`.
    FolderFull,
    /// All timers together have reached their size limit.
    ClusterFull,
    /// Too many changes of timers wait for the database.
    RecordFull,
}

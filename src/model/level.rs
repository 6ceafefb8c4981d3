//! The levels of the replicated formats, and what each of them changes.
//!
//! A level is the version of log entries and snapshots that a program can read. A cluster uses a new level only when all members support it
//! (`ledger::Command::Raise`). So members can be upgraded one by one, and each can go back until the level rises.
//!
//! Two versions apply the same entries, and must come to the same ledger. So each change of a rule has a constant here, with the first
//! level at which it holds, and the old rule stays for the levels below. Code compares a level only with such a constant.

use std::sync::LazyLock;

use crate::testing;

/// The newest level. Each level also has the job fields under its number in `model/jobs/original_defaults.json`.
const LEVEL_MAX: u32 = 8;

// ---- level 2

/// `Command::Put`, and the settings.
pub const SETTINGS: u32 = 2;

// ---- level 3

/// Messages about jobs and the cluster. With them came the parameters of manual runs, the audit and invitations.
pub const MESSAGES: u32 = 3;
/// A run can start later than its instant.
pub const JITTER: u32 = 3;
/// The level of a worker that does not name one: release 2.
pub const OF_OLDEST_WORKER: u32 = 3;

// ---- level 4

/// An admin can lift the wait after a wrong clock.
pub const FORGIVEN_CLOCKS: u32 = 4;
/// The database has the settings, so that a new ledger imports them. A restored cluster is on hold until somebody resumes it.
pub const RECORDED_SETTINGS: u32 = 4;
/// The row of a run that has ended has its parameters.
pub const PARAMETERS_OF_ENDED_RUNS: u32 = 4;
/// A target can be limited to folders.
pub const FOLDERS_OF_TARGETS: u32 = 4;
/// PagerDuty and Healthchecks get messages of their own shape, and sealing a message leaves later ones open.
pub const MONITORS: u32 = 4;
/// A run that makes its job skip fires for long is reported as `missed`.
pub const HUNG_RUNS: u32 = 4;
/// A target gets no message about its own failure.
pub const SILENT_FAILING_TARGETS: u32 = 4;
/// A name such as `a//b` lies in no folder.
pub const ODD_NAMES: u32 = 4;
/// Every controller sends its orders over the connections of the workers, so no worker needs a port.
pub const WORKERS_DIAL_OUT: u32 = 4;

// ---- level 5

/// Flows, fan-outs and locks, for controllers and workers.
pub const FLOWS: u32 = 5;

// ---- level 6

/// Calendars, several expressions in a schedule, skips, backfills and the last success.
pub const CALENDARS: u32 = 6;
/// A step that has fanned out holds up the other runs of its job, like one that a worker has.
pub const FAN_OUTS_HOLD_UP: u32 = 6;
/// Only the leader limits the size of all jobs, snapshots may exceed 1 GiB, and followers need fewer heartbeats.
pub const LARGE_CLUSTERS: u32 = 6;

// ---- level 7

/// The ledger judges occurrences and keeps the health of jobs. Messages follow that health, and no longer single runs.
pub const OCCURRENCES: u32 = 7;
/// Repeats and marks. Each repair is checked against the other repairs of its occurrence, and `overlap` skips none of its steps.
pub const REPAIRS: u32 = 7;
/// A retry or a part that never started leaves the result of the try before it.
pub const UNSTARTED_TRIES: u32 = 7;
/// The late success of a lost run counts for its flow and its job, unless a roll-back has begun.
pub const LATE_SUCCESSES: u32 = 7;
/// If a worker reports the same result twice, the times of the first report stand.
pub const FIRST_TIMES_STAND: u32 = 7;
/// A new ledger knows which runs a lost one has begun, and that their flows are gone.
pub const LOST_FLOWS: u32 = 7;
/// A fan-out succeeds only if all its parts do, except those of drained workers. Its error names the cause.
pub const WHOLE_FAN_OUTS: u32 = 7;
/// All parts of a fan-out get the same values, also after a resume.
pub const VALUES_OF_PARTS: u32 = 7;
/// A lost run is retried if its job was paused meanwhile, and is resumed again.
pub const RETRIES_AFTER_PAUSES: u32 = 7;
/// Only the beginning of a folder's pause takes runs back, and so does the move of a job into a paused folder.
pub const PAUSES_OF_FOLDERS: u32 = 7;
/// A flow can stay on the worker of its root, and a retry avoids the workers on which it has failed.
pub const CHOICE_OF_WORKERS: u32 = 7;
/// An edit takes back the worker that the leader has chosen in the same entry, if that no longer fits.
pub const EDITS_CHECK_WORKERS: u32 = 7;
/// Work keeps its day after an edit of the zone, and the ledger knows since when a step is in its flow.
pub const PAST_OF_JOBS: u32 = 7;
/// A forgiven clock also shortens the waits at the gate.
pub const FORGIVEN_WAITS: u32 = 7;
/// A message collects no more runs if a later one says the opposite about the same job.
pub const ORDERED_MESSAGES: u32 = 7;
/// `notify.finish_by`.
pub const DEADLINES: u32 = 7;
/// Invitations say how long their workers stay, and the ledger groups its messages about the cluster.
pub const STAYS: u32 = 7;
/// Policies, reserves, stored secrets, rules for parameters, owners and runners.
pub const TEAMS: u32 = 7;
/// Signed and expanded requests. The response decides about a retry and its idempotency key.
pub const REQUESTS: u32 = 7;
/// Timers and deliveries, for controllers and workers. They take turns with the waiting steps of their job.
pub const TIMERS: u32 = 7;
/// Jobs with `container`.
pub const CONTAINERS: u32 = 7;

// ---- level 8

/// A slow run that fails after many later ones counts among the failures in a row.
pub const LATE_FAILURES: u32 = 8;
/// Every leader marks the database before a new ledger reads it.
pub const MARKED_IMPORTS: u32 = 8;
/// A job that moves to another folder gets a second record in the audit, with its new name.
pub const AUDITED_MOVES: u32 = 8;
/// A handler with `undoes: true` rolls work back. A pause or a deletion starts no `flow_failure`, and a pause is told instead.
pub const ROLL_BACKS: u32 = 8;
/// `repair`: it follows today's edges, waits for its turn, and is dropped if other work makes it doubtful meanwhile.
pub const QUEUED_REPAIRS: u32 = 8;
/// The ledger keeps the due times that are not done. Beside them, a manual run with other parameters changes no health.
pub const UNDONE_DUE_TIMES: u32 = 8;
/// The targets of a job hear of a rare fire that gives way to a manual run, a timer or a delivery.
pub const DISPLACED_FIRES: u32 = 8;

/// The highest level that this process reads and proposes. A build for tests can pretend to be an earlier version, so that they can upgrade
/// a cluster and go back.
pub fn level_max() -> u32 {
    static LEVEL: LazyLock<u32> = LazyLock::new(|| testing::variable("CHRONO_FLOW_LEVEL_MAX").unwrap_or(LEVEL_MAX).min(LEVEL_MAX));
    *LEVEL
}

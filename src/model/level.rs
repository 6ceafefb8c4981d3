//! The levels of the replicated formats. A level is the version of log entries and snapshots that a program can read. A cluster uses a new
//! level only when all members support it. So members can be upgraded one by one, and each can go back until the level rises
//! (`ledger::Command::Raise`).

use std::sync::LazyLock;

use crate::testing;

/// Level 2 added `Command::Put` and settings. Level 3 added the job fields under 3 in `model/jobs/original_defaults.json`. Level 4 added
/// `Command::ForgiveClock`, the parameters of ended runs, the folders of targets, secrets in HTTP requests, the messages for monitors
/// and about hung runs, `Command::ImportSettings`, `Command::Resume`, and the labels that admins give to workers. Level 5 added flows.
/// Level 6 added calendars, several expressions in a schedule, skips, backfills and the last success. Level 7 added the health of jobs,
/// repairs, reminders, `needs` without `within_s`, `ignore_warnings`, the stay of workers, and grouped messages about the cluster.
/// Level 8 added the count of late failures, the mark in the database before an import, and the audit record of a move.
const LEVEL_MAX: u32 = 8;

/// The level of flows, fan-outs and locks, for controllers and workers.
pub const FLOWS: u32 = 5;
pub const CALENDARS: u32 = 6;
/// The level from which the ledger judges occurrences, and a worker gives each command its date.
pub const OCCURRENCES: u32 = 7;
/// The level from which invitations say how long their workers stay, and the ledger groups its messages about the cluster.
pub const STAYS: u32 = 7;
/// The level of policies, reserves, stored secrets, rules for parameters, owners and runners.
pub const TEAMS: u32 = 7;
/// The level of signed and expanded requests, and from which the response decides about a retry and its idempotency key.
pub const REQUESTS: u32 = 7;
/// The level of timers and deliveries, for controllers and workers.
pub const TIMERS: u32 = 7;
/// The level of jobs with `container`.
pub const CONTAINERS: u32 = 7;
/// From this level on, a slow run that fails after many later ones counts among the failures in a row.
pub const LATE_FAILURES: u32 = 8;
/// From this level on, every leader marks the database before a new ledger reads it.
pub const MARKED_IMPORTS: u32 = 8;
/// From this level on, a job that moves to another folder gets a second record in the audit, with its new name.
pub const AUDITED_MOVES: u32 = 8;
/// From this level on, only the leader limits the size of all jobs, snapshots may exceed 1 GiB, and followers need fewer heartbeats.
pub const LARGE_CLUSTERS: u32 = 6;

/// From this level on, every controller sends its orders over the connections of the workers, so no worker needs a port.
pub const WORKERS_DIAL_OUT: u32 = 4;
/// The level of a worker that does not name one: release 2.
pub const OF_OLDEST_WORKER: u32 = 3;

/// The highest level that this process reads and proposes. A build for tests can pretend to be an earlier version, so that they can upgrade
/// a cluster and go back.
pub fn level_max() -> u32 {
    static LEVEL: LazyLock<u32> = LazyLock::new(|| testing::variable("CHRONO_FLOW_LEVEL_MAX").unwrap_or(LEVEL_MAX).min(LEVEL_MAX));
    *LEVEL
}

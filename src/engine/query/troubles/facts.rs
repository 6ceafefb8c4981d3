//! The facts from which the troubles follow.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::trouble::Finding;
use chrono_flow_model::{NodeId, RunId, UnixMs, WorkerId, WorkerInfo};

use crate::query::time_zones::NewerZones;

/// From this fill level, a queue for the database is a trouble.
const QUEUE_PERCENT: u64 = 80;

/// A queue in the ledger for the database.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Queue {
    pub is: u64,
    pub max: u64,
}

impl Queue {
    pub(super) fn is_full(self) -> bool {
        self.is >= self.max
    }

    pub(super) fn is_filling(self) -> bool {
        self.is * 100 >= self.max * QUEUE_PERCENT && !self.is_full()
    }
}

/// Facts from other parts of the process.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostFacts {
    /// Everybody who can reach the API may do everything.
    pub is_open: bool,
    /// Has no effect. Programs that were written against a release may set it.
    #[doc(hidden)]
    pub plain_peers: Vec<String>,
    /// Nodes that still use the old cluster secret while it is being replaced.
    pub old_secret: Vec<String>,
    /// The owner of each certificate, and when it ends.
    pub certificates: Vec<(String, UnixMs)>,
    /// The free and the total bytes of the disk with the data directory.
    pub disk: Option<(u64, u64)>,
    /// The files with secrets that all users of the machine can read.
    pub readable_secrets: Vec<String>,
    /// The reason why connections to the database have fallen back to plain text.
    pub plain_database: Option<String>,
}

/// The facts that a controller knows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Facts {
    pub now: UnixMs,
    /// The reason why this controller has no ledger yet.
    pub starting: Option<String>,
    pub leader: Option<NodeId>,
    /// The voters, and whether each was heard recently.
    pub voters: Vec<(NodeId, bool)>,
    /// The members that don't vote, with their addresses.
    pub learners: Vec<(NodeId, String)>,
    /// This controller. None for a server without `--role`.
    pub own: Option<NodeId>,
    /// What the other controllers and the workers have found wrong with their machines.
    pub of_controllers: Vec<(NodeId, Finding)>,
    pub of_workers: Vec<(WorkerId, Finding)>,
    /// The database keeps no output, because its disk is nearly full.
    pub drops_output: bool,
    /// The time zone data of each controller that has told it.
    pub zone_data: Vec<(NodeId, ZoneDataVersion)>,
    /// The effect of newer time zone data of this system.
    pub newer_zones: Option<NewerZones>,
    /// The only worker is part of this process.
    pub is_standalone: bool,
    pub workers: Vec<WorkerInfo>,
    /// Workers that stopped in order. Their absence is not a trouble.
    pub stopped: BTreeSet<WorkerId>,
    /// Since when the other absent workers are away.
    pub away_since: BTreeMap<WorkerId, UnixMs>,
    /// Permanent workers of an earlier ledger that have not connected to this one.
    pub never_returned: Vec<WorkerId>,
    /// Drained workers that were restarted since their drain began.
    pub still_drained: BTreeSet<WorkerId>,
    /// Open runs with processes that can't be killed, each with its worker and the worker's message.
    pub stuck: BTreeSet<(WorkerId, RunId, String)>,
    /// The same for containers that may still be running (PROTOCOL E9).
    pub unproven: BTreeSet<(WorkerId, RunId, String)>,
    /// The names of their jobs, each with the worker.
    pub unproven_jobs: BTreeSet<(WorkerId, String)>,
    /// The reason why the clock is not good.
    pub clock: Option<String>,
    /// The number of this ledger, and of the later one that has claimed the database.
    pub shut_out: Option<(u64, u64)>,
    /// The import of jobs from the database is not finished.
    pub is_importing: bool,
    pub runs: Queue,
    /// In bytes.
    pub changes: Queue,
    /// The reason why the database is unavailable.
    pub store: Option<String>,
    /// When jobs fire again that wait because of a wrong clock.
    pub waits_until: Option<UnixMs>,
    /// Jobs in the database that could not be read.
    pub left_out: Option<String>,
    /// Runs that were due in the last 24 hours and have no record.
    pub unexplained: u64,
    /// The names of their jobs.
    pub unexplained_jobs: Vec<String>,
    /// The targets that rules name in vain, each with the reason.
    pub unreached: Vec<(String, String)>,
    /// By such a target: the jobs and folders that name it.
    pub unreached_by: BTreeMap<String, Vec<String>>,
    pub premises: HostFacts,
    /// The time of the backup, while the cluster is on hold after a restore.
    pub on_hold_since: Option<UnixMs>,
    /// There are settings, and no secret to seal them with.
    pub lacks_secret: bool,
    /// The rows of settings in the database that don't count.
    pub settings_left_out: Option<String>,
    /// The settings that the database had lost when this ledger began.
    pub settings_missing: Option<String>,
    /// The size of all jobs, in bytes.
    pub jobs: Queue,
}

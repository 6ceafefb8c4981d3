//! The settings and the state of the engine. The other files of the driver act on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use crate::notify::{self, Mailer};
use crate::volatile::VolatileState;
use chrono_flow_consensus::Handle;
use chrono_flow_engine::core::Settings;
use chrono_flow_engine::query::search::FolderCounts;
use chrono_flow_engine::query::sorted::SortIndex;
use chrono_flow_engine::query::spellings::SpellingIndex;
use chrono_flow_engine::query::time_zones::NewerZones;
use chrono_flow_engine::query::troubles::{HostFacts, Since};
use chrono_flow_engine::query::upcoming::Upcoming;
use chrono_flow_ledger::Reply;
use chrono_flow_model::ClusterId;
use chrono_flow_model::level::level_max;
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::team_threads;
use chrono_flow_platform::os::threads::is_for_requests;
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::HistoryWriter;

use super::job_health::JobHealth;
use super::machine::SharedLedger;
use super::members::Members;
use super::outputs::Outputs;
use super::peers::{Peers, Pulses};
use super::queue::Proposer;
use super::quorum::Quorum;

/// How many unknown tokens and invitations may be looked up at the leader at a time.
pub const CREDENTIAL_LOOKUPS_MAX: usize = 16;
/// Maximum number of sessions that are being opened. Each needs an entry of its own, so in a longer queue, all requests would time out.
pub const OPENINGS_MAX: usize = 32;

/// The settings of the engine.
#[derive(Clone, Debug, PartialEq)]
pub struct EngineConfig {
    pub settings: Settings,
    pub history_days: u32,
    pub history_runs: u64,
    pub history: HistoryLimits,
    /// Each top folder has a reserve beyond the limit on jobs with metrics.
    pub has_metrics_reserves: bool,
    pub notify: notify::Settings,
}

/// The limits of the history beside its days and its runs. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct HistoryLimits {
    /// Each job keeps this many occurrences beyond the other limits.
    pub occurrences_kept: u32,
    /// `history_days` also applies to those.
    pub are_days_strict: bool,
    pub bytes_max: Option<u64>,
}

/// A handle of this node's engine. Clones share the engine.
#[derive(Clone)]
pub struct EngineHandle {
    pub(crate) inner: Arc<EngineState>,
}

/// State that the parts of the driver share.
pub struct EngineState {
    pub cluster: ClusterId,
    pub store: Arc<dyn HistoryWriter>,
    pub consensus: Handle<Vec<Reply>>,
    pub shared: Arc<SharedLedger>,
    pub volatile: Arc<VolatileState>,
    pub proposer: Proposer,
    pub quorum: Quorum,
    pub outputs: Outputs,
    /// Has [`OPENINGS_MAX`] permits.
    pub openings: Semaphore,
    pub members: Members,
    pub peers: Arc<dyn Peers>,
    pub pulses: Pulses,
    pub clock: Clock,
    /// See [`crate::Surroundings`].
    pub has_threads: bool,
    pub reads: Reads,
    pub mailer: Mailer,
    pub settings: Settings,
    pub has_metrics_reserves: bool,
    pub trouble_facts: TroubleFacts,
    pub job_health: Arc<JobHealth>,
}

/// The limits and the caches of expensive reads.
pub struct Reads {
    /// Each allows one search of the whole ledger at a time. The tasks of the engine never wait for requests, and each
    /// team has a turn of its own.
    searches_of_requests: Arc<Semaphore>,
    searches_of_engine: Arc<Semaphore>,
    /// Allows one plan at a time. A plan can take seconds, so searches don't wait for it.
    pub plans: Arc<Semaphore>,
    /// Has [`CREDENTIAL_LOOKUPS_MAX`] permits.
    pub credential_lookups: Semaphore,
    pub folder_counts: Mutex<FolderCounts>,
    pub sorted: Mutex<SortIndex>,
    pub spellings: Mutex<SpellingIndex>,
    pub upcoming: Mutex<Upcoming>,
}

impl Reads {
    pub fn searches(&self) -> Arc<Semaphore> {
        let shared = if is_for_requests() { &self.searches_of_requests } else { &self.searches_of_engine };
        team_threads::turn_for_searches().unwrap_or_else(|| shared.clone())
    }
}

impl Default for Reads {
    fn default() -> Reads {
        Reads {
            searches_of_requests: Semaphore::new(1).into(),
            searches_of_engine: Semaphore::new(1).into(),
            plans: Semaphore::new(1).into(),
            credential_lookups: Semaphore::new(CREDENTIAL_LOOKUPS_MAX),
            folder_counts: Mutex::default(),
            sorted: Mutex::default(),
            spellings: Mutex::default(),
            upcoming: Mutex::default(),
        }
    }
}

/// The facts for the list of troubles that are neither in the ledger nor about workers.
#[derive(Default)]
pub struct TroubleFacts {
    pub host: Mutex<HostFacts>,
    pub newer_zones: Mutex<Option<NewerZones>>,
    pub since: Mutex<Since>,
    /// The number of runs without a record, and the names of their jobs.
    pub unexplained: Mutex<(u64, Vec<String>)>,
    pub unreached: Mutex<Unreached>,
    pub seals: Mutex<SealsSeen>,
    /// The ids of tokens that end soon, and whose use the ledger does not have yet.
    pub used_tokens: Mutex<BTreeSet<String>>,
    /// Whether `host` was set.
    pub knows_host: AtomicBool,
}

/// The stored secrets, as this controller has last checked them.
#[derive(Clone, Default)]
pub struct SealsSeen {
    /// The cluster secret of that time, if no value waited for its seal.
    pub sealed_with: Option<Arc<ClusterSecret>>,
    pub unreadable: usize,
}

/// The targets that rules name in vain.
#[derive(Clone, Default)]
pub struct Unreached {
    pub reasons: Vec<(String, String)>,
    pub by: BTreeMap<String, Vec<String>>,
}

impl EngineState {
    /// PROTOCOL B1.
    pub fn is_licensed(&self) -> bool {
        self.shared.with_status(|status| status.first_own_applied) && !self.volatile.database.is_shut_out()
    }

    /// The highest level that all members support. None while one is silent, because that can have any version.
    pub fn common_level(&self) -> Option<u32> {
        if self.shared.current().level() >= level_max() {
            return Some(level_max());
        }
        let (status, now_boot_ms) = (self.shared.status(), self.clock.boot_ms());
        let mut others = status.members.iter().filter(|member| member.id != status.node_id);
        others.try_fold(level_max(), |common, member| Some(common.min(self.pulses.of(member.id, now_boot_ms)?.level)))
    }

    /// Whether another controller leads.
    pub fn is_led(&self) -> bool {
        let status = self.shared.status();
        status.leader.is_some_and(|leader| leader != status.node_id)
    }

    /// Whether this leader may write to the database.
    pub fn may_write(&self) -> bool {
        self.is_licensed() && self.volatile.database.has_claimed(self.shared.with_status(|status| status.term))
    }
}

//! The settings and the state of the engine. The other files of the driver act on them.

use std::sync::atomic::AtomicU64;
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
    pub notify: notify::Settings,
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
    pub reads: Reads,
    pub mailer: Mailer,
    pub settings: Settings,
    pub trouble_facts: TroubleFacts,
    pub job_health: Arc<JobHealth>,
}

/// The limits and the caches of expensive reads.
pub struct Reads {
    /// Allows one search of the whole ledger at a time.
    pub searches: Semaphore,
    /// Allows one plan at a time. A plan can take seconds, so searches don't wait for it.
    pub plans: Semaphore,
    /// Has [`CREDENTIAL_LOOKUPS_MAX`] permits.
    pub credential_lookups: Semaphore,
    pub folder_counts: Mutex<FolderCounts>,
    pub sorted: Mutex<SortIndex>,
    pub spellings: Mutex<SpellingIndex>,
    pub upcoming: Mutex<Upcoming>,
}

impl Default for Reads {
    fn default() -> Reads {
        Reads {
            searches: Semaphore::new(1),
            plans: Semaphore::new(1),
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
    pub unexplained: AtomicU64,
    /// The targets that rules name in vain, each with the reason.
    pub unreached: Mutex<Vec<(String, String)>>,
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

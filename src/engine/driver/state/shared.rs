//! The settings and the state of the engine. The other files of the driver act on them.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use crate::consensus::Handle;
use crate::engine::core::Settings;
use crate::engine::driver::volatile::VolatileState;
use crate::engine::query::search::FolderCounts;
use crate::engine::query::troubles::{HostFacts, Since};
use crate::engine::query::upcoming::Upcoming;
use crate::ledger::Reply;
use crate::model::ClusterId;
use crate::notify::{self, Mailer};
use crate::os::clock::Clock;
use crate::store::Store;

use super::job_health::JobHealth;
use super::machine::SharedLedger;
use super::members::Members;
use super::outputs::Outputs;
use super::peers::{Peers, Pulses};
use super::queue::Proposer;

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
    pub(crate) inner: Arc<Inner>,
}

/// State that the parts of the driver share.
pub struct Inner {
    pub cluster: ClusterId,
    pub store: Arc<dyn Store>,
    pub consensus: Handle<Vec<Reply>>,
    pub shared: Arc<SharedLedger>,
    pub volatile: Arc<VolatileState>,
    pub proposer: Proposer,
    pub outputs: Outputs,
    pub members: Members,
    pub peers: Arc<dyn Peers>,
    pub pulses: Pulses,
    pub clock: Clock,
    /// Allows one search of the whole ledger at a time.
    pub searches: Semaphore,
    /// Allows one plan at a time. A plan can take seconds, so searches don't wait for it.
    pub plans: Semaphore,
    /// Limits how many unknown tokens are looked up at the leader at a time.
    pub strangers: Semaphore,
    pub folder_counts: Mutex<FolderCounts>,
    pub upcoming: Mutex<Upcoming>,
    pub mailer: Mailer,
    pub settings: Settings,
    pub outlook: Outlook,
    pub meter: Arc<JobHealth>,
}

/// The facts for the verdict that are neither in the ledger nor about workers.
#[derive(Default)]
pub struct Outlook {
    pub premises: Mutex<HostFacts>,
    pub since: Mutex<Since>,
    pub unexplained: AtomicU64,
    /// The targets that rules name in vain, each with the reason.
    pub unreached: Mutex<Vec<(String, String)>>,
}

impl Inner {
    /// PROTOCOL B1.
    pub fn is_licensed(&self) -> bool {
        self.shared.status().first_own_applied && !self.volatile.database.is_shut_out()
    }

    /// Whether another controller leads.
    pub fn is_led(&self) -> bool {
        let status = self.shared.status();
        status.leader.is_some_and(|leader| leader != status.node_id)
    }

    /// Whether this leader may write to the database.
    pub fn may_write(&self) -> bool {
        self.is_licensed() && self.volatile.database.has_claimed(self.shared.status().term)
    }
}

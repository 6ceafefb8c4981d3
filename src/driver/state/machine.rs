//! The state machine that consensus drives, and the copy of the ledger that the rest of the node reads.

use std::sync::{Arc, Mutex, MutexGuard};

use futures::future::BoxFuture;
use tokio::sync::{Notify, watch};

use chrono_flow_consensus::{StateMachine, Status};
use chrono_flow_ledger::{Begin, Effect, Ledger, Reply, SnapshotError, decode_entry};
use chrono_flow_model::NodeId;
use chrono_flow_model::settings::OLD_ADDRESSES;
use chrono_flow_platform::os::lock::Locked;

/// Maximum number of effects to keep for the driver, plus one for each job. If there are more, it must rebuild its index.
const EFFECTS_KEPT_MAX: usize = 500_000;

/// Gets the number of a new ledger and its usual beginning, and returns the beginning to use.
type Succession = Box<dyn Fn(u64, Begin) -> BoxFuture<'static, anyhow::Result<Begin>> + Send + Sync>;

/// The ledger after the node's last turn. A copy costs only a few reference counts.
pub struct SharedLedger {
    published: Mutex<Published>,
    /// Wakes the driver.
    changed: Notify,
    /// Wakes the background tasks.
    pub(crate) news: watch::Sender<()>,
    pub(crate) succession: Option<Succession>,
}

#[derive(Default)]
struct Published {
    ledger: Arc<Ledger>,
    status: Status,
    effects: Vec<Effect>,
    must_rebuild: bool,
}

/// The changes since the driver's last look.
pub struct Update {
    pub ledger: Ledger,
    pub status: Status,
    pub effects: Vec<Effect>,
    /// The driver must rebuild its index: the ledger came from a snapshot, or there were too many effects.
    pub must_rebuild: bool,
}

impl SharedLedger {
    fn lock(&self) -> MutexGuard<'_, Published> {
        // No code that can panic runs under this lock.
        self.published.locked()
    }

    pub fn ledger(&self) -> Ledger {
        Ledger::clone(&self.current())
    }

    /// Like `ledger`, for one reference count.
    #[doc(hidden)]
    pub fn current(&self) -> Arc<Ledger> {
        self.lock().ledger.clone()
    }

    /// Reads the status without copying it.
    pub(crate) fn with_status<T>(&self, read: impl FnOnce(&Status) -> T) -> T {
        read(&self.lock().status)
    }

    pub fn status(&self) -> Status {
        self.lock().status.clone()
    }

    /// Wakes the driver for another reason.
    pub fn wake(&self) {
        self.changed.notify_one();
    }

    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Returns the changes since the last call.
    pub fn take(&self) -> Update {
        let mut published = self.lock();
        Update {
            ledger: Ledger::clone(&published.ledger),
            status: published.status.clone(),
            effects: std::mem::take(&mut published.effects),
            must_rebuild: std::mem::take(&mut published.must_rebuild),
        }
    }
}

/// The state machine. It runs on the thread of the consensus node.
pub struct Machine {
    ledger: Ledger,
    effects: Vec<Effect>,
    must_rebuild: bool,
    shared: Arc<SharedLedger>,
}

impl Machine {
    pub fn new() -> (Machine, Arc<SharedLedger>) {
        Machine::with(None)
    }

    /// Like `new`, for a database that may come from a release with another ledger. If the ledger has not begun, `succession` gets its
    /// number and its usual beginning, and can choose another one.
    pub fn succeeding<F>(succession: impl Fn(u64, Begin) -> F + Send + Sync + 'static) -> (Machine, Arc<SharedLedger>)
    where
        F: Future<Output = anyhow::Result<Begin>> + Send + 'static,
    {
        Machine::with(Some(Box::new(move |number, usual| Box::pin(succession(number, usual)))))
    }

    fn with(succession: Option<Succession>) -> (Machine, Arc<SharedLedger>) {
        let shared =
            Arc::new(SharedLedger { published: Mutex::default(), changed: Notify::new(), news: watch::Sender::new(()), succession });
        (Machine { ledger: Ledger::default(), effects: Vec::new(), must_rebuild: true, shared: shared.clone() }, shared)
    }
}

fn newer(error: impl std::fmt::Display) -> String {
    format!("it was written by a newer version of chrono-flow ({error}). Use the newer version")
}

impl StateMachine for Machine {
    type Outcome = Vec<Reply>;

    /// # Panics
    ///
    /// If the entry can't be read. A node calls `try_apply`.
    fn apply(&mut self, index: u64, term: u64, entry: &[u8]) -> Vec<Reply> {
        self.try_apply(index, term, entry).unwrap_or_else(|reason| panic!("can't apply entry {index} of the log: {reason}"))
    }

    /// The checksum of the entry is right. So if it can't be read, a newer version wrote it. To skip it would make this replica differ from
    /// the others, so the node must stop.
    fn try_apply(&mut self, index: u64, _term: u64, entry: &[u8]) -> Result<Vec<Reply>, String> {
        let commands = decode_entry(entry).map_err(newer)?;
        Ok(self.ledger.apply(index, commands, &mut self.effects))
    }

    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send> {
        Box::new(self.ledger.encoder())
    }

    fn restore(&mut self, _index: u64, bytes: &[u8]) -> Result<(), String> {
        self.ledger = Ledger::decode(bytes).map_err(|error| match error {
            SnapshotError::Version(_) => newer(error),
            SnapshotError::Malformed(_) => error.to_string(),
        })?;
        self.effects.clear();
        self.must_rebuild = true;
        Ok(())
    }

    fn is_old_address(&self, id: NodeId, address: &str) -> bool {
        let has_any = self.ledger.settings_of(OLD_ADDRESSES.name).next().is_some();
        has_any && self.ledger.value(OLD_ADDRESSES, &id.to_string()).is_some_and(|old| old.iter().any(|old| old == address))
    }

    fn publish(&mut self, status: &Status) {
        // The old ledger is freed outside the lock.
        let mut ledger = Arc::new(self.ledger.clone());
        {
            let mut published = self.shared.lock();
            std::mem::swap(&mut published.ledger, &mut ledger);
            published.status = status.clone();
            published.effects.append(&mut self.effects);
            published.must_rebuild |=
                std::mem::take(&mut self.must_rebuild) || published.effects.len() > EFFECTS_KEPT_MAX + self.ledger.job_count();
            if published.must_rebuild {
                published.effects.clear();
            }
        }
        self.shared.changed.notify_one();
        self.shared.news.send_replace(());
    }
}

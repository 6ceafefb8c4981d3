//! The connections to the other controllers, and their last pulses.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;

use chrono_flow_model::NodeId;
use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::secrets::SecretKeys;
use chrono_flow_model::version::GitCommit;
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::Refusal;
use chrono_flow_store::seal::Keys;

/// A peer is unreachable if its last pulse is older.
const PULSE_FRESH_MS: i64 = 3_000;

/// Connections to the other controllers.
#[async_trait]
pub trait Peers: Send + Sync + 'static {
    async fn propose(&self, to: NodeId, commands: Vec<u8>) -> io::Result<Result<Proposed, Refusal>>;
    async fn change_members(&self, to: NodeId, wish: MembersWish) -> io::Result<Result<(), Refusal>>;
    async fn pulse(&self, of: NodeId) -> io::Result<Pulse>;
    /// The key of the certificate authority that workers check controllers by. None if workers can't be invited.
    fn authority(&self) -> Option<[u8; 32]> {
        None
    }
    /// The cluster secret in its current state. None if this controller has none.
    fn secret(&self) -> Option<Arc<ClusterSecret>> {
        None
    }
    /// The address at which workers reach a server without `--role`. None if it takes no workers, and for members of a cluster.
    fn own_address(&self) -> Option<String> {
        None
    }
}

/// The keys for the settings in the database.
pub fn keys(secret: Option<&ClusterSecret>) -> Keys {
    secret.map(|secret| Keys::new(secret.bytes(), secret.old())).unwrap_or_default()
}

/// The keys for the stored secrets.
pub fn secret_keys(secret: Option<&ClusterSecret>) -> SecretKeys {
    secret.map(|secret| SecretKeys::new(secret.bytes(), secret.old())).unwrap_or_default()
}

/// The peers of a cluster of one.
pub struct NobodyElse;

fn nobody<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::NotFound, "there is no other controller"))
}

#[async_trait]
impl Peers for NobodyElse {
    async fn propose(&self, _: NodeId, _: Vec<u8>) -> io::Result<Result<Proposed, Refusal>> {
        nobody()
    }
    async fn change_members(&self, _: NodeId, _: MembersWish) -> io::Result<Result<(), Refusal>> {
        nobody()
    }
    async fn pulse(&self, _: NodeId) -> io::Result<Pulse> {
        nobody()
    }
}

/// The last pulse of each other controller.
#[derive(Default)]
pub struct Pulses {
    heard: Mutex<HashMap<NodeId, Heard>>,
}

#[derive(Clone, Copy)]
pub struct Heard {
    pub at_boot_ms: i64,
    pub applied: u64,
    pub level: u32,
    pub zone_data: Option<ZoneDataVersion>,
    pub version: Option<NodeVersion>,
    pub git_commit: Option<GitCommit>,
}

impl Pulses {
    pub fn lock(&self) -> MutexGuard<'_, HashMap<NodeId, Heard>> {
        // No code that can panic runs under this lock.
        self.heard.locked()
    }

    /// None if there is no recent pulse.
    pub fn of(&self, id: NodeId, now_boot_ms: i64) -> Option<Heard> {
        self.lock().get(&id).copied().filter(|heard| now_boot_ms - heard.at_boot_ms <= PULSE_FRESH_MS)
    }
}

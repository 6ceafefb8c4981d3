//! Facts for the list of troubles that are not in the ledger: access to the API, certificates, secrets, and the disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use crate::config::{RpcConfig, SecretConfig, WorkerConfig};
use crate::node::{program_pages, system_zones};
use chrono_flow_driver::EngineHandle;
use chrono_flow_engine::query::troubles;
use chrono_flow_model::UnixMs;
use chrono_flow_model::text::shell::operand;
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::disk::{self, Room};
use chrono_flow_platform::os::memory::give_back_memory;
use chrono_flow_platform::os::privacy;
use chrono_flow_platform::tls::certificate::{Shown, authority_ends_at};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_store::postgres::PostgresStore;

/// A server must use its reserve soon after its disk has filled, and the change of a cluster secret waits for what it finds.
const SERVER_LOOKS_EVERY: Duration = Duration::from_secs(2);
/// Each look wakes a thread, which is much of the work of an idle worker.
const WORKER_LOOKS_EVERY: Duration = Duration::from_secs(10);
/// How often a look also returns free memory. An allocator does that only while it is used, so a server at rest would keep its peak.
const GIVE_BACK_EVERY: Duration = Duration::from_secs(30);

pub struct SelfCheck {
    pub data_dir: PathBuf,
    pub is_open: bool,
    /// The certificate of the API.
    pub api: Option<Arc<Shown>>,
    /// The credentials for other nodes. None if there are no other nodes.
    pub credentials: Option<Arc<Credentials>>,
    pub files: NodeFiles,
    pub database: Option<Arc<PostgresStore>>,
}

/// What the flags of a node name.
#[derive(Default)]
pub struct NodeFiles {
    pub is_worker: bool,
    pub secrets: Vec<PathBuf>,
    /// The end of the authority of `--rpc-cert-file`. A node reads its authorities only at its start.
    pub authority_ends_at: Option<UnixMs>,
    /// A server without `--role` keeps some room on its disk for the time when that is full.
    pub has_reserve: bool,
}

impl NodeFiles {
    /// Warns of the secrets that others can read.
    pub(super) fn new(rpc: &RpcConfig, secret: &SecretConfig, other_secrets: &[&Option<PathBuf>]) -> NodeFiles {
        let mut secrets = Vec::from_iter(other_secrets.iter().copied().flatten().cloned());
        secrets.extend(rpc.files.as_ref().map(|files| files.key.clone()));
        secrets.extend(if let SecretConfig::File(path) = secret { Some(path.clone()) } else { None });
        let authority_ends_at = rpc.files.as_ref().and_then(|files| authority_ends_at(&files.certificate, &files.authorities));
        NodeFiles { secrets, authority_ends_at, ..NodeFiles::default() }
    }
}

impl SelfCheck {
    pub(super) fn of_worker(config: &WorkerConfig, credentials: Arc<Credentials>) -> SelfCheck {
        let files = NodeFiles { is_worker: true, ..NodeFiles::new(&config.rpc, &config.cluster_secret, &[]) };
        // An invited worker renews its certificate by itself.
        let credentials = config.rpc.files.is_some().then_some(credentials);
        SelfCheck { data_dir: config.data_dir.clone(), is_open: false, api: None, credentials, files, database: None }
    }

    /// Updates the engine regularly.
    pub async fn watch(self: Arc<SelfCheck>, engine: EngineHandle) {
        let _zones = AbortOnDropHandle::new(tokio::spawn(system_zones::watch(engine.clone())));
        self.repeat(move |facts| engine.set_premises(facts)).await;
    }

    pub(super) async fn repeat(self: Arc<SelfCheck>, tell: impl Fn(troubles::HostFacts)) {
        let mut readable = Vec::new();
        let period = if self.files.is_worker { WORKER_LOOKS_EVERY } else { SERVER_LOOKS_EVERY };
        let give_back_at = GIVE_BACK_EVERY.as_secs() / period.as_secs();
        for round in 1..=u64::MAX {
            // Runs separately, so that a disk that hangs delays nothing else.
            let looking = self.clone();
            let look = move || {
                if round.is_multiple_of(give_back_at) {
                    give_back_memory();
                }
                // Only once, because the next runs wait for the pages that they need.
                if round == give_back_at {
                    program_pages::release();
                }
                looking.look()
            };
            if let Ok(found) = tokio::task::spawn_blocking(look).await {
                for path in found.readable_secrets.iter().filter(|path| !readable.contains(*path)) {
                    log::warn!("all users of this machine can read the secret in {path}. Run: chmod o-r {}", operand(path));
                }
                readable.clone_from(&found.readable_secrets);
                tell(found);
            }
            Clock::default().rest(period).await;
        }
    }

    fn look(&self) -> troubles::HostFacts {
        let api = self.api.as_ref().and_then(|shown| shown.ends_at()).map(|at| ("the API".to_owned(), at));
        let whose = if self.files.is_worker { "this worker" } else { "this controller" };
        let node = self.credentials.as_ref().and_then(|own| own.end_at()).map(|at| (whose.to_owned(), at));
        let authority = self.files.authority_ends_at.map(|at| ("the authority of the nodes".to_owned(), at));
        if self.files.has_reserve {
            disk::tend_reserve(&self.data_dir);
        }
        let readable = self.files.secrets.iter().filter(|path| privacy::is_readable_by_all(path));
        troubles::HostFacts {
            is_open: self.is_open,
            old_secret: self.credentials.as_ref().map(|own| own.callers.with_old_secret()).unwrap_or_default(),
            certificates: api.into_iter().chain(node).chain(authority).collect(),
            disk: Room::of(&self.data_dir).map(|room| (if room.takes_files { room.free } else { 0 }, room.total)),
            readable_secrets: readable.map(|path| path.display().to_string()).collect(),
            plain_database: self.database.as_ref().and_then(|store| store.fallback()),
            ..Default::default()
        }
    }
}

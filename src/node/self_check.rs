//! Facts for the list of troubles that are not in the ledger: access to the API, certificates, and the disk with the data directory.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use crate::node::system_zones;
use chrono_flow_driver::EngineHandle;
use chrono_flow_engine::query::troubles;
use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::memory::give_back_memory;
use chrono_flow_platform::tls::certificate::Shown;
use chrono_flow_rpc::auth::credentials::Credentials;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Each such look also returns free memory. An allocator does that only while it is used, so a server at rest would keep its peak.
const GIVE_BACK_AT: u32 = 15;

pub struct SelfCheck {
    pub data_dir: PathBuf,
    pub is_open: bool,
    /// The certificate of the API.
    pub api: Option<Arc<Shown>>,
    /// The credentials for other nodes. None if there are no other nodes.
    pub credentials: Option<Arc<Credentials>>,
}

impl SelfCheck {
    /// Updates the engine regularly.
    pub async fn watch(self: Arc<SelfCheck>, engine: EngineHandle) {
        let _zones = AbortOnDropHandle::new(tokio::spawn(system_zones::watch(engine.clone())));
        for round in (1..=GIVE_BACK_AT).cycle() {
            // Runs separately, so that a disk that hangs delays nothing else.
            let looking = self.clone();
            let look = move || {
                if round == GIVE_BACK_AT {
                    give_back_memory();
                }
                looking.look()
            };
            if let Ok(found) = tokio::task::spawn_blocking(look).await {
                engine.set_premises(found);
            }
            Clock::default().rest(LOOK_EVERY).await;
        }
    }

    fn look(&self) -> troubles::HostFacts {
        let api = self.api.as_ref().and_then(|shown| shown.ends_at()).map(|at| ("the API".to_owned(), at));
        let node = self.credentials.as_ref().and_then(|own| own.end_at()).map(|at| ("this controller".to_owned(), at));
        let disk = rustix::fs::statvfs(&self.data_dir).ok();
        troubles::HostFacts {
            is_open: self.is_open,
            old_secret: self.credentials.as_ref().map(|own| own.callers.with_old_secret()).unwrap_or_default(),
            certificates: api.into_iter().chain(node).collect(),
            disk: disk.map(|disk| (disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize)),
            ..Default::default()
        }
    }
}

//! Shows the state of the cluster, and changes its members. `backup` prepares a backup, and `hold` guards the cluster after a restore.

mod backup;
mod hold;

use async_trait::async_trait;

use crate::state::shared::EngineHandle;
use chrono_flow_engine::query::troubles::MAJORITY_LOST;
use chrono_flow_interface::{BackupStart, ClusterApi, ClusterInfo, EngineError, Measures, Requester};
use chrono_flow_model::settings::OLD_ADDRESSES;
use chrono_flow_model::{NodeId, UnixMs};
use chrono_flow_rpc::services::peer::MembersWish;

/// The ledger remembers this many earlier addresses of a controller.
const OLD_ADDRESSES_MAX: usize = 10;

fn with_way_out(error: EngineError) -> EngineError {
    if let EngineError::NoLeader(why) = error { EngineError::NoLeader(format!("{why}. {MAJORITY_LOST}")) } else { error }
}

#[async_trait]
impl ClusterApi for EngineHandle {
    async fn catch_up(&self) -> bool {
        self.inner.catch_up().await
    }

    fn cluster(&self) -> ClusterInfo {
        self.inner.cluster_info()
    }

    async fn measure(&self, jobs_max: usize) -> Measures {
        self.inner.measure(jobs_max).await
    }

    fn hold(&self) -> Option<UnixMs> {
        self.inner.shared.current().on_hold_since()
    }

    async fn resume(&self, requester: Requester) -> Result<UnixMs, EngineError> {
        self.end_hold(requester).await
    }

    async fn begin_backup(&self, requester: Requester) -> Result<BackupStart, EngineError> {
        backup::begin(self, &requester).await
    }

    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Result<(), EngineError> {
        self.inner.wish(MembersWish::Add { id, address: address.clone() }).await?;
        self.inner.note_done(&requester, "add_controller", format!("{id} {address}")).await;
        Ok(())
    }

    async fn remove_member(&self, id: NodeId, requester: Requester) -> Result<(), EngineError> {
        let address = self.inner.shared.status().members.into_iter().find(|member| member.id == id).map(|member| member.address);
        self.inner.wish(MembersWish::Remove { id }).await.map_err(with_way_out)?;
        if let Some(address) = address {
            let mut old = self.inner.shared.current().value(OLD_ADDRESSES, &id.to_string()).unwrap_or_default();
            old.retain(|known| *known != address);
            old.insert(0, address);
            old.truncate(OLD_ADDRESSES_MAX);
            // A controller that has removed itself can't write any more.
            if let Err(error) =
                self.inner.keep(vec![self.inner.put(OLD_ADDRESSES, &id.to_string(), Some(&old), &Requester::default())?]).await
            {
                log::warn!("if controller {id} returns at another address, correct --cluster on the others first: {error}");
            }
        }
        self.inner.note_done(&requester, "remove_controller", id.to_string()).await;
        Ok(())
    }

    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Result<(), EngineError> {
        self.inner.wish(MembersWish::Transfer { to }).await?;
        self.inner.note_done(&requester, "transfer_leadership", to.map_or(String::new(), |to| to.to_string())).await;
        Ok(())
    }
}

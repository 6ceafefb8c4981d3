//! A database belongs to one cluster. A node finds out which one when it starts.

use async_trait::async_trait;

use chrono_flow_model::ClusterId;

use super::error::Result;

#[async_trait]
pub trait ClusterBinding: Send + Sync + 'static {
    /// Binds the database to a cluster at the first call. Later calls for another cluster are `Refused`.
    async fn bind_cluster(&self, cluster: ClusterId) -> Result<()>;
    async fn cluster(&self) -> Result<Option<ClusterId>>;
    /// Binds the database to the cluster `candidate`, unless it is bound already. Returns the cluster that it is bound to. So if several
    /// controllers found a cluster at the same time, they get the same id.
    async fn found_cluster(&self, candidate: ClusterId) -> Result<ClusterId>;
}

//! Functions that these tests share.

use std::sync::Arc;
use std::time::Duration;

use chrono_flow_model::{ClusterId, NodeId};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::{Hello, Name, Service};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use uuid::Uuid;

pub const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(0xC1));
pub const OTHER_CLUSTER: ClusterId = ClusterId(Uuid::from_u128(0xC2));
/// The timeout of every wait. Only a bug takes this long.
pub const PATIENCE: Duration = Duration::from_secs(60);

pub fn secret(text: &str) -> Arc<ClusterSecret> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    Arc::new(ClusterSecret::read(file.path()).unwrap())
}

/// The credentials of a controller.
pub fn credentials(secret: Option<Arc<ClusterSecret>>, id: NodeId) -> Arc<Credentials> {
    Credentials::new(secret, Name::Controller(id)).unwrap()
}

pub fn hello(cluster: Option<ClusterId>) -> Hello {
    Hello { cluster, from: Name::Controller(7), service: Service::Peer }
}

/// Checks a condition every 10 ms. Fails if it does not become true.
pub async fn until(what: &str, mut is_true: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !is_true().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("not in time: {what}"));
}

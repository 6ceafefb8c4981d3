//! Signs certificates for invited workers. The ledger decides which workers may have one.

use std::sync::Arc;

use futures::StreamExt;
use tarpc::context::Context;
use tarpc::server::{BaseChannel, Channel};

use chrono_flow_driver::EngineHandle;
use chrono_flow_model::WorkerId;
use chrono_flow_rpc::auth::credentials::{Credentials, key_text};
use chrono_flow_rpc::codec::serving;
use chrono_flow_rpc::link::Connection;
use chrono_flow_rpc::services::admission::{ADMISSION_BYTES_MAX, Admission, Admitted, Certify};
use chrono_flow_rpc::services::wire::Refusal;

#[derive(Clone)]
pub struct AdmissionService {
    pub engine: EngineHandle,
    pub credentials: Arc<Credentials>,
    /// The name that the caller claims.
    pub worker: WorkerId,
    /// The key in the caller's certificate.
    pub key: Option<Box<str>>,
}

impl AdmissionService {
    pub async fn serve_connection(self, stream: Connection) {
        let channel = BaseChannel::with_defaults(serving(stream, ADMISSION_BYTES_MAX)).max_concurrent_requests(1);
        channel.execute(self.serve()).for_each(|call| call).await;
    }
}

impl Admission for AdmissionService {
    async fn certify(self, _: Context, request: Certify) -> Result<Admitted, Refusal> {
        let key = key_text(&request.key);
        match request.invitation {
            Some(invitation) => self.engine.join(&self.worker, &key, &invitation).await?,
            None if self.key.as_deref() == Some(&*key) => self.engine.check_worker(&self.worker, Some(&key))?,
            None => {
                return Err(Refusal::Conflict(
                    "a worker gets a certificate only for an invitation, or to renew a certificate with the same key".into(),
                ));
            }
        }
        let admitted = self.credentials.admit(&self.worker, &request.key).map_err(|error| Refusal::Failed(format!("{error:#}")))?;
        Ok(if request.wants_labels { Admitted { labels: self.engine.invited_labels(&self.worker), ..admitted } } else { admitted })
    }
}

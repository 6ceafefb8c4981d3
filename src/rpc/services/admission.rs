//! The service by which invited workers get their certificates from a controller.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use chrono_flow_model::time::DAY_S;
use chrono_flow_platform::tls::authority::NodeKey;

use super::wire::{Refusal, if_present};

/// Maximum size of a frame. Small, because the caller may be unknown, but it has room for the labels of an invitation.
pub const ADMISSION_BYTES_MAX: usize = 128 * 1024;
/// How long the certificate of an invited worker is valid.
const LIFE: Duration = Duration::from_secs(30 * DAY_S as u64);

/// The service of a controller for workers that show an invitation or need their next certificate.
#[tarpc::service]
pub trait Admission {
    async fn certify(request: Certify) -> Result<Admitted, Refusal>;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Certify {
    /// The public key of the worker. It does not change while the worker is a member.
    pub key: NodeKey,
    /// The text of an invitation. None if the connection uses a certificate for this key.
    pub invitation: Option<String>,
    /// The worker wants the labels of its invitation. Release 2 ends its request before this field.
    #[serde(deserialize_with = "if_present")]
    pub wants_labels: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Admitted {
    /// The worker's certificate with its chain.
    pub chain: Vec<ByteBuf>,
    /// How long the certificate is valid.
    pub life_ms: u64,
    /// The keys of the authorities that sign for controllers. There are several while the cluster secret is being replaced.
    pub authorities: Vec<NodeKey>,
    /// The labels of the invitation, if the worker has asked for them. Release 2 ends its answer before this field.
    #[serde(deserialize_with = "if_present")]
    pub labels: BTreeMap<String, String>,
}

/// Tests can set a shorter time, to check the renewal.
pub(crate) fn life() -> Duration {
    chrono_flow_model::testing::variable("CHRONO_FLOW_CERTIFICATE_LIFE_MS").map_or(LIFE, Duration::from_millis)
}

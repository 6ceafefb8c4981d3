//! The commands of the leader about secrets. Users set and delete them by `Put`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::RunId;
use chrono_flow_model::secrets::SecretSource;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum SecretCommand {
    /// Replaces the seals of the value with this salt. If a user has changed or deleted the secret since, that counts (PROTOCOL L4).
    Reseal { path: String, salt: Uuid, text: String },
    /// The secrets of runs that an earlier command in the same entry has closed.
    Used(Vec<(RunId, Vec<SecretSource>)>),
}

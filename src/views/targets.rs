//! Targets of notifications.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::{DeliveryState, Target};

/// A notification target with its state.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TargetView<T = Target> {
    /// The name of the target.
    pub name: String,
    #[serde(flatten)]
    pub target: T,
    #[serde(flatten)]
    pub delivery: DeliveryState,
    /// The new key that signs the messages of a webhook. Only the response that creates the key contains it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signing_key: Option<String>,
}

//! Targets of notifications.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use chrono_flow_model::{DeliveryState, Target};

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

/// Secrets to compare with the stored ones.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = serde_json::json!({"target": "ops", "secrets": {"url": "https://hooks.example.com/1"}}))]
pub struct CompareSecrets {
    /// The name of a target. null: the notification rules.
    #[serde(default)]
    pub target: Option<String>,
    /// Fields such as `url`, `key` and `heartbeat_url`, with their values.
    #[schemars(extend("x-secret" = true))]
    pub secrets: BTreeMap<String, String>,
}

/// The result of comparing secrets.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct SameSecrets {
    /// The fields that have these values.
    pub same: Vec<String>,
}

//! The configuration that an identity provider publishes.

use serde::{Deserialize, Deserializer};

/// `/.well-known/openid-configuration`
#[derive(Deserialize)]
pub struct Document {
    pub(super) issuer: String,
    pub authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    pub(super) jwks_uri: String,
    #[serde(default, deserialize_with = "list_or_null")]
    pub scopes_supported: Vec<String>,
    #[serde(default, deserialize_with = "list_or_null")]
    pub(super) token_endpoint_auth_methods_supported: Vec<String>,
}

fn list_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

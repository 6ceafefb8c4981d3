//! The configuration that an identity provider publishes.

use serde::Deserialize;

/// `/.well-known/openid-configuration`
#[derive(Deserialize)]
pub struct Document {
    pub(super) issuer: String,
    pub authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    pub(super) jwks_uri: String,
    #[serde(default)]
    pub scopes_supported: Vec<String>,
    #[serde(default)]
    pub(super) token_endpoint_auth_methods_supported: Vec<String>,
}

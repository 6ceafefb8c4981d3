//! Tokens, and the rights of the caller.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use chrono_flow_model::{Grant, Sponsor, Token, UnixMs, limits};

/// A new API token.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"name": "deploy", "grants": [{"role": "editor", "folder": "billing"}]}))]
pub struct NewToken {
    /// The name of the token, such as its user. The audit log shows it for each change.
    #[schemars(length(min = 1, max = limits::TOKEN_NAME_CHARS_MAX), extend("format" = "name"))]
    pub name: Box<str>,
    /// The roles of the token.
    #[schemars(length(min = 1, max = limits::GRANTS_MAX))]
    pub grants: Vec<Grant>,
    /// When it expires. null: in 90 days. A token with the role `admin`, or from an owner, expires no later than the token that
    /// creates it.
    #[serde(default)]
    pub expires_at: Option<UnixMs>,
}

/// An API token, without its secret.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TokenView<G = Grant> {
    /// The id of the token: the 8 characters after `cflow_`.
    pub id: String,
    /// The name of the token.
    pub name: Box<str>,
    /// The roles of the token.
    pub grants: Vec<G>,
    /// When the token was created.
    pub created_at: UnixMs,
    /// When it expires.
    pub expires_at: UnixMs,
    /// Who created the token.
    pub made_by: Box<str>,
    /// Everybody through whom the token was created, the first one first: the name of an identity, and the ids of tokens and sessions.
    #[serde(default)] // Release 2 does not send it.
    #[schemars(!default)]
    pub makers: Vec<Box<str>>,
    /// For a token that an owner has created: the ids of tokens, the identity and the access rules with which it ends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends_with: Vec<String>,
    /// For a browser session: the token that was used to sign in. The session ends with this token.
    pub session_of: Option<Box<str>>,
    /// For a browser session: the permanent id of the person at the identity provider (`sub`).
    pub subject: Option<Box<str>>,
    /// The token itself. It is shown only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl TokenView {
    pub fn new(id: String, token: Token) -> TokenView {
        let ends_with = token.sponsors.iter().map(Sponsor::label).collect();
        let Token { name, grants, created_at, expires_at, made_by, session_of, subject, makers, .. } = token;
        let makers = makers.unwrap_or_default();
        TokenView { id, name, grants, created_at, expires_at, made_by, makers, ends_with, session_of, subject, token: None }
    }
}

/// The caller.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct WhoAmI<G = Grant> {
    /// The name of the token or the person. `local`: the user that runs the server, on the same machine.
    pub name: Box<str>,
    /// The roles of the caller.
    pub grants: Vec<G>,
    /// The id of the token. null: the caller has no token.
    pub token_id: Option<Box<str>>,
    /// When the token expires.
    pub expires_at: Option<UnixMs>,
}

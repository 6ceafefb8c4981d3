//! Tokens, access rules, secrets and the audit.

use async_trait::async_trait;

use chrono_flow_api::views::secrets::SecretInfo;
use chrono_flow_model::{AccessRule, AuditRecord, JobSpec, Token, WorkerId};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait RightsApi: Send + Sync + 'static {
    /// A token or session, even if it has expired. Fails without a leader, because the token may have been revoked.
    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError>;
    /// Somebody has shown this token with its secret.
    fn note_token_use(&self, id: &str, token: &Token);
    /// All tokens and sessions, by id.
    fn tokens(&self) -> Vec<(String, Token)>;
    /// Stores a token. None revokes it.
    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Result<(), EngineError>;

    /// The rights of people and programs that an identity provider has identified. Fails without a leader, like `token`.
    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError>;
    /// Stores a rule. None deletes it.
    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Result<(), EngineError>;

    /// All stored secrets, by path, each with all its jobs.
    async fn secrets(&self) -> Vec<SecretInfo>;
    /// Seals and stores a value. None deletes the secret.
    async fn set_secret(&self, path: &str, value: Option<&str>, requester: Requester) -> Result<(), EngineError>;
    /// Some of the workers on which the commands of other teams could read this secret.
    async fn workers_exposing(&self, path: String) -> Vec<WorkerId>;
    /// Some of the workers that have a secret file with this path.
    fn workers_with_file(&self, path: &str) -> Vec<WorkerId>;
    /// If a job surely finds no secret with this name: the paths of the stored ones that it would find.
    fn secrets_instead_of(&self, job: &JobSpec, name: &str) -> Option<Vec<String>>;

    /// The newest audit records, which may not be in the database yet.
    fn audit(&self) -> AuditEnd;
}

/// The newest records of the audit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AuditEnd {
    /// Ledger number, record number and hash of the newest record.
    pub newest: (u64, u64, String),
    /// Records that are not in the database yet.
    pub waiting: Vec<AuditRecord>,
}

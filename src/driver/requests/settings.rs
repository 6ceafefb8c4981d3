//! Writes settings: the values that the ledger keeps by kind and key, such as tokens, folders and targets.

use serde::Serialize;

use crate::state::shared::EngineState;
use chrono_flow_engine::api::{EngineError, Requester};
use chrono_flow_ledger::{Command, Reply};

impl EngineState {
    /// Sets or deletes a setting at a user's request. The audit has only its key, because the value may have secrets.
    pub async fn change_setting(
        &self,
        kind: &str,
        key: &str,
        value: Option<&impl Serialize>,
        action: &str,
        requester: Requester,
    ) -> Result<(), EngineError> {
        let put = self.put(kind, key, value, &requester)?;
        self.keep([put].into_iter().chain(self.audited(&requester, action, key.to_owned())).collect()).await
    }

    pub fn put(&self, kind: &str, key: &str, value: Option<&impl Serialize>, requester: &Requester) -> Result<Command, EngineError> {
        let value = value.map(serde_json::to_string).transpose();
        let value = value.map_err(|error| EngineError::Conflict(format!("can't save it: {error}")))?;
        Ok(Command::Put { request: self.request(requester), kind: kind.into(), key: key.into(), value: value.map(Into::into) })
    }

    pub async fn keep(&self, commands: Vec<Command>) -> Result<(), EngineError> {
        match self.propose_all(commands).await? {
            Reply::Full => {
                Err(EngineError::Busy("all jobs together have reached their size limit. Delete some, or make them smaller".into()))
            }
            _ => Ok(()),
        }
    }
}

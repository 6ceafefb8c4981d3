//! Writes settings: the values that the ledger keeps by kind and key, such as tokens, folders and targets.

use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, Requester};
use chrono_flow_ledger::{Command, Reply};
use chrono_flow_model::settings::{Setting, SettingValue, Users};

impl EngineState {
    /// Sets or deletes a setting at a user's request. The audit has only its key, because the value may have secrets.
    pub async fn change_setting<V: SettingValue>(
        &self,
        kind: Setting<V, Users>,
        key: &str,
        value: Option<&V>,
        requester: Requester,
    ) -> Result<(), EngineError> {
        let audit = self.audited(&requester, kind.writer.action(value.is_some()), key.to_owned());
        let put = self.put(kind, key, value, &requester)?;
        self.keep([put].into_iter().chain(audit).collect()).await
    }

    pub fn put<V: SettingValue + ?Sized, W>(
        &self,
        kind: Setting<V, W>,
        key: &str,
        value: Option<&V>,
        requester: &Requester,
    ) -> Result<Command, EngineError> {
        Command::put(self.request(requester), kind, key, value).map_err(|error| EngineError::Conflict(format!("can't save it: {error}")))
    }

    pub fn unset<V: ?Sized, W>(&self, kind: Setting<V, W>, key: &str) -> Command {
        Command::unset(self.request(&Requester::default()), kind, key)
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

//! Seals a value on the controller that has received it, so that neither the log nor the way to the leader has it.

use uuid::Uuid;

use crate::state::peers::secret_keys;
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, FlowError};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::limits::{NAME_CHARS_MAX, SECRET_NAME_CHARS_MAX};
use chrono_flow_model::secrets::{StoredSecret, is_secret_path};
use chrono_flow_model::settings::SECRET;

/// The limits of each top folder, so that no team uses up the room of another.
const SECRETS_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

impl EngineState {
    pub fn seal_secret(&self, path: &str, value: &str, author: &str) -> Result<StoredSecret, EngineError> {
        if !is_secret_path(path) {
            let cause = format!(
                "the path of a secret is a folder of up to {NAME_CHARS_MAX} characters, and a name of up to {SECRET_NAME_CHARS_MAX} \
                 letters, digits, `.`, `_` and `-` that does not start with a dot"
            );
            return Err(FlowError::new(ErrorCode::InvalidValue, cause, "Use a path such as `billing/db`").at("path").into());
        }
        check_room(&self.shared.current(), path, value)?;
        let sealed = secret_keys(self.peers.secret().as_deref()).seal(path, value, Uuid::new_v4(), self.clock.wall(), author.to_owned());
        let no_secret = "stored secrets need a cluster secret. Give every controller one with `--cluster-secret-file`";
        sealed.ok_or_else(|| EngineError::Conflict(no_secret.into()))
    }

    /// The value at exactly this path. None if there is no such secret.
    pub fn open_secret(&self, path: &str) -> Option<Result<String, String>> {
        let stored = self.shared.current().value(SECRET, path)?;
        Some(secret_keys(self.peers.secret().as_deref()).open(path, &stored))
    }
}

fn check_room(ledger: &Ledger, path: &str, value: &str) -> Result<(), EngineError> {
    let top = folders_of(path).last();
    let others = ledger.settings_of(SECRET.name).filter(|(other, _)| *other != path && folders_of(other).last() == top);
    let sizes = Vec::from_iter(others.filter_map(|(other, _)| ledger.value(SECRET, other)).map(|stored| stored.bytes()));
    if sizes.len() < SECRETS_MAX && sizes.iter().sum::<usize>() + value.len() <= BYTES_MAX {
        return Ok(());
    }
    let place = top.map_or("outside of folders".to_owned(), |top| format!("in `{top}`"));
    Err(EngineError::Conflict(format!("there can be {SECRETS_MAX} secrets {place}, with {} KiB in all. Delete some", BYTES_MAX >> 10)))
}

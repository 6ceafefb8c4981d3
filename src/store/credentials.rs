//! The credentials among the settings of a backup. They may have been revoked since, so a restore shows them, or leaves them out.

use serde::de::{DeserializeOwned, IgnoredAny};
use uuid::Uuid;

use chrono_flow_model::settings::{Backup, HOOK_KEY, INVITATION, INVITED_WORKER, TOKEN, backup_of};
use chrono_flow_model::{Invitation, InvitedWorker, Token, WorkerId};

use super::seal::{Keys, Opened};
use super::settings::SettingRow;

pub struct Credentials {
    /// With their ids. Includes the sessions of browsers.
    pub tokens: Vec<(String, Token)>,
    pub invitations: Vec<Invitation>,
    /// The invited workers that are not revoked.
    pub workers: Vec<WorkerId>,
    /// The names of the hooks with a key.
    pub hooks: Vec<String>,
}

pub fn list(opened: &Opened) -> Credentials {
    let workers = of_kind::<InvitedWorker>(opened, INVITED_WORKER.name).filter(|(_, worker)| worker.key.is_some());
    Credentials {
        tokens: of_kind(opened, TOKEN.name).collect(),
        invitations: of_kind(opened, INVITATION.name).map(|(_, invitation)| invitation).collect(),
        workers: workers.map(|(name, _)| WorkerId(name)).collect(),
        hooks: of_kind::<IgnoredAny>(opened, HOOK_KEY.name).map(|(path, _)| path.trim_start_matches('/').to_owned()).collect(),
    }
}

/// Seals the rows again without the credentials. Revoked workers stay revoked. `salt` must be random.
pub fn without(keys: &Keys, mut rows: Vec<SettingRow>, salt: Uuid) -> Vec<SettingRow> {
    let opened = keys.open(&rows);
    let mut settings = opened.settings.clone();
    settings.retain(|(kind, _), text| {
        let is_revoked = **kind == *INVITED_WORKER.name && matches!(serde_json::from_str(text), Ok(InvitedWorker { key: None, .. }));
        is_revoked || backup_of(kind) != Backup::Credential
    });
    if let Some(change) = opened.place.and_then(|place| keys.change(&opened, &settings, place, None, salt)) {
        change.apply(&mut rows);
    }
    rows
}

fn of_kind<T: DeserializeOwned>(opened: &Opened, wanted: &str) -> impl Iterator<Item = (String, T)> {
    let found = opened.settings.iter().filter(move |((kind, _), _)| **kind == *wanted);
    found.filter_map(|((_, name), text)| Some((name.to_string(), serde_json::from_str(text).ok()?)))
}

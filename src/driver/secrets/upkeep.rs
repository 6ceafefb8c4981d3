//! Keeps the seals of secrets and hook keys in step with the cluster secret. Every controller checks them, and the leader mends them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::state::peers::secret_keys;
use crate::state::shared::{EngineState, SealsSeen};
use chrono_flow_ledger::{Command, Ledger, SecretCommand, SettingsMap};
use chrono_flow_model::secrets::{SealFit, SecretKeys};
use chrono_flow_model::settings::named::Settings;
use chrono_flow_model::settings::sealed_at;
use chrono_flow_model::trouble::trouble;
use chrono_flow_model::{Trouble, TroubleCode};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::auth::secret::ClusterSecret;

/// The new seals in one entry of the log end after this size.
const ENTRY_BYTES: usize = 256 * 1024;

/// Remembers its last check, so that it opens only the secrets that have changed since.
#[derive(Default)]
pub struct Upkeep {
    settings: SettingsMap,
    secret: Option<Arc<ClusterSecret>>,
    /// All that are not `Right`, by path.
    wrong: BTreeMap<String, SealFit>,
}

impl Upkeep {
    pub async fn tend(&mut self, inner: &EngineState) {
        let secret = inner.peers.secret();
        let keys = secret_keys(secret.as_deref());
        if secret != self.secret {
            *self = Upkeep { secret, ..Upkeep::default() };
        }
        let commands = {
            let ledger = inner.shared.current();
            self.check(&ledger, &keys);
            if inner.is_licensed() && ledger.has_begun() { self.reseals(&ledger, &keys) } else { Vec::new() }
        };
        let count = |wanted| self.wrong.values().filter(|its| **its == wanted).count();
        *inner.trouble_facts.seals.locked() =
            SealsSeen { sealed_with: self.secret.clone().filter(|_| count(SealFit::Old) == 0), unreadable: count(SealFit::Unreadable) };
        if !commands.is_empty()
            && let Err(error) = inner.proposer.propose(commands).await
        {
            log::debug!("the new seals of the secrets wait: {error}");
        }
    }

    fn check(&mut self, ledger: &Ledger, keys: &SecretKeys) {
        for path in ledger.secrets().secrets_changed_since(&self.settings) {
            match ledger.value(sealed_at(path), path).map(|stored| keys.fit(path, &stored)) {
                None | Some(SealFit::Right) => self.wrong.remove(path),
                Some(fit) => self.wrong.insert(path.to_owned(), fit),
            };
        }
        self.settings = ledger.all_settings().clone();
    }

    fn reseals(&self, ledger: &Ledger, keys: &SecretKeys) -> Vec<Command> {
        let mut commands = Vec::new();
        let mut bytes = 0;
        for (path, _) in self.wrong.iter().filter(|(_, fit)| **fit != SealFit::Unreadable) {
            let Some(sealed) = ledger.value(sealed_at(path), path).and_then(|stored| keys.reseal(path, &stored)) else { continue };
            let Ok(text) = serde_json::to_string(&sealed) else { continue };
            bytes += text.len();
            commands.push(Command::Secret(SecretCommand::Reseal { path: path.clone(), salt: sealed.salt, text }));
            if bytes >= ENTRY_BYTES {
                break;
            }
        }
        commands
    }
}

/// Whether a value among the settings of the database still lacks the seal of the new cluster secret.
pub fn has_old_seals(settings: &Settings, secret: &ClusterSecret) -> bool {
    let keys = secret_keys(Some(secret));
    let is_old = |path, text| serde_json::from_str(text).is_ok_and(|stored| keys.fit(path, &stored) == SealFit::Old);
    secret.old().is_some() && settings.iter().any(|((kind, path), text)| **kind == *sealed_at(path).name && is_old(path, text))
}

/// It only counts them, because every role reads it.
pub fn unreadable(seen: &SealsSeen) -> Option<Trouble> {
    (seen.unreadable > 0).then(|| {
        trouble(
            TroubleCode::SecretsUnreadable,
            &format!("stored secrets were sealed with another cluster secret ({} of them)", seen.unreadable),
        )
        .means("Runs, hooks and notifications that need them fail.")
        .advise("Add the earlier cluster secret to the file of each controller, as a line `old: SECRET`. Or set these secrets again.")
    })
}

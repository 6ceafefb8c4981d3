//! A secret in the ledger, sealed with the cluster secret. The caller provides the random bytes.
//!
//! Each seal is ChaCha20-Poly1305 under a key from the cluster secret, a salt and the path. So a value opens only at its own path.
//!
//! While the cluster secret is replaced, a controller that knows only the old one can become the leader. So a value has a seal for each
//! secret that its writer knows, and loses the old seal only when the leader has dropped the old secret.
//!
//! The derivation of keys and the JSON are a format. Backups have them, so they never change.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::UnixMs;

const PURPOSE: &[u8] = b"chrono-flow secrets 1";
/// Each key encrypts only one value, because each value has a new salt.
const NONCE: [u8; 12] = [0; 12];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredSecret {
    pub changed_at: UnixMs,
    pub changed_by: String,
    /// Identifies the value. Sealing it anew keeps the salt.
    pub salt: Uuid,
    /// In hexadecimal. The first one is for the current secret of its writer.
    seals: Vec<String>,
}

/// The key of the cluster secret, followed by that of the old one. Without a secret, there is none, and nothing opens.
#[derive(Clone, Default)]
pub struct SecretKeys(Vec<hmac::Key>);

/// The match between the seals of a value and the keys of a controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SealFit {
    Right,
    /// It was last sealed before the current secret came.
    Old,
    /// It still has the seal of a secret that was dropped.
    SpareSeal,
    Unreadable,
}

impl SecretKeys {
    pub fn new(secret: &[u8], old: Option<&[u8]>) -> SecretKeys {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        SecretKeys([secret].into_iter().chain(old).map(|secret| key(hmac::sign(&key(secret), PURPOSE).as_ref())).collect())
    }

    /// `salt` must be random. None without a cluster secret.
    pub fn seal(&self, path: &str, value: &str, salt: Uuid, changed_at: UnixMs, changed_by: String) -> Option<StoredSecret> {
        let seal = |key| {
            let mut bytes = value.as_bytes().to_vec();
            let sealed = key_of(key, salt, path).seal_in_place_append_tag(Nonce::assume_unique_for_key(NONCE), Aad::empty(), &mut bytes);
            sealed.expect("a value is smaller than 256 GiB");
            hex::encode(bytes)
        };
        (!self.0.is_empty()).then(|| StoredSecret { changed_at, changed_by, salt, seals: self.0.iter().map(seal).collect() })
    }

    /// The value. The error is the rest of a sentence about its user.
    pub fn open(&self, path: &str, stored: &StoredSecret) -> Result<String, String> {
        let value = self.0.iter().find_map(|key| stored.seals.iter().find_map(|seal| unseal(key, stored.salt, path, seal)));
        value.ok_or_else(|| format!("the stored secret `{path}` was sealed with another cluster secret. Set it again"))
    }

    pub fn fit(&self, path: &str, stored: &StoredSecret) -> SealFit {
        let has_old_key = self.0.len() > 1;
        let first = self.0.first().zip(stored.seals.first());
        if first.is_some_and(|(key, seal)| unseal(key, stored.salt, path, seal).is_some()) {
            return if stored.seals.len() > self.0.len() { SealFit::SpareSeal } else { SealFit::Right };
        }
        match self.open(path, stored) {
            Err(_) => SealFit::Unreadable,
            Ok(_) if has_old_key => SealFit::Old,
            // This controller has not got the new secret yet, and must leave its seal alone.
            Ok(_) => SealFit::Right,
        }
    }

    /// The same value with the seals of these keys. None if it has them, or does not open.
    pub fn reseal(&self, path: &str, stored: &StoredSecret) -> Option<StoredSecret> {
        match self.fit(path, stored) {
            SealFit::Right | SealFit::Unreadable => None,
            SealFit::Old | SealFit::SpareSeal => {
                self.seal(path, &self.open(path, stored).ok()?, stored.salt, stored.changed_at, stored.changed_by.clone())
            }
        }
    }
}

impl StoredSecret {
    /// The size of the value.
    pub fn bytes(&self) -> usize {
        self.seals.first().map_or(0, |seal| (seal.len() / 2).saturating_sub(CHACHA20_POLY1305.tag_len()))
    }
}

fn unseal(key: &hmac::Key, salt: Uuid, path: &str, seal: &str) -> Option<String> {
    let mut bytes = hex::decode(seal).ok()?;
    let plain = key_of(key, salt, path).open_in_place(Nonce::assume_unique_for_key(NONCE), Aad::empty(), &mut bytes).ok()?;
    Some(str::from_utf8(plain).ok()?.to_owned())
}

fn key_of(key: &hmac::Key, salt: Uuid, path: &str) -> LessSafeKey {
    let bytes = hmac::sign(key, &[salt.as_bytes(), path.as_bytes()].concat());
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, bytes.as_ref()).expect("SHA-256 has the size of a key"))
}

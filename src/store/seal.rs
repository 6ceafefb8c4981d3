//! Seals settings with the cluster secret, and opens them (PROTOCOL F8). Pure: the caller provides the random bytes.
//!
//! - Each row is encrypted with ChaCha20-Poly1305. Its key is an HMAC of its id, kind and name, so it opens only under these.
//! - One more row, the seal, lists the rows of the set. A row counts only if the newest seal that opens lists it.
//! - A ledger deletes only rows that open, and that belong to its own set or to the set that it has imported.
//!
//! The derivation of keys and the content of a seal are a format. Backups have them, so they never change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::settings::named::{Name, Settings, in_words};
use chrono_flow_model::testing::mutation::{self, Mutation};

use super::settings::{SettingRow, SettingsChange};

/// The kind of the rows that list a set.
const SEAL: &str = "seal";
const PURPOSE: &[u8] = b"chrono-flow settings 1";
/// Each key encrypts only once, because each row has a new id.
const NONCE: [u8; 12] = [0; 12];

/// A ledger number and an index.
pub type LedgerPosition = (u64, u64);

/// The key for sealing, followed by that of the old secret. Without a secret, there is none, and nothing opens.
#[derive(Default)]
pub struct Keys(Vec<hmac::Key>);

#[derive(Serialize, Deserialize)]
struct Seal {
    place: LedgerPosition,
    /// By the ids of their rows.
    names: BTreeMap<String, Name>,
}

/// The content of the rows.
#[derive(Default)]
pub struct Opened {
    pub settings: Settings,
    /// The state of the ledger that they come from. None if no seal opens.
    pub place: Option<LedgerPosition>,
    /// The rows that don't count, and the missing ones, such as `token AbCd1234`.
    pub left_out: Vec<String>,
    /// The settings that the seal lists in vain.
    pub missing: Vec<Name>,
    pub needs_old_secret: bool,
    /// The rows of `settings`.
    ids: BTreeMap<Name, String>,
    /// The ids of all seals, also of those that don't open.
    seals: BTreeSet<String>,
    /// Each row that opens and has a seal, with the ledger of that seal.
    owned: BTreeSet<(u64, String)>,
}

impl Keys {
    pub fn new(secret: &[u8], old: Option<&[u8]>) -> Keys {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        Keys([secret].into_iter().chain(old).map(|secret| key(hmac::sign(&key(secret), PURPOSE).as_ref())).collect())
    }

    pub fn open(&self, rows: &[SettingRow]) -> Opened {
        let texts: BTreeMap<&String, (Arc<str>, bool)> = rows.iter().filter_map(|row| Some((&row.id, self.decrypt(row)?))).collect();
        let mut opened =
            Opened { seals: rows.iter().filter(|row| row.kind == SEAL).map(|row| row.id.clone()).collect(), ..Opened::default() };
        let read = |id: &String| Some((id.clone(), serde_json::from_str::<Seal>(&texts.get(id)?.0).ok()?));
        let seals: Vec<(String, Seal)> = opened.seals.iter().filter_map(read).collect();
        for (id, seal) in &seals {
            let ids = seal.names.keys().chain([id]).filter(|id| texts.contains_key(id));
            opened.owned.extend(ids.map(|id| (seal.place.0, id.clone())));
        }
        let mut counted = BTreeSet::new();
        if let Some((id, mut seal)) = seals.into_iter().max_by_key(|(_, seal)| seal.place) {
            if mutation::is(Mutation::SetNotSealed) {
                seal.names = rows.iter().filter(|row| row.kind != SEAL).map(|row| (row.id.clone(), name_of(row))).collect();
            }
            (opened.place, opened.needs_old_secret) = (Some(seal.place), texts[&id].1);
            counted.insert(id);
            for (id, name) in seal.names {
                let Some((text, _)) = texts.get(&id) else {
                    opened.missing.push(name);
                    continue;
                };
                opened.settings.insert(name.clone(), text.clone());
                opened.ids.insert(name, id.clone());
                counted.insert(id);
            }
        }
        let others = rows.iter().filter(|row| !counted.contains(&row.id)).map(name_of);
        opened.left_out = others.chain(opened.missing.clone()).collect::<BTreeSet<Name>>().iter().map(in_words).collect();
        opened
    }

    /// The change that gives the rows `settings`, as the ledger had them at `place`. `origin` is the ledger whose set it has imported.
    /// `salt` must be random. None if the rows are right already, or newer, or if there is no secret.
    pub fn change(
        &self,
        opened: &Opened,
        settings: &Settings,
        place: LedgerPosition,
        origin: Option<u64>,
        salt: Uuid,
    ) -> Option<SettingsChange> {
        let key = self.0.first()?;
        let own = opened.owned.iter().filter(|(ledger, _)| *ledger == place.0 || Some(*ledger) == origin);
        let mut delete: BTreeSet<String> = own.map(|(_, id)| id.clone()).collect();
        let is_only_set = opened.place.is_none_or(|(ledger, _)| ledger == place.0 && delete.len() == settings.len() + 1);
        if opened.place > Some(place) || (is_only_set && opened.is_whole() && opened.settings == *settings) {
            return None;
        }
        let (mut seal, mut add) = (Seal { place, names: BTreeMap::new() }, Vec::new());
        let mut add_row = |kind: &str, name: &str, text: &str| {
            let id = format!("{}-{}", salt.simple(), add.len());
            add.push(encrypt(key, SettingRow { id: id.clone(), kind: kind.into(), name: name.into(), sealed: text.into() }));
            id
        };
        for (name, text) in settings {
            let same = opened.ids.get(name).filter(|_| !opened.needs_old_secret && opened.settings.get(name) == Some(text));
            let id = same.and_then(|id| delete.take(id)).unwrap_or_else(|| add_row(&name.0, &name.1, text));
            seal.names.insert(id, name.clone());
        }
        add_row(SEAL, &format!("of ledger {}", place.0), &serde_json::to_string(&seal).expect("a seal has only numbers and texts"));
        Some(SettingsChange { seals: opened.seals.clone(), delete, add })
    }

    /// The text of a row, and whether it needed the old secret.
    fn decrypt(&self, row: &SettingRow) -> Option<(Arc<str>, bool)> {
        self.0.iter().enumerate().find_map(|(age, key)| {
            let mut bytes = row.sealed.clone();
            let plain = key_of(key, row).open_in_place(Nonce::assume_unique_for_key(NONCE), Aad::empty(), &mut bytes).ok()?;
            Some((str::from_utf8(plain).ok()?.into(), age > 0))
        })
    }
}

impl Opened {
    /// Whether the current secret opens every row that the seal lists.
    pub fn is_whole(&self) -> bool {
        self.missing.is_empty() && !self.needs_old_secret
    }
}

fn name_of(row: &SettingRow) -> Name {
    (row.kind.as_str().into(), row.name.as_str().into())
}

fn encrypt(key: &hmac::Key, mut row: SettingRow) -> SettingRow {
    let sealed = key_of(key, &row).seal_in_place_append_tag(Nonce::assume_unique_for_key(NONCE), Aad::empty(), &mut row.sealed);
    sealed.expect("a setting is smaller than 256 GiB");
    row
}

fn key_of(key: &hmac::Key, row: &SettingRow) -> LessSafeKey {
    let mut context = hmac::Context::with_key(key);
    for part in [&row.id, &row.kind, &row.name] {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part.as_bytes());
    }
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, context.sign().as_ref()).expect("SHA-256 has the size of a key"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|(name, text)| (("lock".into(), (*name).into()), (*text).into())).collect()
    }

    /// Returns the number of new rows.
    fn record(keys: &Keys, rows: &mut Vec<SettingRow>, settings: &Settings, place: LedgerPosition, origin: Option<u64>) -> usize {
        let Some(change) = keys.change(&keys.open(rows), settings, place, origin, Uuid::from_u64_pair(place.0, place.1)) else { return 0 };
        let added = change.add.len();
        change.apply(rows);
        added
    }

    /// The bytes come from Python's `cryptography`.
    #[test]
    fn the_format_does_not_change() {
        let row = |id: &str, kind: &str, text| SettingRow {
            id: id.into(),
            kind: kind.into(),
            name: "a".into(),
            sealed: hex::decode(text).unwrap(),
        };
        let seal = "3902927b2216d30b1d3b021adb19d3f129df1f63ffc873e25d8b6ba19756d846126093bccf5dc0d5faf7d3e0e81532112e2b63826f58b9930f1c";
        let opened = Keys::new(b"one", None).open(&[row("0", "lock", "5cc8f6b1d30f0561872556429655f9d39d"), row("1", SEAL, seal)]);
        assert_eq!((opened.settings, opened.place), (settings(&[("a", "1")]), Some((1, 2))));
    }

    #[test]
    fn only_differences_are_written_and_never_older_ones() {
        let (keys, mut rows) = (Keys::new(b"one", None), Vec::new());
        let (first, second) = (settings(&[("a", "1"), ("b", "1")]), settings(&[("a", "1"), ("b", "2")]));
        let steps = [(&first, (1, 1)), (&first, (1, 2)), (&second, (1, 4)), (&first, (1, 3)), (&second, (2, 1))];
        assert_eq!(steps.map(|(settings, place)| record(&keys, &mut rows, settings, place, Some(1))), [3, 0, 2, 0, 1]);
        assert_eq!((keys.open(&rows).settings, rows.len()), (second, 3));
    }

    #[test]
    fn every_flipped_bit_is_noticed_and_its_row_stays() {
        let (keys, mut whole, all) = (Keys::new(b"one", None), Vec::new(), settings(&[("a", "1")]));
        record(&keys, &mut whole, &all, (1, 1), None);
        for (row, bit) in (0..2).flat_map(|row| (0..whole[row].sealed.len() * 8).map(move |bit| (row, bit))) {
            let mut rows = whole.clone();
            rows[row].sealed[bit / 8] ^= 1 << (bit % 8);
            let (opened, damaged) = (keys.open(&rows), rows[row].clone());
            assert!(opened.settings.is_empty() && opened.left_out.contains(&"lock a".to_owned()));
            record(&keys, &mut rows, &all, (1, 2), None);
            assert!(keys.open(&rows).settings == all && rows.contains(&damaged));
        }
    }

    #[test]
    fn leaders_with_and_without_the_new_secret_leave_one_set() {
        let (both, mut rows, all) = (Keys::new(b"two", Some(b"one")), Vec::new(), settings(&[("a", "1")]));
        for (index, keys) in (1..).zip([&both, &Keys::new(b"one", None), &both]) {
            record(keys, &mut rows, &all, (1, index), None);
        }
        assert_eq!((Keys::new(b"two", None).open(&rows).settings, rows.len()), (all, 2));
    }

    #[test]
    fn a_ledger_keeps_a_set_that_it_has_not_imported_even_if_it_opens_later() {
        let (right, mut rows, all) = (Keys::new(b"one", None), Vec::new(), settings(&[("a", "1")]));
        record(&right, &mut rows, &all, (1, 1), None);
        record(&Keys::new(b"wrong", Some(b"one")), &mut rows, &Settings::new(), (2, 1), None);
        assert_eq!(right.open(&rows).settings, all);
    }
}

//! The audit: a record of every change, with its author. Each record has the hash of the previous one, so a changed or missing record is
//! noticed. Pure.

use std::collections::BTreeMap;

use ring::digest::{SHA256, digest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Revision, SpecText, UnixMs};

/// How many changed fields one record names.
const CHANGED_MAX: usize = 100;

/// A change in the audit log.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuditRecord {
    /// The number of the ledger. A new cluster with the same database has a higher one.
    pub ledger: u64,
    /// The number of the record in this ledger, from 1.
    pub number: u64,
    /// When the change was made.
    pub at: UnixMs,
    /// The author: the name of a token or a person, or `local`.
    pub actor: Box<str>,
    /// The IP address of the author.
    pub address: Box<str>,
    /// The action.
    pub action: Box<str>,
    /// The object that was changed.
    pub object: Box<str>,
    /// The previous version of the job. null: there was none.
    pub revision_before: Option<Revision>,
    /// The new version of the job.
    pub revision: Option<Revision>,
    /// The fields that have changed. For `env`, only the names of variables.
    pub changed: Vec<Box<str>>,
    /// The hash of the previous record. Empty: this is the first record.
    pub previous: Box<str>,
    /// The SHA-256 of this record in the form in which the server returns it, with this field empty.
    pub hash: Box<str>,
}

impl AuditRecord {
    /// Links this record to the previous one, which has this hash.
    pub fn behind(self, previous: &str) -> AuditRecord {
        let mut record = AuditRecord { previous: previous.into(), ..self };
        record.seal();
        record
    }

    /// Sets the hash. Returns the record as JSON.
    #[doc(hidden)]
    pub fn seal(&mut self) -> String {
        const AFTER_HASH: &str = "\"}";
        let (mut text, mut hash) = (Vec::with_capacity(512), vec![0; 2 * SHA256.output_len()]);
        self.hash = Box::default();
        // None of this can fail: a record has only numbers, texts and lists of them, and the hash fits.
        let _ = serde_json::to_writer(&mut text, self);
        let _ = hex::encode_to_slice(digest(&SHA256, &text), &mut hash);
        text.truncate(text.len() - AFTER_HASH.len());
        text.extend(hash.iter().chain(AFTER_HASH.as_bytes()));
        self.hash = String::from_utf8(hash).unwrap_or_default().into();
        String::from_utf8(text).unwrap_or_default()
    }

    /// Whether the record matches its hash.
    pub fn is_whole(&self) -> bool {
        self.clone().behind(&self.previous).hash == self.hash
    }
}

/// The names of the fields that differ between two revisions. Compares the texts, so that every version of the program has the same result.
pub fn changed(old: Option<&SpecText>, new: Option<&SpecText>) -> Vec<Box<str>> {
    changed_fields(old.map(SpecText::as_str), new.map(SpecText::as_str))
}

type Fields = BTreeMap<String, Value>;

pub fn changed_fields(old: Option<&str>, new: Option<&str>) -> Vec<Box<str>> {
    let [old, new] = [old, new].map(|text| text.and_then(|text| serde_json::from_str::<Fields>(text).ok()).unwrap_or_default());
    let mut names = Vec::new();
    for name in differing(&old, &new) {
        match name {
            // The mark for older workers and the ids of linked jobs are not fields.
            "kind" | "links" => {}
            "env" => {
                let pairs = |all: &Fields| Fields::from_iter(all.get(name).and_then(Value::as_object).cloned().unwrap_or_default());
                names.extend(differing(&pairs(&old), &pairs(&new)).into_iter().map(|inner| format!("env.{inner}").into()));
            }
            _ => names.push(name.into()),
        }
    }
    names.truncate(CHANGED_MAX);
    names
}

fn differing<'a>(old: &'a Fields, new: &'a Fields) -> Vec<&'a str> {
    let changed = old.iter().filter(|(name, value)| new.get(*name) != Some(value)).map(|(name, _)| name);
    let mut names = Vec::from_iter(changed.chain(new.keys().filter(|name| !old.contains_key(*name))).map(String::as_str));
    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JobSpec;

    #[test]
    fn a_modified_record_fails_its_hash_check() {
        let first = AuditRecord { number: 1, actor: "a".into(), ..AuditRecord::default() }.behind("");
        let second = AuditRecord { number: 2, actor: "b".into(), ..AuditRecord::default() }.behind(&first.hash);
        assert!(first.is_whole() && second.is_whole() && second.previous == first.hash && first.hash.len() == 64);
        assert_eq!(second.clone().seal(), serde_json::to_string(&second).unwrap());
        let unsealed = serde_json::to_vec(&AuditRecord { hash: "".into(), ..second.clone() }).unwrap();
        assert_eq!(*second.hash, hex::encode(digest(&SHA256, &unsealed)));
        for touched in [
            AuditRecord { actor: "c".into(), ..second.clone() },
            AuditRecord { number: 3, ..second.clone() },
            AuditRecord { previous: "".into(), ..second.clone() },
            AuditRecord { hash: first.hash.clone(), ..second },
        ] {
            assert!(!touched.is_whole(), "{touched:?}");
        }
    }

    #[test]
    fn only_the_names_of_environment_variables_are_shown() {
        let text = |env: &[(&str, &str)], command: &str| {
            let mut spec = JobSpec::new("n", "@daily", command);
            spec.env = env.iter().map(|(name, value)| ((*name).to_owned(), (*value).into())).collect();
            SpecText::of(&spec).unwrap()
        };
        let (old, new) = (text(&[("A", "secret"), ("B", "2")], "a"), text(&[("A", "other"), ("B", "2"), ("C", "3")], "b"));
        let names = |names: Vec<Box<str>>| names.join(" ");
        assert_eq!(names(changed(Some(&old), Some(&new))), "command env.A env.C");
        assert_eq!(names(changed(None, Some(&new))), "command env.A env.B env.C name schedule");
        assert_eq!(changed(Some(&old), Some(&old)), Vec::<Box<str>>::new());
    }
}

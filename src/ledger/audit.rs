//! The records of the audit that are not in the database yet, and the hash of the newest one.
//!
//! In snapshots, and for the size limit, they are settings. In memory they are apart, because every change by a user adds one, and other
//! parts do work whenever a setting changes.

use std::sync::Arc;

use super::maps::Tree;

/// The kinds of settings.
pub(super) const RECORD: &str = "audit";
pub const NEWEST: &str = "audit_newest";
/// The key of a record is its number, with so many digits.
pub(super) const DIGITS: usize = 20;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct AuditLog {
    /// JSON, by number.
    pub records: Tree<u64, Arc<str>>,
    /// A number, a blank and a hash.
    pub newest: Option<Arc<str>>,
}

impl AuditLog {
    pub fn as_settings(&self) -> impl Iterator<Item = (Box<str>, Box<str>, Arc<str>)> {
        let records = self.records.iter().map(|(number, text)| (RECORD.into(), format!("{number:0DIGITS$}").into(), text.clone()));
        records.chain(self.newest.clone().map(|text| (NEWEST.into(), "".into(), text)))
    }
}

//! The records of the audit that are not in the database yet, and the hash of the newest one.
//!
//! In snapshots, and for the size limit, they are settings. In memory they are apart, because every change by a user adds one, and other
//! parts do work whenever a setting changes.

use std::sync::Arc;

use super::maps::Tree;

use chrono_flow_model::settings::{AUDIT_NEWEST, AUDIT_RECORD};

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
        let records =
            self.records.iter().map(|(number, text)| (AUDIT_RECORD.name.into(), format!("{number:0DIGITS$}").into(), text.clone()));
        records.chain(self.newest.clone().map(|text| (AUDIT_NEWEST.name.into(), "".into(), text)))
    }
}

//! Reads tokens, access rules and the audit.

use crate::state::Ledger;
use chrono_flow_model::settings::{ACCESS, TOKEN};
use chrono_flow_model::{AccessRule, AuditRecord, Grant, Reach, Sponsor, Token};

impl Ledger {
    /// Records that are not in the database yet, oldest first.
    pub fn audit(&self) -> impl Iterator<Item = AuditRecord> {
        self.audit.records.values().filter_map(|text| serde_json::from_str(text).ok())
    }

    /// Number and hash of the newest record. The chain in the database must lead to it.
    pub fn audit_newest(&self) -> (u64, &str) {
        let newest = self.audit.newest.as_ref().and_then(|text| text.split_once(' '));
        newest.and_then(|(number, hash)| Some((number.parse().ok()?, hash))).unwrap_or((0, ""))
    }

    /// The token with this id, even if it has expired.
    pub fn token(&self, id: &str) -> Option<Token> {
        // A restore may lack the row of a sponsor.
        let mut token = self.value(TOKEN, id).filter(|token| token.sponsors.iter().all(|sponsor| upholds(self, sponsor)))?;
        retain_bound(self, &mut token.grants);
        Some(token)
    }

    /// All tokens, by id.
    pub fn tokens(&self) -> impl Iterator<Item = (&str, Token)> {
        self.settings_of(TOKEN.name).filter_map(|(id, _)| Some((id, self.token(id)?)))
    }

    /// All access rules, by name. Leaves out rules of a later version that this one can't read, so they grant nothing.
    pub fn access_rules(&self) -> impl Iterator<Item = AccessRule> {
        self.settings_of(ACCESS.name).filter_map(|(_, value)| {
            let mut rule: AccessRule = serde_json::from_str(value).ok()?;
            retain_bound(self, &mut rule.grants);
            Some(rule)
        })
    }
}

/// Removes grants whose id is not that of their job. The job may have moved while the grant was made, or a restore may lack it.
fn retain_bound(ledger: &Ledger, grants: &mut Vec<Grant>) {
    grants.retain(|grant| match grant.reach() {
        Reach::Job(id, name) => ledger.jobs.get(&id).is_some_and(|job| job.head().name == name),
        _ => true,
    });
}

pub(crate) fn upholds(ledger: &Ledger, sponsor: &Sponsor) -> bool {
    match sponsor {
        Sponsor::Token(id) => ledger.setting(TOKEN.name, id).is_some(),
        Sponsor::Rule(then) => ledger.value(ACCESS, &then.name).is_some_and(|rule| rule.upholds(then)),
        Sponsor::Identity { .. } => true,
    }
}

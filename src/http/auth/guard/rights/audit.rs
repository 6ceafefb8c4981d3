//! Admins read the whole audit. Owners read the records about the objects that were in their folders at that time.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::time::{Duration, Instant};

use crate::auth::guard::topics::RightsGuard;
use chrono_flow_model::settings::{CALENDAR, HOOK, HOOK_KEY, LOCK, POLICY, SECRET, TARGET, Users};
use chrono_flow_model::{AuditObject, AuditRecord, Permit};
use chrono_flow_store::{Result, StoreError};

/// The database has no index by folder. So the page of an owner reads this many records at once, and stops early after this time.
const BATCH: usize = 500;
const SCAN_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct AuditPage {
    /// The newest first.
    pub records: Vec<AuditRecord>,
    /// The next page begins before this ledger and number.
    pub next: Option<(u64, u64)>,
    pub is_from_ledger: bool,
}

impl RightsGuard<'_> {
    pub async fn audit_page(&self, before: Option<(u64, u64)>, limit: usize) -> Result<AuditPage> {
        if self.caller.may_do_all() {
            return self.whole_audit(before, limit).await;
        }
        let began = Instant::now();
        let tokens = self.tokens().into_iter().map(|(id, _)| id).collect();
        let mut page = AuditPage { next: before, ..AuditPage::default() };
        loop {
            let all = self.whole_audit(page.next, BATCH).await?;
            page.is_from_ledger |= all.is_from_ledger;
            for record in all.records {
                page.next = Some(place(&record));
                match self.is_of_own_folder(&record, &tokens).await {
                    Err(StoreError::Unavailable(_)) => page.is_from_ledger = true,
                    is_own => page.records.extend(is_own?.then(|| self.show_record(record))),
                }
                if page.records.len() == limit || began.elapsed() > SCAN_TIME_MAX {
                    return Ok(page);
                }
            }
            if all.next.is_none() {
                return Ok(AuditPage { next: None, ..page });
            }
        }
    }

    async fn whole_audit(&self, before: Option<(u64, u64)>, limit: usize) -> Result<AuditPage> {
        // Reads the ledger first. A record that is written in between is then in the database.
        let mut records = self.engine.read(|engine| engine.audit()).waiting;
        records.retain(|record| before.is_none_or(|before| place(record) < before));
        records.sort_unstable_by_key(|record| Reverse(place(record)));
        records.truncate(limit);
        let stored = self.store.audit(records.last().map(place).or(before), (limit - records.len()) as u32).await;
        let is_from_ledger = matches!(stored, Err(StoreError::Unavailable(_)));
        if !is_from_ledger {
            records.extend(stored?);
        }
        Ok(AuditPage { next: records.last().map(place).filter(|_| records.len() == limit), records, is_from_ledger })
    }

    /// An action that is not named here is for admins only. `tokens` has the ids of those that the caller sees.
    async fn is_of_own_folder(&self, record: &AuditRecord, tokens: &HashSet<String>) -> Result<bool> {
        let owns_folder = |path: &str| self.caller.rights.over_folder(path).has(Permit::Manage);
        let changes = |kind: Users| [true, false].iter().any(|has_value| kind.action(*has_value) == &*record.action);
        Ok(match (record.parts(), record.run()) {
            (Some(AuditObject::Job { name, .. } | AuditObject::Fire { name, .. } | AuditObject::Backfill { name, .. }), _) => {
                self.owns(name)
            }
            (Some(AuditObject::Run { label, .. } | AuditObject::Flow { label, .. }), _) => self.owns(label),
            (Some(AuditObject::Token { id, .. }), _) => {
                &*record.action != "sign_in" && (tokens.contains(id) || record.owner().is_some_and(owns_folder))
            }
            (None, Some(run)) => match self.engine.read(|engine| engine.live_run(run)) {
                Some(run) => self.owns(&run.job_name),
                None => self.store.run(run).await?.is_some_and(|run| self.owns(&run.job_name)),
            },
            _ if [LOCK.writer, CALENDAR.writer, SECRET.writer, HOOK.writer, HOOK_KEY.writer].into_iter().any(changes) => {
                self.owns(&record.object)
            }
            _ if changes(TARGET.writer) || &*record.action == "test_target" => record.owner().is_some_and(owns_folder),
            _ if changes(POLICY.writer) => record.object.split(" // ").next().is_some_and(owns_folder),
            _ => record.folder().is_some_and(owns_folder),
        })
    }

    /// Leaves out the details that can name a job of another team, and the hashes, which would confirm a guess of a hidden record.
    fn show_record(&self, record: AuditRecord) -> AuditRecord {
        let shorter = match record.parts() {
            Some(AuditObject::Run { job, label, run }) if &*record.address == "notification" => {
                label.split_once(", for ").map(|(label, _)| AuditObject::Run { job, label, run })
            }
            Some(AuditObject::Flow { flow, label }) => {
                let is_hidden = label.split(", from ").any(|step| !self.for_flows().sees_name(step));
                label.split_once(", from ").filter(|_| is_hidden).map(|(label, _)| AuditObject::Flow { flow, label })
            }
            _ => None,
        };
        let object = shorter.map_or_else(|| record.object.clone(), |object| object.to_string().into());
        AuditRecord { object, previous: Box::default(), hash: Box::default(), ..record }
    }

    fn owns(&self, name: &str) -> bool {
        self.caller.rights.over_name(name).has(Permit::Manage)
    }
}

fn place(record: &AuditRecord) -> (u64, u64) {
    (record.ledger, record.number)
}

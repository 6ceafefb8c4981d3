//! The workers that controllers have refused recently. Pure.
//!
//! Each refusal is a setting, so every controller shows it, and those of a release keep it without knowing it. It is over when the worker
//! opens a session, or has not tried for [`SHOWN_MS`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use chrono_flow_ledger::Ledger;
use chrono_flow_model::settings::{REFUSED, REVOKED};
use chrono_flow_model::worker::{RefusalCause, WorkerRefusal};
use chrono_flow_model::{UnixMs, WorkerId};

const REVOKED_MAX: usize = 100;
/// Maximum number of refused workers, in all and for one invitation. The holder of an invitation can claim any name.
pub const REFUSED_MAX: usize = 100;
const OF_INVITATION_MAX: usize = 10;
/// A refusal is shown for this long after the last attempt.
const SHOWN_MS: u64 = 300_000;
/// A worker retries many times a second. Its attempts are stored this often, or a different reason after the shorter pause.
const RENEW_MS: u64 = 30_000;
const CHANGE_MS: u64 = 500;

pub type Records = BTreeMap<WorkerId, Record>;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Record {
    pub refusal: WorkerRefusal,
    /// The index of the ledger at the refusal. A session with a higher id has ended it.
    index: u64,
    /// The hash of the invitation, if only that identifies the worker.
    invitation: Option<String>,
}

impl Record {
    pub fn new(ledger: &Ledger, worker: &WorkerId, cause: &RefusalCause, invitation: Option<&str>, now: UnixMs) -> Record {
        let refusal = WorkerRefusal { reason: format!("it {}", cause.predicate()), advice: cause.advice(worker), tried_at: now };
        Record { refusal, index: ledger.applied(), invitation: invitation.map(str::to_owned) }
    }

    fn age_ms(&self, now: UnixMs) -> u64 {
        now.0.abs_diff(self.refusal.tried_at.0)
    }

    fn is_current(&self, ledger: &Ledger, worker: &WorkerId, now: UnixMs) -> bool {
        let mut sessions = ledger.sessions().chain(ledger.ended_sessions());
        self.age_ms(now) < SHOWN_MS && !sessions.any(|session| session.id.0 > self.index && session.worker == *worker)
    }

    /// Whether this attempt must be stored.
    pub fn is_news(&self, ledger: &Ledger, worker: &WorkerId) -> bool {
        let now = self.refusal.tried_at;
        let old = ledger.setting(REFUSED.name, &worker.0).and_then(|text| read(ledger, worker, text, now));
        old.is_none_or(|old| old.age_ms(now) >= if old.refusal.reason == self.refusal.reason { RENEW_MS } else { CHANGE_MS })
    }

    /// Whether the limits allow this record beside the others.
    pub fn fits(&self, worker: &WorkerId, records: &Records) -> bool {
        let others = || records.iter().filter(|(known, _)| *known != worker);
        let is_alike = |(_, other): &(&WorkerId, &Record)| self.invitation.is_some() && other.invitation == self.invitation;
        others().count() < REFUSED_MAX && others().filter(is_alike).count() < OF_INVITATION_MAX
    }
}

/// None if the refusal is over.
fn read(ledger: &Ledger, worker: &WorkerId, text: &str, now: UnixMs) -> Option<Record> {
    serde_json::from_str(text).ok().filter(|record: &Record| record.is_current(ledger, worker, now))
}

/// The refusals that are not over.
pub fn current(ledger: &Ledger, now: UnixMs) -> Records {
    let stored = ledger.settings_of(REFUSED.name).map(|(name, text)| (WorkerId(name.to_owned()), text));
    stored.filter_map(|(worker, text)| read(ledger, &worker, text, now).map(|record| (worker, record))).collect()
}

/// The settings to write for new refusals. None deletes one that is over, which only the leader does.
pub fn changes(ledger: &Ledger, new: Records, is_leader: bool, now: UnixMs) -> BTreeMap<WorkerId, Option<Record>> {
    let mut records = current(ledger, now);
    let stored = ledger.settings_of(REFUSED.name).map(|(name, _)| WorkerId(name.to_owned()));
    let mut changes: BTreeMap<_, _> = stored.filter(|worker| is_leader && !records.contains_key(worker)).map(|over| (over, None)).collect();
    for (worker, record) in new {
        if record.is_current(ledger, &worker, now) && record.fits(&worker, &records) {
            records.insert(worker.clone(), record.clone());
            changes.insert(worker, Some(record));
        }
    }
    changes
}

/// Whether this cluster has created the invitation.
pub fn knows_invitation(ledger: &Ledger, hash: &str) -> bool {
    ledger.invitation(hash).is_some() || revoked(ledger).any(|revoked| revoked == hash)
}

/// The new value of [`REVOKED`].
pub fn with_revoked<'a>(ledger: &'a Ledger, hashes: &[&'a str]) -> String {
    hashes.iter().copied().chain(revoked(ledger)).take(REVOKED_MAX).collect::<Vec<_>>().join(" ")
}

fn revoked(ledger: &Ledger) -> impl Iterator<Item = &str> {
    ledger.setting(REVOKED.name, "").into_iter().flat_map(|hashes| hashes.split(' '))
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use chrono_flow_ledger::{Command, Request};

    fn attempt(ledger: &Ledger, name: &str, invitation: Option<&str>, at_ms: i64) -> (WorkerId, Record) {
        let worker = WorkerId(name.into());
        let record = Record::new(ledger, &worker, &RefusalCause::NameInUse, invitation, UnixMs(at_ms));
        (worker, record)
    }

    fn store(ledger: &mut Ledger, new: Records, at_ms: i64) {
        for (worker, record) in changes(ledger, new, true, UnixMs(at_ms)) {
            let (request, index) = (Request { id: Uuid::new_v4(), is_named: false }, ledger.applied() + 1);
            let value = record.map(|record| serde_json::to_string(&record).unwrap().into());
            ledger.apply(index, vec![Command::Put { request, kind: REFUSED.name.into(), key: worker.0.into(), value }], &mut Vec::new());
        }
    }

    #[test]
    fn a_refusal_is_stored_seldom_and_ends_when_the_worker_stops_trying() {
        let mut ledger = Ledger::default();
        let (worker, first) = attempt(&ledger, "w", None, 0);
        store(&mut ledger, [(worker.clone(), first)].into(), 0);
        assert_eq!([29_999, 30_000].map(|at_ms| attempt(&ledger, "w", None, at_ms).1.is_news(&ledger, &worker)), [false, true]);
        assert_eq!([299_999, 300_000].map(|at_ms| current(&ledger, UnixMs(at_ms)).len()), [1, 0]);
        store(&mut ledger, Records::new(), 300_000);
        assert_eq!(ledger.settings_of(REFUSED.name).count(), 0);
    }

    #[test]
    fn the_refusals_are_limited_and_one_invitation_does_not_hide_the_others() {
        let mut ledger = Ledger::default();
        for (invitation, expected) in [(Some("hash"), OF_INVITATION_MAX), (None, REFUSED_MAX)] {
            let many = (0..500).map(|number| attempt(&ledger, &format!("{expected}-{number}"), invitation, 0)).collect();
            store(&mut ledger, many, 0);
            assert_eq!(ledger.settings_of(REFUSED.name).count(), expected);
        }
    }
}

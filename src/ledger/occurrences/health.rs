//! The health of all jobs in trouble (PROTOCOL K2).

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{JobHealth, JobId, Undone, UnixMs};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Healths {
    #[serde(deserialize_with = "read_map")]
    jobs: OrdMap<JobId, Arc<JobHealth>>,
    /// The newest due time that is done, as long as an older occurrence of the job can still fail.
    #[serde(deserialize_with = "read_map")]
    ahead: OrdMap<JobId, UnixMs>,
    /// Repairs or manual runs of these jobs have failed. The history may have a later success that their requests did not see.
    #[serde(deserialize_with = "read_map")]
    doubted: OrdMap<JobId, ()>,
    /// The history may have troubles that this ledger has not seen.
    is_recalling: bool,
    /// The first watermark of a ledger that replaces a lost one, until it has judged the work that was open there.
    replacing_since: Option<UnixMs>,
}

impl Healths {
    /// None unless the job is in trouble.
    pub fn of(&self, job: JobId) -> Option<&Arc<JobHealth>> {
        self.jobs.get(&job)
    }

    pub fn iter(&self) -> impl Iterator<Item = (JobId, &Arc<JobHealth>)> {
        self.jobs.iter().map(|(job, health)| (*job, health))
    }

    pub fn is_recalling(&self) -> bool {
        self.is_recalling
    }

    /// Whether this ledger replaces a lost one, and has not yet judged the work that was open there.
    pub fn is_replacing_ledger(&self) -> bool {
        self.replacing_since.is_some()
    }

    /// The first watermark of such a ledger.
    pub fn replacing_since(&self) -> Option<UnixMs> {
        self.replacing_since
    }

    pub(crate) fn set_recalling(&mut self, is_recalling: bool) {
        self.is_recalling = is_recalling;
    }

    pub(crate) fn set_replacing_since(&mut self, watermark: Option<UnixMs>) {
        self.replacing_since = watermark;
    }

    /// Whether a due time of a job is among those that its present trouble has left undone.
    pub(crate) fn is_undone(&self, job: JobId, due: UnixMs) -> bool {
        self.of(job).is_some_and(|health| health.left().any(|times| times.contains(due)))
    }

    /// Whether this is the newest time that is done. Only a ledger that is replacing a lost one is sure to know.
    pub(crate) fn is_newest_done(&self, job: JobId, due: UnixMs) -> bool {
        self.ahead.get(&job) == Some(&due)
    }

    pub fn failures(&self, job: JobId) -> u32 {
        self.of(job).map_or(0, |health| health.failures())
    }

    pub(crate) fn is_overtaken(&self, job: JobId, due: UnixMs) -> bool {
        self.ahead.get(&job).is_some_and(|done| *done > due) || self.of(job).is_some_and(|health| health.is_overtaken(due))
    }

    pub(crate) fn fail(&mut self, job: JobId, undone: Undone) {
        Arc::make_mut(self.jobs.entry(job).or_default()).fail(undone);
    }

    pub(crate) fn fail_uncounted(&mut self, job: JobId, undone: Undone) {
        Arc::make_mut(self.jobs.entry(job).or_default()).fail_uncounted(undone);
    }

    pub fn doubted(&self) -> impl Iterator<Item = JobId> {
        self.doubted.keys().copied()
    }

    pub(crate) fn doubt(&mut self, job: JobId) {
        self.doubted.insert(job, ());
    }

    /// Ends a doubt with the newest time that is done. An alarm that was told stays until the next success.
    pub(crate) fn settle(&mut self, job: JobId, done: Option<UnixMs>) {
        self.doubted.remove(&job);
        if let Some((done, health)) = done.zip(self.jobs.get_mut(&job).map(Arc::make_mut)) {
            // A repeat of that time may have failed since the history was read.
            health.overtake(done - 1);
            if health.newest().is_none() {
                self.jobs.remove(&job);
            }
        }
    }

    /// Returns the trouble that this success has ended.
    pub(crate) fn succeed(&mut self, job: JobId, due: UnixMs, is_partial: bool) -> Option<Arc<JobHealth>> {
        self.change(job, |health| health.succeed(due, is_partial))
    }

    /// Changes the health of a job in trouble. Returns it if the trouble is over.
    pub(crate) fn change(&mut self, job: JobId, change: impl FnOnce(&mut JobHealth)) -> Option<Arc<JobHealth>> {
        // Looks first, because a write copies a part of the map.
        self.of(job)?;
        let health = Arc::make_mut(self.jobs.get_mut(&job)?);
        change(health);
        if health.newest().is_some() { None } else { self.jobs.remove(&job) }
    }

    /// Remembers a success while older work of its job is open. If that work fails, the job is not in trouble.
    pub(crate) fn remember_success(&mut self, job: JobId, done: UnixMs, oldest_open: Option<UnixMs>) {
        if self.is_ahead(job, done, oldest_open) {
            let newest = self.ahead.entry(job).or_insert(done);
            *newest = done.max(*newest);
        }
    }

    pub(crate) fn remembers_success(&self, job: JobId) -> bool {
        self.ahead.contains_key(&job)
    }

    /// Forgets that success, unless it is still needed.
    pub(crate) fn forget_success(&mut self, job: JobId, oldest_open: Option<UnixMs>) {
        if self.ahead.get(&job).is_some_and(|done| !self.is_ahead(job, *done, oldest_open)) {
            self.ahead.remove(&job);
        }
    }

    /// An answer from the history lacks the successes since it was read, so they are kept until it has come.
    fn is_ahead(&self, job: JobId, done: UnixMs, oldest_open: Option<UnixMs>) -> bool {
        self.is_recalling || self.is_replacing_ledger() || self.doubted.contains_key(&job) || oldest_open.is_some_and(|open| open < done)
    }

    /// Takes over a trouble from the past, unless a later success has ended it. Returns whether it is new to the ledger.
    pub(crate) fn inherit(&mut self, job: JobId, health: JobHealth) -> bool {
        if health.newest().is_some_and(|newest| self.ahead.get(&job).is_some_and(|done| *done >= newest.times.last)) {
            return false;
        }
        let own = self.jobs.remove(&job);
        let health = own.iter().fold(health, |past, own| past.with_later(own));
        self.jobs.extend(health.newest().is_some().then(|| (job, Arc::new(health))));
        own.is_none()
    }

    pub(crate) fn forget(&mut self, job: JobId) {
        self.jobs.remove(&job);
        self.ahead.remove(&job);
    }
}

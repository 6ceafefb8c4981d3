//! The problems that have no message yet: skips that may mean a hung run, fires that have given way to other work, steps that may become
//! overdue, and the failures of backfills.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::{JobId, RunId, UnixMs};

use super::report::{Remark, Report};

/// The report of a backfill names this many times.
const NAMED_MAX: usize = 20;

/// For each job, the fires in a row that `overlap` has skipped. A format of level 4.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct OverlapSkips(#[serde(deserialize_with = "read_map")] OrdMap<JobId, Overlaps>);

impl OverlapSkips {
    pub fn of(&self, job: JobId) -> Option<Overlaps> {
        self.0.get(&job).copied()
    }

    /// Counts skipped fires. If they are the first, the wait counts from `since`.
    pub fn add(&mut self, job: JobId, since: UnixMs, count: u64) {
        let skips = self.0.entry(job).or_insert(Overlaps { due: since, count: 0 });
        skips.count = skips.count.saturating_add(count);
    }

    pub fn end(&mut self, job: JobId) -> Option<Overlaps> {
        // Looks first, because a write copies a part of the map.
        self.of(job)?;
        self.0.remove(&job)
    }
}

/// For each root, the last fire that has given way to a manual run, a timer or a delivery. A format of level 8.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DisplacedFires(#[serde(deserialize_with = "read_map")] OrdMap<JobId, DisplacedFire>);

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct DisplacedFire {
    pub report: Arc<Report>,
    /// When it gave way.
    pub at: UnixMs,
    /// The due time of the open run that does the same work. The message waits for its result.
    pub awaits: Option<UnixMs>,
}

impl DisplacedFires {
    /// Those that wait only for the leader.
    pub fn ready(&self) -> impl Iterator<Item = &DisplacedFire> {
        self.0.values().filter(|fire| fire.awaits.is_none())
    }

    pub fn note(&mut self, fire: DisplacedFire) {
        self.0.insert(fire.report.run.job_id, fire);
    }

    /// Takes the result of other work of the job.
    pub fn note_result(&mut self, job: JobId, due: UnixMs, is_done: bool) {
        if self.0.get(&job).is_none_or(|fire| fire.awaits != Some(due)) {
            return;
        }
        if is_done {
            self.0.remove(&job);
        } else if let Some(fire) = self.0.get_mut(&job) {
            fire.awaits = None;
        }
    }

    /// Removes the fire of this due time, and returns it.
    pub fn take(&mut self, job: JobId, due: UnixMs) -> Option<DisplacedFire> {
        self.0.get(&job).filter(|fire| fire.report.run.scheduled_at == due)?;
        self.0.remove(&job)
    }

    pub fn forget_job(&mut self, job: JobId) {
        self.0.remove(&job);
    }
}

/// Steps that were left out without a message, with the time at which they are overdue. A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LeftOutSteps(#[serde(deserialize_with = "read_map")] OrdMap<JobId, (UnixMs, Arc<Report>)>);

impl LeftOutSteps {
    pub fn overdue(&self, now: UnixMs) -> impl Iterator<Item = JobId> {
        self.0.iter().filter(move |(_, (overdue_at, _))| *overdue_at <= now).map(|(job, _)| *job)
    }

    /// Keeps the occurrence of a job that is overdue first.
    pub fn note(&mut self, overdue_at: UnixMs, report: Report) {
        let job = report.run.job_id;
        if self.0.get(&job).is_none_or(|(known, _)| overdue_at < *known) {
            self.0.insert(job, (overdue_at, Arc::new(report)));
        }
    }

    pub fn take_overdue(&mut self, job: JobId, now: UnixMs) -> Option<Arc<Report>> {
        let (_, report) = self.0.get(&job).filter(|(overdue_at, _)| *overdue_at <= now)?.clone();
        self.0.remove(&job);
        Some(report)
    }

    /// Work for this due time is done, and makes up for earlier ones.
    pub fn note_success(&mut self, job: JobId, due: UnixMs) {
        if self.0.get(&job).is_some_and(|(_, report)| report.run.scheduled_at <= due) {
            self.0.remove(&job);
        }
    }

    pub fn forget_job(&mut self, job: JobId) {
        self.0.remove(&job);
    }
}

/// The first failure of each job in each open backfill. Its remark counts all of them. A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct BackfillFailures(#[serde(deserialize_with = "read_map")] OrdMap<(RunId, JobId), Arc<Report>>);

impl BackfillFailures {
    pub fn note(&mut self, backfill: RunId, mut report: Report) {
        let key = (backfill, report.run.job_id);
        let due = report.run.scheduled_at;
        let mut count = 0;
        let mut times = Vec::new();
        if let Some(first) = self.0.get(&key)
            && let Some(Remark::Backfill { count: counted, times: named }) = &first.detail.remark
        {
            count = *counted;
            times.clone_from(named);
            // An inherited report has no times, and no real run.
            if !times.is_empty() {
                report = Report::clone(first);
            }
        }
        if times.len() < NAMED_MAX {
            times.push(due);
        }
        self.0.insert(key, Arc::new(report.with(Remark::Backfill { count: count.saturating_add(1), times })));
    }

    /// Takes over the failures that level 6 has only counted.
    pub fn inherit(&mut self, backfill: RunId, stand_in: Report, count: u64) {
        self.0.insert((backfill, stand_in.run.job_id), Arc::new(stand_in.with(Remark::Backfill { count, times: Vec::new() })));
    }

    /// Removes the reports of a backfill, and returns them.
    pub fn take(&mut self, backfill: RunId) -> Vec<Arc<Report>> {
        let own = self.0.range((backfill, JobId(i64::MIN))..=(backfill, JobId(i64::MAX)));
        let reports: Vec<Arc<Report>> = own.map(|(_, report)| report.clone()).collect();
        for report in &reports {
            self.0.remove(&(backfill, report.run.job_id));
        }
        reports
    }
}

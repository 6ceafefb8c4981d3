//! The ledger of release 1 at the end of its log: open runs, ended runs that the database may lack, and decided fires. Pure.
//!
//! `replay` applies the log to this state. This file has the state, its snapshot, and the result for the upgrade.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::formats::{Image, Job, Run};
use chrono_flow_model::{ClusterId, Epoch, JobId, Outcome, Reason, Revision, RunId, RunState, SessionId, Trigger, UnixMs, WorkerId};

/// Release 1 remembers all decided fires for at least this long before its watermark.
const REMEMBERED_MS: i64 = 60_000;

#[derive(Default)]
pub struct Ledger {
    /// The index of the entry that is being applied.
    pub index: u64,
    /// The number of the last change of a job that the ledger has read from the database.
    pub feed: u64,
    pub watermark: UnixMs,
    pub last_decision: u64,
    pub jobs: BTreeMap<JobId, Arc<Job>>,
    pub revisions: BTreeMap<(JobId, Revision), Arc<Job>>,
    /// Fires with a fate. A range of skipped fires counts with its last one.
    pub decided: BTreeSet<(UnixMs, JobId)>,
    pub open: BTreeMap<RunId, Open>,
    pub open_of_job: BTreeSet<(JobId, RunId)>,
    /// Ended runs, each with the index of its entry.
    pub unrecorded: BTreeMap<RunId, (u64, Run)>,
    pub sessions: BTreeMap<SessionId, Session>,
    /// Manual runs with an `Idempotency-Key`, and their times.
    pub keys: BTreeMap<RunId, UnixMs>,
}

/// A run that has not ended, or a fire that waits for one.
#[derive(Clone)]
pub struct Open {
    pub id: RunId,
    pub job: Arc<Job>,
    pub trigger: Trigger,
    pub retry_of: Option<RunId>,
    pub scheduled_at: UnixMs,
    pub start_at: UnixMs,
    pub attempt: u32,
    pub losses: u32,
    pub is_waiting: bool,
    pub session: Option<SessionId>,
    pub epoch: Epoch,
    pub cancel: Option<Reason>,
    /// Set if the job has changed since the decision: its new revision, or none after a deletion.
    pub heir: Option<Option<Arc<Job>>>,
}

pub struct Session {
    pub worker: WorkerId,
    pub data_dir: Uuid,
    pub has_ended: bool,
}

/// The part of a ledger that is not in the database.
#[derive(Serialize, Deserialize)]
pub struct Remains {
    pub feed: u64,
    pub watermark: UnixMs,
    /// No fire after this instant has started or was skipped. It is before the watermark if the last decided runs never reached a worker.
    pub settled_up_to: UnixMs,
    pub unrecorded: Vec<(u64, Run)>,
    /// `staged` if a worker has the run, otherwise `queued`.
    pub open: Vec<Run>,
    pub keys: Vec<(RunId, UnixMs)>,
}

impl Open {
    pub fn new(id: RunId, job: Arc<Job>, trigger: Trigger, scheduled_at: UnixMs, is_waiting: bool) -> Open {
        let (retry_of, session, cancel, heir) = (None, None, None, None);
        let start_at = scheduled_at;
        Open { id, job, trigger, retry_of, scheduled_at, start_at, attempt: 1, losses: 0, is_waiting, session, epoch: 0, cancel, heir }
    }
}

impl Run {
    /// Whether this is the first attempt of a scheduled fire that no worker has.
    pub fn is_unstarted_fire(&self) -> bool {
        self.state == RunState::Queued && matches!(self.trigger, Trigger::Schedule | Trigger::CatchUp)
    }

    pub fn closed(self, outcome: &Outcome) -> Run {
        let Outcome { state, reason, started_at, exit_code, signal, output_bytes, output_truncated, .. } = *outcome;
        let (finished_at, error) = (Some(outcome.finished_at), outcome.error.clone());
        Run { state, reason, started_at, finished_at, exit_code, signal, error, output_bytes, output_truncated, ..self }
    }
}

impl Ledger {
    pub fn of_image(image: Image) -> Result<Ledger> {
        let job = |place: u32| image.revisions.get(place as usize).cloned().context("a revision of a job is missing");
        let mut ledger = Ledger { feed: image.feed, watermark: image.watermark, last_decision: image.last_decision, ..Ledger::default() };
        ledger.revisions.extend(image.revisions.iter().map(|job| ((job.id, job.revision), job.clone())));
        for place in image.current {
            let job = job(place)?;
            ledger.jobs.insert(job.id, job);
        }
        ledger.decided.extend(image.decided.into_iter().map(|(job, at)| (at, job)));
        ledger.decided.extend(image.skipped.into_iter().map(|(job, last, _)| (last, job)));
        for run in image.open {
            ledger.put(Open {
                retry_of: run.retry_of,
                start_at: run.start_at,
                attempt: run.attempt,
                losses: run.losses,
                session: run.assigned.map(|(session, _)| session),
                epoch: run.epoch,
                cancel: run.cancel,
                heir: run.heir.map(|heir| heir.map(job).transpose()).transpose()?,
                ..Open::new(run.id, job(run.job)?, run.trigger, run.scheduled_at, false)
            });
        }
        for (id, place, trigger, scheduled_at, _) in image.waiting {
            ledger.put(Open::new(id, job(place)?, trigger, scheduled_at, true));
        }
        ledger.unrecorded.extend(image.unrecorded.into_iter().map(|(index, _, run)| (run.id, (index, run))));
        for session in image.sessions {
            let has_ended = session.ended_at.is_some();
            ledger.sessions.insert(session.id, Session { worker: session.worker, data_dir: session.data_dir, has_ended });
        }
        ledger.keys.extend(image.keys);
        Ok(ledger)
    }

    pub fn put(&mut self, run: Open) {
        self.open_of_job.insert((run.job.id, run.id));
        self.open.insert(run.id, run);
    }

    pub fn remove(&mut self, run: &Open) {
        self.open_of_job.remove(&(run.job.id, run.id));
        self.open.remove(&run.id);
    }

    pub fn open_of(&self, job: JobId) -> impl Iterator<Item = &Open> {
        let ids = self.open_of_job.range((job, RunId(Uuid::nil()))..=(job, RunId(Uuid::max())));
        ids.filter_map(|(_, id)| self.open.get(id))
    }

    /// An open run as a row of history.
    pub fn row(&self, run: &Open) -> Run {
        Run {
            id: run.id,
            job_id: run.job.id,
            job_name: run.job.name.clone(),
            job_revision: run.job.revision,
            trigger: run.trigger,
            retry_of: run.retry_of,
            scheduled_at: run.scheduled_at,
            attempt: run.attempt,
            state: if run.session.is_some() { RunState::Staged } else { RunState::Queued },
            reason: None,
            worker_id: run.session.and_then(|id| self.sessions.get(&id)).map(|session| session.worker.clone()),
            started_at: None,
            finished_at: None,
            exit_code: None,
            signal: None,
            error: None,
            output_bytes: 0,
            output_truncated: false,
            skipped_from: None,
            skipped_count: None,
        }
    }

    pub fn remains(self) -> Remains {
        let open: Vec<Run> = self.open.values().map(|run| self.row(run)).collect();
        let unstarted: BTreeSet<_> = open.iter().filter(|run| run.is_unstarted_fire()).map(|run| (run.scheduled_at, run.job_id)).collect();
        let last_settled = self.decided.iter().rev().find(|fire| !unstarted.contains(fire)).map(|(at, _)| *at);
        Remains {
            feed: self.feed,
            watermark: self.watermark,
            settled_up_to: last_settled.unwrap_or_default().max(self.watermark - REMEMBERED_MS),
            unrecorded: self.unrecorded.into_values().collect(),
            open,
            keys: self.keys.into_iter().collect(),
        }
    }
}

/// The id that release 1 gives to an attempt of a scheduled fire.
pub fn launch_id(cluster: ClusterId, job: JobId, scheduled_at: UnixMs, attempt: u32) -> RunId {
    let name = [&job.0.to_be_bytes()[..], &scheduled_at.0.to_be_bytes(), &attempt.to_be_bytes()].concat();
    RunId::at(scheduled_at, Uuid::new_v5(&cluster.0, &name).as_u128())
}

//! Snapshots: writes the whole ledger as bytes, and reads it.
//!
//! The first byte is the version. It says which levels have parts in the snapshot. A snapshot has the parts of the cluster's level, so
//! every member can read it. Members also read snapshots of earlier levels.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::level::{CALENDARS, FLOWS, OCCURRENCES, level_max};
use chrono_flow_model::notifications::rules::Overlaps;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, Epoch, JobId, JobRecord, Reason, Run, RunId, SessionId, Trigger, UnixMs};

use super::groups::Round;
use super::maps::FolderCounts;
use super::maps::densely;
use super::messages::NotificationState;
use super::packed::PackedJob;
use super::state::{
    Assignment, Floor, Forgiven, Ledger, OpenRun, Output, PartialDecision, Positions, RequestResult, Session, Waiting, change_bytes,
    name_hash,
};

/// The first byte of a snapshot of level 1. Each further level adds one.
const VERSION_OF_LEVEL_1: u8 = 4;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    #[error("the snapshot has version {0}; this program reads {VERSION_OF_LEVEL_1} to {max}", max = newest_version())]
    Version(u8),
    #[error("the snapshot can't be read: {0}")]
    Malformed(String),
}

fn newest_version() -> u8 {
    VERSION_OF_LEVEL_1 + level_max() as u8 - 1
}

#[derive(Serialize, Deserialize)]
struct Image {
    cluster: Option<ClusterId>,
    number: u64,
    level: u32,
    applied: u64,
    imported: JobId,
    has_begun: bool,
    next_job: i64,
    jobs: Vec<PackedJob>,
    requests: Vec<(Uuid, UnixMs, RequestResult)>,
    watermark: UnixMs,
    partial: Option<PartialDecision>,
    last_change: u64,
    floors: Vec<Floor>,
    open: Vec<OpenImage>,
    waiting: Vec<Waiting>,
    sessions: Vec<Arc<Session>>,
    unrecorded: Vec<(u64, u32, Arc<Run>)>,
    changes: Vec<(u64, u32, Arc<JobRecord>)>,
    recorded: Positions,
    outputs: Vec<(RunId, Output)>,
}

#[derive(Serialize, Deserialize)]
struct OpenImage {
    id: RunId,
    job: JobId,
    trigger: Trigger,
    is_by_hand: bool,
    retry_of: Option<RunId>,
    scheduled_at: UnixMs,
    start_at: UnixMs,
    attempt: u32,
    losses: u32,
    assigned: Option<AssignedImage>,
    epoch: Epoch,
    cancel: Option<Reason>,
    recalled: Option<Reason>,
}

#[derive(Serialize, Deserialize)]
struct AssignedImage {
    session: SessionId,
    epoch: Epoch,
    /// None for the current revision of the job.
    job: Option<PackedJob>,
    dies_with_lease: bool,
}

/// The part of level 2.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel2 {
    settings: Vec<(Box<str>, Box<str>, Arc<str>)>,
}

/// The part of level 3.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel3 {
    parameters: Vec<(RunId, Arc<BTreeMap<String, String>>)>,
    notifications: NotificationState,
}

/// The part of level 4.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel4 {
    forgiven: Option<Forgiven>,
    overlaps: Vec<(JobId, Overlaps)>,
}

impl Ledger {
    /// Encodes the present state later. It leaves out the largest index, or each new job would have to copy a part of that.
    #[doc(hidden)]
    pub fn encoder(&self) -> impl FnOnce() -> Vec<u8> + use<> {
        let ledger = Ledger { names: Default::default(), ..self.clone() };
        move || ledger.encode()
    }

    pub fn encode(&self) -> Vec<u8> {
        let waits = |_: &&Waiting| !mutation::is(Mutation::SnapshotWithoutWaiting);
        let image = Image {
            cluster: self.cluster,
            number: self.number,
            level: self.level,
            applied: self.applied,
            imported: self.imported,
            has_begun: self.has_begun,
            next_job: self.next_job,
            jobs: self.jobs.values().cloned().collect(),
            requests: self.requests.iter().map(|(id, (until, result))| (*id, *until, *result)).collect(),
            watermark: self.watermark,
            partial: self.partial,
            last_change: self.last_change,
            floors: self.floors.clone(),
            open: self.open.values().map(|run| self.open_image(run)).collect(),
            waiting: self.waiting.values().filter(waits).copied().collect(),
            sessions: self.sessions.values().cloned().collect(),
            unrecorded: self.unrecorded.iter().map(|((index, row), run)| (*index, *row, run.clone())).collect(),
            changes: self.changes.iter().map(|((index, row), change)| (*index, *row, change.clone())).collect(),
            recorded: self.recorded,
            outputs: self.outputs.iter().map(|(run, output)| (*run, output.clone())).collect(),
        };
        let version = VERSION_OF_LEVEL_1 + self.level() as u8 - 1;
        let bytes = postcard::to_extend(&image, vec![version]).expect("the image is plain data");
        if self.level() < 2 {
            return bytes;
        }
        let settings = self.settings.iter().map(|((kind, key), value)| (kind.clone(), key.clone(), value.clone()));
        let mut settings = Vec::from_iter(settings.chain(self.audit.as_settings()));
        settings.sort();
        let bytes = postcard::to_extend(&ImageOfLevel2 { settings }, bytes).expect("the image is plain data");
        if self.level() < 3 {
            return bytes;
        }
        let parameters = self.parameters.iter().map(|(run, parameters)| (*run, parameters.clone())).collect();
        let bytes = postcard::to_extend(&ImageOfLevel3 { parameters, notifications: self.notifications.clone() }, bytes)
            .expect("the image is plain data");
        if self.level() < 4 {
            return bytes;
        }
        let overlaps = self.notifications.overlaps.clone().into_iter().collect();
        let bytes =
            postcard::to_extend(&ImageOfLevel4 { forgiven: self.forgiven.clone(), overlaps }, bytes).expect("the image is plain data");
        if self.level() < FLOWS {
            return bytes;
        }
        let mut flows = self.flows.clone();
        if mutation::is(Mutation::SnapshotWithoutGroups) {
            flows.groups.clear();
        }
        let bytes = postcard::to_extend(&flows, bytes).expect("the image is plain data");
        if self.level() < CALENDARS {
            return bytes;
        }
        let bytes = postcard::to_extend(&self.past, bytes).expect("the image is plain data");
        if self.level() < OCCURRENCES {
            return bytes;
        }
        let mut work = self.work.clone();
        if mutation::is(Mutation::SnapshotWithoutHealth) {
            work.health = Default::default();
        }
        let timers = if mutation::is(Mutation::SnapshotWithoutTimers) { &Default::default() } else { &self.timers };
        postcard::to_extend(&(work, &self.flows.rounds, timers), bytes).expect("the image is plain data")
    }

    fn open_image(&self, run: &OpenRun) -> OpenImage {
        let assigned = run.assigned.as_ref().map(|assigned| AssignedImage {
            session: assigned.session,
            epoch: assigned.epoch,
            job: (self.jobs.get(&run.job) != Some(&assigned.job)).then(|| assigned.job.clone()),
            dies_with_lease: assigned.dies_with_lease,
        });
        OpenImage {
            id: run.id,
            job: run.job,
            trigger: run.trigger,
            is_by_hand: run.is_by_hand,
            retry_of: run.retry_of,
            scheduled_at: run.scheduled_at,
            start_at: run.start_at,
            attempt: run.attempt,
            losses: run.losses,
            assigned,
            epoch: run.epoch,
            cancel: run.cancel,
            recalled: run.recalled,
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Ledger, SnapshotError> {
        let mut ledger = Ledger::decode_parts(bytes)?;
        ledger.index_flows();
        ledger.index_calendars();
        ledger.count_jobs();
        ledger.timers.index();
        Ok(ledger)
    }

    fn decode_parts(bytes: &[u8]) -> Result<Ledger, SnapshotError> {
        let malformed = |error: postcard::Error| SnapshotError::Malformed(error.to_string());
        let (version, body) = bytes.split_first().ok_or(SnapshotError::Malformed("it is empty".into()))?;
        if !(VERSION_OF_LEVEL_1..=newest_version()).contains(version) {
            return Err(SnapshotError::Version(*version));
        }
        let (image, rest) = postcard::take_from_bytes::<Image>(body).map_err(malformed)?;
        let mut ledger = Ledger::of_image(image)?;
        if ledger.level() != u32::from(version - VERSION_OF_LEVEL_1) + 1 {
            return Err(SnapshotError::Malformed(format!("version {version} does not match level {}", ledger.level())));
        }
        if ledger.level() < 2 {
            return Ok(ledger);
        }
        let (image, rest) = postcard::take_from_bytes::<ImageOfLevel2>(rest).map_err(malformed)?;
        image.settings.into_iter().for_each(|(kind, key, value)| drop(ledger.store(&kind, &key, Some(value))));
        if ledger.level() < 3 {
            return Ok(ledger);
        }
        let (image, rest) = postcard::take_from_bytes::<ImageOfLevel3>(rest).map_err(malformed)?;
        (ledger.parameters, ledger.notifications) = (image.parameters.into_iter().collect(), image.notifications);
        if ledger.level() < 4 {
            return Ok(ledger);
        }
        let (image, rest) = postcard::take_from_bytes::<ImageOfLevel4>(rest).map_err(malformed)?;
        (ledger.forgiven, ledger.notifications.overlaps) = (image.forgiven, image.overlaps.into_iter().collect());
        if ledger.level() >= OCCURRENCES {
            let rounds: BTreeMap<RunId, Arc<Round>>;
            (ledger.flows, ledger.past, ledger.work, rounds, ledger.timers) = postcard::from_bytes(rest).map_err(malformed)?;
            ledger.flows.rounds = rounds.into_iter().collect();
        } else if ledger.level() >= CALENDARS {
            (ledger.flows, ledger.past) = postcard::from_bytes(rest).map_err(malformed)?;
        } else if ledger.level() >= FLOWS {
            ledger.flows = postcard::from_bytes(rest).map_err(malformed)?;
        }
        Ok(ledger)
    }

    fn of_image(image: Image) -> Result<Ledger, SnapshotError> {
        let jobs_bytes = image.jobs.iter().map(|job| job.bytes() as u64).sum();
        let mut names: Vec<_> = image.jobs.iter().map(PackedJob::head).map(|head| (name_hash(head.name), head.id)).collect();
        // In random order, each insert would miss the cache. In full order, the nodes would stay half empty.
        names.sort_unstable_by_key(|(hash, id)| (hash >> 52, *id));
        let mut ledger = Ledger {
            cluster: image.cluster,
            number: image.number,
            level: image.level,
            applied: image.applied,
            imported: image.imported,
            has_begun: image.has_begun,
            next_job: image.next_job,
            requests_by_age: image.requests.iter().map(|(id, until, _)| ((*until, *id), ())).collect(),
            requests: image.requests.into_iter().map(|(id, until, result)| (id, (until, result))).collect(),
            watermark: image.watermark,
            partial: image.partial,
            last_change: image.last_change,
            floors: image.floors,
            waiting_runs: image.waiting.iter().map(|fire| (fire.id, (fire.job, fire.scheduled_at))).collect(),
            waiting: image.waiting.into_iter().map(|fire| ((fire.job, fire.scheduled_at, fire.id), fire)).collect(),
            sessions: image.sessions.into_iter().map(|session| (session.id, session)).collect(),
            unrecorded_counts: FolderCounts::of(image.unrecorded.iter().map(|(_, _, run)| &*run.job_name)),
            unrecorded_runs: image.unrecorded.iter().map(|(index, row, run)| (run.id, (*index, *row))).collect(),
            unrecorded: image.unrecorded.into_iter().map(|(index, row, run)| ((index, row), run)).collect(),
            changes_bytes: image.changes.iter().map(|(_, _, change)| change_bytes(change)).sum(),
            changes: image.changes.into_iter().map(|(index, row, change)| ((index, row), change)).collect(),
            recorded: image.recorded,
            outputs: image.outputs.into_iter().collect(),
            configured_bytes: jobs_bytes,
            jobs_bytes,
            names: names.into_iter().collect(),
            jobs: densely(image.jobs).map(|job| (job.head().id, job)).collect(),
            ..Ledger::default()
        };
        for run in image.open {
            let run = ledger.open_run_of(run)?;
            ledger.open_of_job.insert((run.job, run.id), ());
            ledger.open.insert(run.id, Arc::new(run));
        }
        Ok(ledger)
    }

    fn open_run_of(&self, image: OpenImage) -> Result<OpenRun, SnapshotError> {
        let assigned = match image.assigned {
            None => None,
            Some(AssignedImage { session, epoch, job, dies_with_lease }) => {
                let missing = || SnapshotError::Malformed(format!("run {} belongs to job {}, which is missing", image.id, image.job));
                let job = job.or_else(|| self.jobs.get(&image.job).cloned()).ok_or_else(missing)?;
                Some(Assignment { session, epoch, job, dies_with_lease })
            }
        };
        Ok(OpenRun {
            id: image.id,
            job: image.job,
            trigger: image.trigger,
            is_by_hand: image.is_by_hand,
            retry_of: image.retry_of,
            scheduled_at: image.scheduled_at,
            start_at: image.start_at,
            attempt: image.attempt,
            losses: image.losses,
            assigned,
            epoch: image.epoch,
            cancel: image.cancel,
            recalled: image.recalled,
        })
    }
}

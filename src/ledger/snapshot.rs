//! Snapshots: writes the whole ledger as bytes, and reads it.
//!
//! The first byte is the version. It says which levels have parts in the snapshot. A snapshot has the parts of the cluster's level, so
//! every member can read it. Members also read snapshots of earlier levels.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::level::{self, level_max};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, Epoch, JobId, JobRecord, Reason, Run, RunId, SessionId, Trigger, UnixMs};

use super::apply::{build_indexes, restore_setting};
use super::backfills::Backfills;
use super::coverage::Coverage;
use super::groups::Round;
use super::inherited::{AdoptedRuns, LostTimers};
use super::maps::{FolderCounts, densely, read_map};
use super::messages::{ClusterAlarms, Details, Outbox};
use super::occurrences::deadline::Watches;
use super::occurrences::{
    Alarms, BackfillFailures, Digests, DisplacedFires, EndedRepairs, Healths, LeftOutSteps, Needed, OverlapSkips, Troubles, UndoneTimes,
};
use super::open_run::{Assignment, OpenRun, Waiting};
use super::packed::PackedJob;
use super::repair_queue::{OpenRepair, RepairQueue};
use super::retries::Retries;
use super::state::{Floor, Forgiven, Ledger, Output, PartialDecision, Positions, RequestResult, Session, change_bytes, name_hash};
use super::ties::TieIndex;
use super::timers::TimerState;
use super::zones::EarlierZones;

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
    #[serde(deserialize_with = "read_map")]
    troubles: Troubles,
    outbox: Outbox,
    cluster_alarms: ClusterAlarms,
}

/// The part of level 4.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel4 {
    forgiven: Option<Forgiven>,
    overlap_skips: OverlapSkips,
}

/// The part of level 6. That of level 5 is the `FlowState`.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel6 {
    backfills: Backfills,
    coverage: Coverage,
}

/// The part of level 7.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel7 {
    health: Healths,
    needed: Needed,
    repairs: EndedRepairs,
    digests: Digests,
    lost_timers: LostTimers,
    retries: Retries,
    alarms: Alarms,
    left_out_steps: LeftOutSteps,
    backfill_failures: BackfillFailures,
    #[serde(deserialize_with = "read_map")]
    details: Details,
    zones: EarlierZones,
    ties: TieIndex,
    adopted: AdoptedRuns,
    watches: Watches,
    broken: Option<(UnixMs, Box<str>)>,
    rounds: BTreeMap<RunId, Arc<Round>>,
    timers: TimerState,
}

/// The part of level 8.
#[derive(Serialize, Deserialize)]
struct ImageOfLevel8 {
    repairs: BTreeMap<RunId, Arc<OpenRepair>>,
    undone_times: UndoneTimes,
    displaced_fires: DisplacedFires,
}

impl Ledger {
    /// Encodes the present state later. It leaves out the largest index, or each new job would have to copy a part of that.
    #[doc(hidden)]
    pub fn encoder(&self) -> impl FnOnce() -> Vec<u8> + use<> {
        let ledger = Ledger { names: Default::default(), ..self.clone() };
        move || ledger.encode()
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION_OF_LEVEL_1 + self.level() as u8 - 1];
        append(&mut bytes, &image_of_level_1(self));
        if self.level() >= level::SETTINGS {
            let settings = self.settings.iter().map(|((kind, key), value)| (kind.clone(), key.clone(), value.clone()));
            let mut settings = Vec::from_iter(settings.chain(self.audit.as_settings()));
            settings.sort();
            append(&mut bytes, &ImageOfLevel2 { settings });
        }
        if self.level() >= level::MESSAGES {
            let image = ImageOfLevel3 {
                parameters: self.parameters.iter().map(|(run, parameters)| (*run, parameters.clone())).collect(),
                troubles: self.alarms.troubles().clone(),
                outbox: self.outbox.clone(),
                cluster_alarms: self.cluster_alarms.clone(),
            };
            append(&mut bytes, &image);
        }
        if self.level() >= level::FORGIVEN_CLOCKS {
            append(&mut bytes, &ImageOfLevel4 { forgiven: self.forgiven.clone(), overlap_skips: self.overlap_skips.clone() });
        }
        if self.level() >= level::FLOWS {
            append(&mut bytes, &self.flows.image());
        }
        if self.level() >= level::CALENDARS {
            append(&mut bytes, &ImageOfLevel6 { backfills: self.backfills.clone(), coverage: self.coverage.clone() });
        }
        if self.level() >= level::OCCURRENCES {
            append(&mut bytes, &image_of_level_7(self));
        }
        if self.level() >= level::QUEUED_REPAIRS {
            append(&mut bytes, &image_of_level_8(self));
        }
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<Ledger, SnapshotError> {
        let mut ledger = decode_parts(bytes)?;
        build_indexes(&mut ledger);
        Ok(ledger)
    }
}

fn append(bytes: &mut Vec<u8>, part: &impl Serialize) {
    postcard::to_extend(part, bytes).expect("the image is plain data");
}

fn image_of_level_1(ledger: &Ledger) -> Image {
    let waits = |_: &&Waiting| !mutation::is(Mutation::SnapshotWithoutWaiting);
    Image {
        cluster: ledger.cluster,
        number: ledger.number,
        level: ledger.level,
        applied: ledger.applied,
        imported: ledger.imported,
        has_begun: ledger.has_begun,
        next_job: ledger.next_job,
        jobs: ledger.jobs.values().cloned().collect(),
        requests: ledger.requests.iter().map(|(id, (until, result))| (*id, *until, *result)).collect(),
        watermark: ledger.watermark,
        partial: ledger.partial,
        last_change: ledger.last_change,
        floors: ledger.floors.clone(),
        open: ledger.open.values().map(|run| open_image(ledger, run)).collect(),
        waiting: ledger.waiting.values().filter(waits).copied().collect(),
        sessions: ledger.sessions.values().cloned().collect(),
        unrecorded: ledger.unrecorded.iter().map(|((index, row), run)| (*index, *row, run.clone())).collect(),
        changes: ledger.changes.iter().map(|((index, row), change)| (*index, *row, change.clone())).collect(),
        recorded: ledger.recorded,
        outputs: ledger.outputs.iter().map(|(run, output)| (*run, output.clone())).collect(),
    }
}

fn open_image(ledger: &Ledger, run: &OpenRun) -> OpenImage {
    let assigned = run.assigned.as_ref().map(|assigned| AssignedImage {
        session: assigned.session,
        epoch: assigned.epoch,
        job: (ledger.jobs.get(&run.job) != Some(&assigned.job)).then(|| assigned.job.clone()),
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

fn image_of_level_7(ledger: &Ledger) -> ImageOfLevel7 {
    let mut image = ImageOfLevel7 {
        health: ledger.health.clone(),
        needed: ledger.needed.clone(),
        repairs: ledger.repairs.clone(),
        digests: ledger.digests.clone(),
        lost_timers: ledger.lost_timers.clone(),
        retries: ledger.retries.clone(),
        alarms: ledger.alarms.clone(),
        left_out_steps: ledger.left_out_steps.clone(),
        backfill_failures: ledger.backfill_failures.clone(),
        details: ledger.outbox.details().clone(),
        zones: ledger.zones.clone(),
        ties: ledger.ties.clone(),
        adopted: ledger.adopted.clone(),
        watches: ledger.watches.clone(),
        broken: ledger.broken.clone(),
        rounds: ledger.flows.rounds().clone().into_iter().collect(),
        timers: ledger.timers.clone(),
    };
    if mutation::is(Mutation::SnapshotWithoutHealth) {
        image.health = Healths::default();
    }
    if mutation::is(Mutation::SnapshotWithoutTimers) {
        image.timers = TimerState::default();
    }
    image
}

fn image_of_level_8(ledger: &Ledger) -> ImageOfLevel8 {
    ImageOfLevel8 {
        repairs: ledger.repair_queue.image(),
        undone_times: ledger.undone_times.clone(),
        displaced_fires: ledger.displaced_fires.clone(),
    }
}

/// Reads the next part, and moves `rest` past it.
fn take<T: DeserializeOwned>(rest: &mut &[u8]) -> Result<T, SnapshotError> {
    let (part, after) = postcard::take_from_bytes(rest).map_err(|error| SnapshotError::Malformed(error.to_string()))?;
    *rest = after;
    Ok(part)
}

fn decode_parts(bytes: &[u8]) -> Result<Ledger, SnapshotError> {
    let (version, mut rest) = bytes.split_first().ok_or(SnapshotError::Malformed("it is empty".into()))?;
    if !(VERSION_OF_LEVEL_1..=newest_version()).contains(version) {
        return Err(SnapshotError::Version(*version));
    }
    let mut ledger = of_image(take(&mut rest)?)?;
    if ledger.level() != u32::from(version - VERSION_OF_LEVEL_1) + 1 {
        return Err(SnapshotError::Malformed(format!("version {version} does not match level {}", ledger.level())));
    }
    if ledger.level() >= level::SETTINGS {
        let ImageOfLevel2 { settings } = take(&mut rest)?;
        for (kind, key, value) in settings {
            restore_setting(&mut ledger, &kind, &key, value);
        }
    }
    if ledger.level() >= level::MESSAGES {
        let image: ImageOfLevel3 = take(&mut rest)?;
        ledger.parameters = image.parameters.into_iter().collect();
        ledger.alarms = Alarms::default().with_troubles(image.troubles);
        ledger.outbox = image.outbox;
        ledger.cluster_alarms = image.cluster_alarms;
    }
    if ledger.level() >= level::FORGIVEN_CLOCKS {
        ImageOfLevel4 { forgiven: ledger.forgiven, overlap_skips: ledger.overlap_skips } = take(&mut rest)?;
    }
    if ledger.level() >= level::FLOWS {
        ledger.flows = take(&mut rest)?;
    }
    if ledger.level() >= level::CALENDARS {
        ImageOfLevel6 { backfills: ledger.backfills, coverage: ledger.coverage } = take(&mut rest)?;
    }
    if ledger.level() >= level::OCCURRENCES {
        restore_level_7(&mut ledger, take(&mut rest)?);
    }
    if ledger.level() >= level::QUEUED_REPAIRS {
        restore_level_8(&mut ledger, take(&mut rest)?);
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
        let run = open_run_of(&ledger, run)?;
        ledger.open_of_job.insert((run.job, run.id), ());
        ledger.open.insert(run.id, Arc::new(run));
    }
    Ok(ledger)
}

fn open_run_of(ledger: &Ledger, image: OpenImage) -> Result<OpenRun, SnapshotError> {
    let assigned = match image.assigned {
        None => None,
        Some(AssignedImage { session, epoch, job, dies_with_lease }) => {
            let missing = || SnapshotError::Malformed(format!("run {} belongs to job {}, which is missing", image.id, image.job));
            let job = job.or_else(|| ledger.jobs.get(&image.job).cloned()).ok_or_else(missing)?;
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

fn restore_level_7(ledger: &mut Ledger, image: ImageOfLevel7) {
    ledger.health = image.health;
    ledger.needed = image.needed;
    ledger.repairs = image.repairs;
    ledger.digests = image.digests;
    ledger.lost_timers = image.lost_timers;
    ledger.retries = image.retries;
    ledger.alarms = image.alarms.with_troubles(ledger.alarms.troubles().clone());
    ledger.left_out_steps = image.left_out_steps;
    ledger.backfill_failures = image.backfill_failures;
    ledger.outbox.restore_details(image.details);
    ledger.zones = image.zones;
    ledger.ties = image.ties;
    ledger.adopted = image.adopted;
    ledger.watches = image.watches;
    ledger.broken = image.broken;
    for (flow, round) in image.rounds {
        ledger.flows.put_round(flow, round);
    }
    ledger.timers = image.timers;
}

fn restore_level_8(ledger: &mut Ledger, image: ImageOfLevel8) {
    ledger.repair_queue = RepairQueue::of_image(image.repairs);
    ledger.undone_times = image.undone_times;
    ledger.displaced_fires = image.displaced_fires;
}

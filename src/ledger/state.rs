//! The state of the ledger. All maps share their structure with their clones, so a clone is a cheap snapshot.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::settings::{DRAINED, FOLDER, Setting};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{
    ClusterId, Folder, Job, JobId, JobRecord, PausedBy, Revision, Run, RunId, RunState, SessionId, Trigger, UnixMs, WorkerId,
};

use super::audit::AuditLog;
use super::backfills::Backfills;
use super::calendars::Calendars;
use super::command::{Lane, Request, Unfit, Written};
use super::coverage::Coverage;
use super::groups::FlowState;
use super::inherited::{AdoptedRuns, LostTimers};
use super::maps::{FolderCounts, SettingKey, Tree};
use super::messages::{ClusterAlarms, Outbox};
use super::occurrences::deadline::Watches;
use super::occurrences::{
    Alarms, BackfillFailures, Digests, DisplacedFires, EndedRepairs, Healths, LeftOutSteps, Needed, OverlapSkips, UndoneTimes,
};
use super::open_run::{OpenRun, Waiting};
use super::packed::PackedJob;
use super::repair_queue::RepairQueue;
use super::retries::Retries;
use super::teams::Teams;
use super::ties::TieIndex;
use super::timers::TimerState;
use super::zones::EarlierZones;

pub type Jobs = OrdMap<JobId, PackedJob>;
pub type SettingsMap = OrdMap<(Box<str>, Box<str>), Arc<str>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ledger {
    pub(super) cluster: Option<ClusterId>,
    /// The number of this ledger. Each founding takes a higher one (PROTOCOL C7).
    pub(super) number: u64,
    /// The level that all members support (`Command::Raise`). 0 means 1.
    pub(super) level: u32,
    /// The index of the last applied entry.
    pub(super) applied: u64,

    /// The id up to which jobs are imported. Deciding begins after the last import (PROTOCOL A5).
    pub(super) imported: JobId,
    pub(super) has_begun: bool,
    pub(super) next_job: i64,
    pub(super) jobs: Jobs,
    /// Jobs by the hash of their names.
    pub(super) names: OrdSet<(u64, JobId)>,
    /// The size of all jobs and settings.
    pub(super) configured_bytes: u64,
    pub(super) jobs_bytes: u64,
    /// Configuration other than jobs, by kind and key.
    pub(super) settings: SettingsMap,
    pub(super) audit: AuditLog,
    /// The number of settings that are targets of notifications. The end of each run asks for it.
    pub(super) targets_len: usize,
    /// The results of recent requests (PROTOCOL A3), with the time when each is forgotten.
    pub(super) requests: Tree<Uuid, (UnixMs, RequestResult)>,
    pub(super) requests_by_age: Tree<(UnixMs, Uuid), ()>,

    /// All fires of all jobs up to this instant are decided.
    pub(super) watermark: UnixMs,
    /// Set while parts of a decision are missing.
    pub(super) partial: Option<PartialDecision>,
    /// The index of the last entry that decided anything or changed a job (PROTOCOL B2).
    pub(super) last_change: u64,
    /// The fires that were already decided when the watermark was set back (PROTOCOL H4).
    pub(super) floors: Vec<Floor>,
    pub(super) forgiven: Option<Forgiven>,

    pub(super) open: Tree<RunId, Arc<OpenRun>>,
    pub(super) open_of_job: Tree<(JobId, RunId), ()>,
    pub(super) waiting: OrdMap<(JobId, UnixMs, RunId), Waiting>,
    pub(super) waiting_runs: OrdMap<RunId, (JobId, UnixMs)>,
    /// Parameters of runs: the given ones while a run is open or waits, and all of them from its end until it is recorded.
    pub(super) parameters: OrdMap<RunId, Arc<BTreeMap<String, String>>>,
    pub(super) sessions: OrdMap<SessionId, Arc<Session>>,

    /// Closed and skipped runs that are not in the database yet, by index and position in the entry.
    pub(super) unrecorded: Tree<(u64, u32), Arc<Run>>,
    pub(super) unrecorded_runs: Tree<RunId, (u64, u32)>,
    pub(super) unrecorded_counts: FolderCounts,
    /// Changes of jobs that are not in the database yet.
    pub(super) changes: Tree<(u64, u32), Arc<JobRecord>>,
    pub(super) changes_bytes: u64,
    /// The position of each lane in the database.
    pub(super) recorded: Positions,
    /// Recorded runs whose output is not in the database yet.
    pub(super) outputs: OrdMap<RunId, Output>,

    // Each of these parts owns its maps. Rules change them only through its methods.
    pub(super) ties: TieIndex,
    pub(super) flows: FlowState,
    pub(super) retries: Retries,
    pub(super) timers: TimerState,
    pub(super) backfills: Backfills,
    pub(super) coverage: Coverage,
    pub(super) zones: EarlierZones,
    pub(super) adopted: AdoptedRuns,
    pub(super) lost_timers: LostTimers,

    pub(super) health: Healths,
    pub(super) alarms: Alarms,
    pub(super) overlap_skips: OverlapSkips,
    pub(super) undone_times: UndoneTimes,
    pub(super) displaced_fires: DisplacedFires,
    pub(super) left_out_steps: LeftOutSteps,
    pub(super) backfill_failures: BackfillFailures,
    pub(super) digests: Digests,
    pub(super) watches: Watches,
    pub(super) needed: Needed,
    pub(super) repairs: EndedRepairs,
    pub(super) repair_queue: RepairQueue,

    pub(super) outbox: Outbox,
    pub(super) cluster_alarms: ClusterAlarms,

    // These follow from the settings.
    pub(super) calendars: Calendars,
    pub(super) teams: Teams,

    /// The last invariant that did not hold, with the time.
    pub(super) broken: Option<(UnixMs, Box<str>)>,
}

/// A decision with missing parts: all jobs up to `up_to` are decided up to `to`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartialDecision {
    pub to: UnixMs,
    pub up_to: JobId,
}

/// Jobs up to this id may have fired up to this instant, although the watermark is earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Floor {
    pub until: UnixMs,
    pub up_to: JobId,
}

/// The newest forgiveness.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Forgiven {
    /// Counts them, from 1.
    pub(super) round: u32,
    /// The index of its entry.
    pub index: u64,
    /// The instants after this one are decided again.
    pub from: UnixMs,
    /// Open runs that a worker got by a wrong clock. They may have started, although their time has not come (PROTOCOL D1).
    pub(super) early: OrdSet<RunId>,
}

/// The result of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RequestResult {
    Run(RunId),
    Job(Written),
    /// The request was refused, because the job had this revision.
    Stale(Revision),
    NameTaken(JobId),
    NoSuchJob,
    Done,
    /// Level 5, like the next one.
    Unfit(Unfit),
    /// Like `Done`, but kept as long as the result of a run.
    Resumed,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Positions {
    pub changes: u64,
    pub runs: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Output {
    pub worker: WorkerId,
    /// The index at which the run was closed.
    pub closed_at: u64,
}

/// A session of a worker. A closed session is kept while a run refers to it, because only its worker knows what happened to that run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Session {
    pub id: SessionId,
    pub worker: WorkerId,
    pub data_dir: Uuid,
    pub address: String,
    pub labels: BTreeMap<String, String>,
    pub slots: u32,
    pub opened_at: UnixMs,
    /// The time at which the session was closed.
    pub ended_at: Option<UnixMs>,
}

impl Ledger {
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }
    pub fn number(&self) -> u64 {
        self.number
    }
    /// The number of a ledger is the time of its founding (PROTOCOL C7).
    #[doc(hidden)]
    pub fn founded_at(&self) -> UnixMs {
        UnixMs(self.number as i64)
    }
    pub fn level(&self) -> u32 {
        self.level.max(1)
    }
    pub fn applied(&self) -> u64 {
        self.applied
    }

    // ---- configuration

    /// Whether the import of jobs is complete. Until then, nothing is decided or changed.
    pub fn has_begun(&self) -> bool {
        self.has_begun
    }
    pub fn imported(&self) -> JobId {
        self.imported
    }
    /// All jobs with ids greater than `after`, in order.
    pub fn jobs_after(&self, after: JobId) -> impl Iterator<Item = &PackedJob> {
        self.jobs.range((std::ops::Bound::Excluded(after), std::ops::Bound::Unbounded)).map(|(_, job)| job)
    }
    /// All jobs. As long as none has changed, it is the same map (`ptr_eq`).
    pub fn all_jobs(&self) -> &Jobs {
        &self.jobs
    }
    /// The jobs that differ from those in an earlier `all_jobs`. Skips what both share.
    pub fn changed_since(&self, earlier: &Jobs) -> impl Iterator<Item = JobId> {
        earlier.diff(&self.jobs).map(|change| match change {
            DiffItem::Add(id, _) | DiffItem::Remove(id, _) | DiffItem::Update { new: (id, _), .. } => *id,
        })
    }
    pub fn job_count(&self) -> usize {
        self.jobs.len()
    }
    #[doc(hidden)]
    pub fn jobs_bytes(&self) -> u64 {
        self.jobs_bytes
    }
    pub fn has_job(&self, id: JobId) -> bool {
        self.jobs.contains_key(&id)
    }
    pub fn packed_job(&self, id: JobId) -> Option<&PackedJob> {
        self.jobs.get(&id)
    }
    /// The current revision of a job, parsed for this call.
    pub fn job(&self, id: JobId) -> Option<Job> {
        self.jobs.get(&id).map(PackedJob::unpack)
    }
    pub fn job_named(&self, name: &str) -> Option<&PackedJob> {
        let hash = name_hash(name);
        let first = self.names.get_next(&(hash, JobId(i64::MIN))).filter(|(its, _)| *its == hash)?;
        let same = self.names.range(*first..=(hash, JobId(i64::MAX)));
        same.filter_map(|(_, id)| self.jobs.get(id)).find(|job| job.head().name == name)
    }
    /// Whether a job with this id exists or has existed.
    pub fn job_existed(&self, id: JobId) -> bool {
        id.0 >= 1 && id.0 < self.next_job
    }
    /// Whether this worker is drained at a user's request.
    pub fn is_drained(&self, worker: &WorkerId) -> bool {
        !self.settings.is_empty() && self.setting(DRAINED.name, &worker.0).is_some()
    }
    /// The paths of the folders with settings.
    #[doc(hidden)]
    pub fn folder_paths(&self) -> impl Iterator<Item = &str> {
        self.settings_of(FOLDER.name).map(|(path, _)| path).chain(self.teams.jobs.keys().map(|path| &**path))
    }
    /// Folders with settings, by path.
    pub fn folders(&self) -> impl Iterator<Item = (&str, Folder)> {
        // If a later version wrote the settings and this one can't read them, they have no effect here.
        self.settings_of(FOLDER.name).map(|(path, value)| (path, serde_json::from_str(value).unwrap_or_default()))
    }
    /// The pause that applies to a job with this name. Of several, the one that ends last.
    pub fn paused_by(&self, name: &str) -> Option<PausedBy> {
        if self.settings.is_empty() {
            return None;
        }
        let pause = |folder: &str| self.value(FOLDER, folder)?.pause;
        let paused = folders_of(name).filter_map(|folder| Some((folder, pause(folder)?)));
        let last = paused.max_by_key(|(_, pause)| pause.until.unwrap_or(UnixMs::MAX))?;
        Some(PausedBy { folder: last.0.to_owned(), reason: last.1.reason, until: last.1.until })
    }
    /// The instant up to which the fires of a job are skipped because a folder is paused.
    pub fn paused_until(&self, name: &str) -> Option<UnixMs> {
        self.paused_by(name).map(|pause| pause.until.unwrap_or(UnixMs::MAX))
    }
    /// Whether a job or one of its folders is paused at this time.
    #[doc(hidden)]
    pub fn is_paused(&self, job: &PackedJob, at: UnixMs) -> bool {
        !job.head().is_enabled || self.paused_until(job.head().name).is_some_and(|until| at < until)
    }
    pub fn setting(&self, kind: &str, key: &str) -> Option<&Arc<str>> {
        self.settings.get(&SettingKey(kind, key))
    }
    /// The value of a setting. None if it is missing, or can't be read.
    #[doc(hidden)]
    pub fn value<V: DeserializeOwned, W>(&self, kind: Setting<V, W>, key: &str) -> Option<V> {
        serde_json::from_str(self.setting(kind.name, key)?).ok()
    }
    /// All settings. As long as none has changed, it is the same map (`ptr_eq`).
    #[doc(hidden)]
    pub fn all_settings(&self) -> &SettingsMap {
        &self.settings
    }
    /// All settings of a kind, by key.
    #[doc(hidden)]
    pub fn settings_of(&self, wanted: &'static str) -> impl Iterator<Item = (&str, &Arc<str>)> {
        let found = self.settings.range(SettingKey(wanted, "")..).take_while(move |((kind, _), _)| **kind == *wanted);
        found.map(|((_, key), value)| (&**key, value))
    }

    /// Whether this request was applied before, and is still remembered (PROTOCOL A3).
    pub fn has_made(&self, request: &Request) -> bool {
        self.requests.get(&request.id).is_some_and(|(until, _)| *until >= self.watermark)
    }

    // ---- deciding

    pub fn watermark(&self) -> UnixMs {
        self.watermark
    }
    /// The decision of which parts are still missing.
    pub fn half(&self) -> Option<PartialDecision> {
        self.partial
    }
    /// The index of the last entry that decided anything or changed a job. 0 if there was none.
    pub fn last_change(&self) -> u64 {
        self.last_change
    }
    /// The instant up to which this job's fires are decided. The current revision applies to later ones (PROTOCOL B3, B4).
    pub fn decided_up_to(&self, job: JobId) -> UnixMs {
        let by_parts = self.partial.filter(|partial| job <= partial.up_to && !mutation::is(Mutation::HalfNotNoted));
        by_parts.map_or(self.watermark, |partial| partial.to).max(self.floor(job))
    }
    /// The instant up to which this job may have fired because of a wrong clock (PROTOCOL H4). For other jobs, it is before the watermark.
    pub fn floor(&self, job: JobId) -> UnixMs {
        let floors = self.floors.iter().filter(|floor| job <= floor.up_to && !mutation::is(Mutation::NoFloor));
        floors.map(|floor| floor.until).max().unwrap_or(UnixMs(i64::MIN))
    }
    pub fn floors(&self) -> &[Floor] {
        &self.floors
    }

    // ---- runs

    pub fn open_runs(&self) -> impl Iterator<Item = &Arc<OpenRun>> {
        self.open.values()
    }
    pub fn open_runs_len(&self) -> usize {
        self.open.len()
    }
    pub fn open_run(&self, id: RunId) -> Option<&Arc<OpenRun>> {
        self.open.get(&id)
    }
    /// Open runs of one job.
    pub fn open_runs_of(&self, job: JobId) -> impl DoubleEndedIterator<Item = &Arc<OpenRun>> {
        self.open_of_job.range((job, RunId(Uuid::nil()))..=(job, RunId(Uuid::max()))).filter_map(|((_, run), ())| self.open.get(run))
    }
    /// The waiting fires of all jobs.
    pub fn waiting(&self) -> impl Iterator<Item = &Waiting> {
        self.waiting.values()
    }
    pub fn waiting_run(&self, id: RunId) -> Option<&Waiting> {
        let (job, at) = self.waiting_runs.get(&id)?;
        self.waiting.get(&(*job, *at, id))
    }
    /// The waiting fires of one job, by instant.
    pub fn waiting_of(&self, job: JobId) -> impl DoubleEndedIterator<Item = &Waiting> {
        let its_own = (job, UnixMs(i64::MIN), RunId(Uuid::nil()))..=(job, UnixMs(i64::MAX), RunId(Uuid::max()));
        (!self.waiting.is_empty()).then(|| self.waiting.range(its_own)).into_iter().flatten().map(|(_, waiting)| waiting)
    }
    /// Whether the run's session is closed, so that only its silent worker knows what happened to it.
    pub fn is_unreachable(&self, run: &OpenRun) -> bool {
        run.assigned.as_ref().is_some_and(|assigned| self.session(assigned.session).is_none())
    }

    // ---- sessions

    /// Open sessions.
    pub fn sessions(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.sessions.values().filter(|session| session.ended_at.is_none())
    }
    /// The number of open and closed sessions.
    #[doc(hidden)]
    pub fn sessions_len(&self) -> usize {
        self.sessions.len()
    }
    /// The sessions that were opened, closed or forgotten since an earlier state.
    #[doc(hidden)]
    pub fn sessions_changed_since(&self, earlier: &Ledger) -> impl Iterator<Item = SessionId> {
        earlier.sessions.diff(&self.sessions).map(|change| match change {
            DiffItem::Add(id, _) | DiffItem::Remove(id, _) | DiffItem::Update { new: (id, _), .. } => *id,
        })
    }
    /// An open session.
    pub fn session(&self, id: SessionId) -> Option<&Arc<Session>> {
        self.sessions.get(&id).filter(|session| session.ended_at.is_none())
    }
    /// Closed sessions that are still remembered.
    pub fn ended_sessions(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.sessions.values().filter(|session| session.ended_at.is_some())
    }
    /// An open or closed session.
    pub fn any_session(&self, id: SessionId) -> Option<&Arc<Session>> {
        self.sessions.get(&id)
    }
    /// The last session in this data directory, open or closed. None if it is forgotten.
    pub fn newest_session(&self, data_dir: Uuid) -> Option<SessionId> {
        self.sessions.values().filter(|session| session.data_dir == data_dir).map(|session| session.id).max()
    }

    // ---- the record

    /// Runs that are not in the database yet, oldest first, with their index.
    pub fn unrecorded(&self) -> impl DoubleEndedIterator<Item = (u64, &Arc<Run>)> {
        self.unrecorded_up_to(u64::MAX)
    }
    /// Like `unrecorded`, but only those up to this index.
    pub fn unrecorded_up_to(&self, index: u64) -> impl DoubleEndedIterator<Item = (u64, &Arc<Run>)> {
        self.unrecorded.range(..=(index, u32::MAX)).map(|((index, _), run)| (*index, run))
    }
    /// Like `unrecorded`, but only those after this index.
    pub fn unrecorded_after(&self, index: u64) -> impl Iterator<Item = &Arc<Run>> {
        self.unrecorded.range((index.saturating_add(1), 0)..).map(|(_, run)| run)
    }
    pub fn unrecorded_len(&self) -> u64 {
        self.unrecorded.len() as u64
    }
    /// The number of those in the top folder of this job.
    #[doc(hidden)]
    pub fn unrecorded_beside(&self, job: JobId) -> u64 {
        self.packed_job(job).map_or(0, |job| self.unrecorded_counts.beside(job.head().name))
    }
    /// Changes that are not in the database yet, oldest first, with their index.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = (u64, &Arc<JobRecord>)> {
        self.changes.iter().map(|((index, _), change)| (*index, change))
    }
    pub fn changes_bytes(&self) -> u64 {
        self.changes_bytes
    }
    /// The index of the newest change of a job.
    pub fn newest_change(&self) -> u64 {
        self.changes.last().map_or(self.recorded.changes, |((index, _), _)| *index)
    }
    /// The index up to which the database has this lane.
    pub fn recorded_up_to(&self, lane: Lane) -> u64 {
        match lane {
            Lane::Changes => self.recorded.changes,
            Lane::Runs => self.recorded.runs,
        }
    }
    /// Recorded runs whose output is not in the database yet.
    pub fn missing_outputs(&self) -> impl Iterator<Item = (RunId, &Output)> {
        self.outputs.iter().map(|(run, output)| (*run, output))
    }
    #[doc(hidden)]
    pub fn missing_output(&self, run: RunId) -> Option<&Output> {
        self.outputs.get(&run)
    }

    #[doc(hidden)]
    pub fn runs_len(&self) -> usize {
        self.open.len() + self.waiting.len() + self.unrecorded.len()
    }

    /// Whether a run is open, waiting, or not recorded yet.
    pub fn has_run(&self, id: RunId) -> bool {
        self.open.contains_key(&id) || self.waiting_runs.contains_key(&id) || self.unrecorded_runs.contains_key(&id)
    }

    /// A run that is open, waiting or not recorded yet, as users see it. Does not include the state that its worker has reported.
    pub fn run(&self, id: RunId) -> Option<Run> {
        if let Some(run) = self.open.get(&id) {
            return Some(run.to_run(self));
        }
        if let Some(place) = self.unrecorded_runs.get(&id) {
            return self.unrecorded.get(place).map(|run| Run::clone(run));
        }
        self.waiting_run(id).map(|waiting| waiting.to_run(self))
    }

    /// The index at which an unrecorded run was closed.
    pub fn closed_at(&self, id: RunId) -> Option<u64> {
        self.unrecorded_runs.get(&id).map(|(index, _)| *index)
    }
}

/// The size of a setting.
pub(super) fn setting_bytes(kind: &str, key: &str, value: &str) -> u64 {
    (kind.len() + key.len() + value.len()) as u64
}

/// The size of an unrecorded change.
pub(super) fn change_bytes(change: &JobRecord) -> u64 {
    100 + change.author.len() as u64 + change.spec.as_ref().map_or(0, |spec| spec.as_str().len() as u64)
}

/// The key for finding a job by its name. If two names have the same hash, the jobs themselves tell.
pub(super) fn name_hash(name: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(name)
}

impl OpenRun {
    /// The revision that the worker got. If there is no worker yet, the current one.
    pub fn job<'a>(&'a self, ledger: &'a Ledger) -> Option<&'a PackedJob> {
        self.assigned.as_ref().map(|assigned| &assigned.job).or_else(|| ledger.jobs.get(&self.job))
    }

    pub fn to_run(&self, ledger: &Ledger) -> Run {
        let worker_id =
            self.assigned.as_ref().and_then(|assigned| ledger.any_session(assigned.session)).map(|session| session.worker.clone());
        let state = match self.assigned {
            None if ledger.is_spread(self.id) => RunState::Running,
            None => RunState::Queued,
            Some(_) if ledger.is_unreachable(self) => RunState::Unreachable,
            Some(_) => RunState::Staged,
        };
        let job = self.job(ledger);
        let mut run = blank(self.id, self.job, job, self.trigger, self.scheduled_at, state);
        if job.is_none()
            && let Some(place) = ledger.membership(self.id)
            && let Some(member) = ledger.group(place.id).and_then(|flow| flow.members.get(place.step as usize))
        {
            (run.job_name, run.job_revision) = (member.name.to_string(), member.revision);
        }
        (run.retry_of, run.worker_id, run.attempt) = (self.retry_of, worker_id, self.attempt);
        run.started_at = (state == RunState::Running).then_some(self.start_at);
        run
    }
}

impl Waiting {
    pub fn to_run(&self, ledger: &Ledger) -> Run {
        blank(self.id, self.job, ledger.jobs.get(&self.job), self.trigger, self.scheduled_at, RunState::Queued)
    }
}

/// The row of a run that is decided, without further data.
pub(super) fn blank(id: RunId, job: JobId, packed: Option<&PackedJob>, trigger: Trigger, scheduled_at: UnixMs, state: RunState) -> Run {
    let (job_name, job_revision) = packed.map_or(("", 0), PackedJob::name_and_revision);
    Run { job_name: job_name.to_owned(), job_revision, ..Run::blank(id, job, trigger, scheduled_at, state) }
}

//! A simulated database that can be down, disconnected, slow, failing, or restored from a backup. Acknowledged data stays. A call without
//! an answer may have been done or not.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{
    AuditRecord, ClusterId, Fates, JobId, JobRecord, NodeId, Revision, Run, RunId, RunState, Scope, Timer, TimerName, Unexplained, UnixMs,
};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_store::transfer::Dump;
use chrono_flow_store::{
    ChangeRecord, Claim, ClusterBinding, HistoryReader, HistorySize, HistoryWriter, JobFilter, JobPage, OutputRecord, PastPage, Pruned,
    RecordBatch, Recorded, Result, Retention, RunCursor, RunFilter, SettingsChange, Spared, Step, StoreError, StoredOutput, StoredSettings,
    StoredTimer, TimerBatch, TimerBatchKind, TimersWritten, unindexed,
};

use crate::random::Random;

/// The timeout of a call.
const PATIENCE_MS: u64 = 5_000;
/// How many jobs one call returns. Small, so that an import needs several calls.
const JOBS_AT_ONCE: usize = 3;

/// The ledger and index of a row.
type Place = (u64, u64);

pub struct State {
    random: Random,
    pub is_down: bool,
    /// Calls take no time, so a long list needs no long simulation.
    pub is_instant: bool,
    /// Disconnected controllers. Their calls get no answer.
    pub cut_off: BTreeSet<NodeId>,
    pub latency_ms_max: u64,
    pub fail_percent: u64,
    /// Delays the next write of a row that may be written again later.
    pub stalls_ms: Option<u64>,
    /// The controller with the delayed write.
    pub stalled: Option<NodeId>,
    pub kept: Kept,
    /// Rows that a restored backup has changed or removed.
    pub undone: BTreeSet<RunId>,
    /// A restore has taken back changes of timers, and none has followed.
    lacks_timers: bool,
    /// The secret of the controllers. Without one, they record no settings.
    pub secret: Option<Arc<ClusterSecret>>,
}

/// The data on its disk.
#[derive(Clone, Default)]
pub struct Kept {
    claimed_by: u64,
    changes_at: u64,
    runs_at: u64,
    timers_at: u64,
    timers: BTreeMap<u64, (Place, Timer)>,
    /// The timers that lost ledgers have left.
    pub inherited: Vec<Timer>,
    /// Includes deleted jobs.
    jobs: BTreeMap<JobId, (Place, JobRecord)>,
    revisions: BTreeMap<(JobId, Revision), JobRecord>,
    reserved: JobId,
    pub rows: BTreeMap<RunId, (Place, Run)>,
    pub replaced_by_loss: Vec<Run>,
    outputs: BTreeSet<RunId>,
    /// Only checked, so a new ledger searches the rows.
    pub last_successes: BTreeMap<JobId, (Place, UnixMs)>,
    pub settings: StoredSettings,
    /// Counts the deletions of old history.
    pub prunes: u64,
}

/// The connection of one controller.
#[derive(Clone)]
pub struct Client {
    pub state: Arc<Mutex<State>>,
    pub node: NodeId,
}

impl State {
    pub fn new(seed: u64) -> State {
        State {
            random: Random(seed),
            is_down: false,
            is_instant: false,
            cut_off: BTreeSet::new(),
            latency_ms_max: 4,
            fail_percent: 0,
            stalls_ms: None,
            stalled: None,
            kept: Kept::default(),
            undone: BTreeSet::new(),
            lacks_timers: false,
            secret: None,
        }
    }

    pub fn heal(&mut self) {
        self.is_down = false;
        self.cut_off.clear();
        (self.latency_ms_max, self.fail_percent) = (4, 0);
    }

    /// Restores a backup.
    pub fn restore(&mut self, backup: Kept) {
        let changed = self.kept.rows.iter().filter(|(id, row)| backup.rows.get(id) != Some(row)).map(|(id, _)| *id);
        self.undone.extend(changed);
        self.lacks_timers |= self.kept.timers != backup.timers;
        self.kept = backup;
    }

    pub fn check_timers_ended(&self) {
        check!(TimersRecorded, self.kept.timers.is_empty() || self.lacks_timers, "the store still has {:?}", self.kept.timers);
    }
}

/// Whether a new ledger marks the database before its import. This takes no random time, so that rare seeds keep their histories.
fn is_mark(step: Step) -> bool {
    (step.from, step.to) == (0, 1)
}

impl Kept {
    pub fn jobs(&self) -> impl Iterator<Item = &JobRecord> {
        self.jobs.values().map(|(_, job)| job).filter(|job| job.spec.is_some())
    }

    fn claim(&mut self, ledger: u64) -> Result<Claim> {
        if ledger < self.claimed_by {
            return Err(StoreError::ClaimedBy(self.claimed_by));
        }
        if ledger > self.claimed_by {
            (self.claimed_by, self.changes_at, self.runs_at, self.timers_at) = (ledger, 0, 0, 0);
            self.inherited.extend(self.timers.values().map(|(_, timer)| timer.clone()));
        }
        Ok(Claim { newest_job: self.jobs.keys().last().map_or(0, |id| id.0).max(self.reserved.0) })
    }

    fn check(&self, ledger: u64) -> Result<()> {
        match ledger.cmp(&self.claimed_by) {
            std::cmp::Ordering::Less if !mutation::is(Mutation::StaleLedgerWrites) => Err(StoreError::ClaimedBy(self.claimed_by)),
            std::cmp::Ordering::Greater => Err(StoreError::Refused("this ledger has not claimed the store".into())),
            _ => Ok(()),
        }
    }

    fn put(&mut self, place: Place, job: JobRecord) {
        self.revisions.insert((job.id, job.revision), job.clone());
        if self.jobs.get(&job.id).is_none_or(|(known, older)| (*known, older.revision) <= (place, job.revision)) {
            self.jobs.insert(job.id, (place, job));
        }
    }

    pub fn record_changes(&mut self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded> {
        self.check(step.ledger)?;
        if self.changes_at < step.from && !mutation::is(Mutation::PositionNotCompared) {
            return Ok(Recorded { lost_after: Some(self.changes_at), ..Recorded::default() });
        }
        if step.from == step.to || step.to > self.changes_at {
            changes.into_iter().for_each(|change| self.put((step.ledger, change.ledger_index), change.job));
        }
        self.changes_at = self.changes_at.max(step.to);
        Ok(Recorded::default())
    }

    fn rewrite_jobs(&mut self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()> {
        self.check(ledger)?;
        if self.changes_at > at {
            return Ok(()); // The database has all of this, and more.
        }
        let last = jobs.last().map_or(after, |job| job.id);
        let written: BTreeSet<JobId> = jobs.iter().map(|job| job.id).collect();
        let is_gone = |id: JobId, place: Place| id > after && (id <= last || is_last) && !written.contains(&id) && place <= (ledger, at);
        self.jobs.iter_mut().filter(|(id, (place, _))| is_gone(**id, *place)).for_each(|(_, (_, job))| job.spec = None);
        jobs.into_iter().for_each(|job| self.put((ledger, at), job));
        if is_last {
            self.changes_at = self.changes_at.max(at);
        }
        Ok(())
    }

    fn record_settings(&mut self, ledger: u64, change: SettingsChange) -> Result<()> {
        self.check(ledger)?;
        let rows = &mut self.settings.rows;
        if change.seals == rows.iter().filter(|row| row.kind == "seal").map(|row| row.id.clone()).collect() {
            change.apply(rows);
        }
        Ok(())
    }

    fn record_timers(&mut self, step: Step, batch: TimerBatch) -> Result<TimersWritten> {
        self.check(step.ledger)?;
        if batch.kind == TimerBatchKind::Changes && self.timers_at < step.from {
            return Ok(TimersWritten::Lost);
        }
        if self.timers_at < step.to {
            let place = (step.ledger, step.to);
            self.timers.extend(batch.put.into_iter().map(|timer| (timer.number, (place, timer))));
            self.timers.retain(|number, (written, timer)| {
                let is_outdated = batch.kind == TimerBatchKind::EndOfAnew && *written < place;
                !is_outdated && !batch.gone.contains(number) && !batch.deleted_jobs.contains(&timer.job)
            });
            if batch.kind != TimerBatchKind::Anew {
                self.timers_at = step.to;
            }
        }
        Ok(TimersWritten::Done)
    }

    fn record_runs(&mut self, step: Step, batch: RecordBatch) -> Result<Recorded> {
        self.check(step.ledger)?;
        let lost_after = (self.runs_at < step.from).then_some(self.runs_at);
        for mut record in batch.runs {
            let id = record.run.id;
            // A correction may come without its place in the flow, and without its backfill.
            record.run.backfill_id = record.run.backfill_id.or_else(|| self.rows.get(&record.run.id)?.1.backfill_id);
            record.run.flow = record.run.flow.or_else(|| self.rows.get(&record.run.id)?.1.flow.clone());
            record.run.key = record.run.key.or_else(|| self.rows.get(&record.run.id)?.1.key.clone());
            // These four are one column in SQL, which stays if the correction has none of them.
            let Run { parameters, secrets, image_digest, rolls_back, .. } = &mut record.run;
            let has_none = parameters.is_empty() && secrets.is_empty() && image_digest.is_none() && !*rolls_back;
            if has_none && let Some((_, stored)) = self.rows.get(&id) {
                *rolls_back = stored.rolls_back;
                parameters.clone_from(&stored.parameters);
                secrets.clone_from(&stored.secrets);
                image_digest.clone_from(&stored.image_digest);
            }
            let place = (step.ledger, record.ledger_index);
            let known = self.rows.get(&record.run.id).map(|(place, _)| *place);
            if known.is_none_or(|known| known < place) || mutation::is(Mutation::UnguardedRow) {
                let is_loss = record.run.state == RunState::Lost;
                let older = self.rows.insert(record.run.id, (place, record.run)).map(|(_, older)| older);
                self.replaced_by_loss.extend(older.filter(|older| is_loss && older.exit_code.is_some() && older.state != RunState::Lost));
            }
        }
        for (job, due) in batch.last_successes {
            let new = ((step.ledger, step.to), due);
            self.last_successes.entry(job).and_modify(|known| *known = new.max(*known)).or_insert(new);
        }
        self.outputs.extend(batch.output.iter().map(|OutputRecord { run, .. }| *run));
        self.runs_at = self.runs_at.max(step.to);
        Ok(Recorded { lost_after, ..Recorded::default() })
    }
}

impl Client {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Simulates the request, the work and the answer.
    async fn call<T: Send>(&self, work: impl FnOnce(&mut Kept) -> Result<T> + Send) -> Result<T> {
        let (there_ms, back_ms, fails, fails_after) = {
            let mut state = self.lock();
            let (latency_ms, percent) = (state.latency_ms_max, state.fail_percent);
            let random = &mut state.random;
            (random.below(latency_ms + 1), random.below(latency_ms + 1), random.chance(percent), random.chance(percent))
        };
        if self.lock().is_instant {
            return work(&mut self.lock().kept);
        }
        tokio::time::sleep(Duration::from_millis(there_ms)).await;
        let (is_down, is_cut) = {
            let state = self.lock();
            (state.is_down, state.cut_off.contains(&self.node))
        };
        if is_cut {
            tokio::time::sleep(Duration::from_millis(PATIENCE_MS)).await;
            return Err(StoreError::Unavailable("no answer".into()));
        }
        if is_down || fails {
            return Err(StoreError::Unavailable("it is down".into()));
        }
        let answer = work(&mut self.lock().kept);
        tokio::time::sleep(Duration::from_millis(back_ms)).await;
        if fails_after || self.lock().cut_off.contains(&self.node) {
            return Err(StoreError::Unavailable("the connection broke".into()));
        }
        answer
    }
}

fn not_here<T>() -> Result<T> {
    Err(StoreError::Internal("not part of the simulation".into()))
}

#[async_trait]
impl ClusterBinding for Client {
    async fn bind_cluster(&self, _: ClusterId) -> Result<()> {
        not_here()
    }
    async fn cluster(&self) -> Result<Option<ClusterId>> {
        self.call(|_| Ok(None)).await
    }
    async fn found_cluster(&self, _: ClusterId) -> Result<ClusterId> {
        not_here()
    }
}

#[async_trait]
impl HistoryReader for Client {
    async fn jobs(&self, _: &JobFilter, _: Option<JobId>, _: u32) -> Result<JobPage> {
        not_here()
    }
    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
        let range = (job, 0)..(job, before.unwrap_or(Revision::MAX));
        self.call(|kept| Ok(kept.revisions.range(range).rev().take(limit as usize).map(|(_, it)| it.clone()).collect())).await
    }
    async fn run(&self, id: RunId) -> Result<Option<Run>> {
        self.call(|kept| Ok(kept.rows.get(&id).map(|(_, run)| run.clone()))).await
    }
    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        let span = filter.since.unwrap_or(UnixMs::MIN)..filter.until.unwrap_or(UnixMs::MAX);
        let fits = |run: &&Run| {
            filter.job.is_none_or(|job| run.job_id == job)
                && span.contains(&run.scheduled_at)
                && after.is_none_or(|after| RunCursor::of(run) < after)
                && (filter.states.is_empty() || filter.states.contains(&run.state))
        };
        self.call(|kept| {
            let mut runs = Vec::from_iter(kept.rows.values().map(|(_, run)| run).filter(fits));
            runs.sort_by_key(|run| RunCursor::of(run));
            Ok(runs.into_iter().rev().take(limit as usize).cloned().collect())
        })
        .await
    }
    async fn runs_of_flow(&self, flow: RunId, due: UnixMs, step: Option<JobId>) -> Result<Vec<Run>> {
        unindexed::runs_of_flow(self, flow, due, step).await
    }
    async fn runs_at(&self, times: &[(JobId, UnixMs)], _: &[RunId]) -> Result<Vec<Run>> {
        unindexed::runs_at(self, times).await
    }
    async fn runs_with_key(&self, key: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        unindexed::runs_with_key(self, key, filter, after, limit).await
    }
    async fn runs_of_timers(&self, timers: &BTreeSet<TimerName>) -> Result<Vec<Run>> {
        unindexed::runs_of_timers(self, timers).await
    }
    async fn unsuccessful_timers(&self, after: &TimerName, limit: u32) -> Result<Vec<TimerName>> {
        unindexed::unsuccessful_timers(self, after, limit).await
    }
    async fn steps_of_flows(&self, flows: &[RunId]) -> Result<Vec<Run>> {
        unindexed::steps_of_flows(self, flows).await
    }
    async fn has_keys(&self) -> Result<bool> {
        Ok(self.lock().kept.rows.values().any(|(_, run)| run.key.is_some()))
    }
    async fn last_runs(&self, _: &[JobId]) -> Result<Vec<Run>> {
        not_here()
    }
    async fn last_runs_before(&self, _: &[JobId], _: UnixMs) -> Result<Vec<Run>> {
        not_here()
    }
    async fn dump(&self, _: Dump) -> Result<()> {
        not_here()
    }
    async fn last_times(&self, _: &[JobId], _: UnixMs, _: u32) -> Result<Vec<(JobId, UnixMs)>> {
        not_here()
    }
    async fn deleted_up_to(&self) -> Result<Option<UnixMs>> {
        Ok(None)
    }
    async fn last_successes(&self, _: &[JobId]) -> Result<Vec<(JobId, UnixMs)>> {
        Ok(Vec::new())
    }
    async fn output(&self, _: RunId, _: u64, _: u32) -> Result<StoredOutput> {
        not_here()
    }
    async fn due_up_to(&self) -> Result<Option<UnixMs>> {
        not_here()
    }
    async fn fates(&self, _: &[Scope], _: i32, _: i32) -> Result<Vec<(usize, i32, Fates)>> {
        not_here()
    }
    async fn unexplained(&self, _: UnixMs, _: UnixMs, _: u32) -> Result<Vec<Unexplained>> {
        not_here()
    }
    async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>> {
        self.call(|kept| {
            let failed = kept.rows.values().filter(|(_, run)| run.job_id > after && states.contains(&run.state));
            Ok(BTreeSet::from_iter(failed.map(|(_, run)| run.job_id)).into_iter().take(limit as usize).collect())
        })
        .await
    }
    async fn usual_ms(&self, _: &[JobId], _: JobId, _: u32) -> Result<Vec<(JobId, u64)>> {
        not_here()
    }
    async fn audit_of_folders(&self, _: &[String], _: UnixMs) -> Result<Vec<AuditRecord>> {
        not_here()
    }
    async fn audit_of_run(&self, _: RunId) -> Result<Vec<AuditRecord>> {
        not_here()
    }
    async fn audit(&self, _: Option<(u64, u64)>, _: u32) -> Result<Vec<AuditRecord>> {
        Ok(Vec::new())
    }
}

#[async_trait]
impl HistoryWriter for Client {
    async fn claim(&self, ledger: u64) -> Result<Claim> {
        self.call(|kept| kept.claim(ledger)).await
    }
    async fn reserve_jobs(&self, up_to: JobId) -> Result<()> {
        self.call(|kept| {
            kept.reserved = kept.reserved.max(up_to);
            Ok(())
        })
        .await
    }
    async fn jobs_to_import(&self, after: JobId, _: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>> {
        self.call(|kept| Ok(kept.jobs().filter(|job| job.id > after).take(JOBS_AT_ONCE).cloned().map(Ok).collect())).await
    }
    async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded> {
        if is_mark(step) {
            return self.lock().kept.record_changes(step, changes);
        }
        self.call(|kept| kept.record_changes(step, changes)).await
    }
    async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()> {
        self.call(|kept| kept.rewrite_jobs(ledger, at, after, jobs, is_last)).await
    }
    async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded> {
        let may_change = batch.runs.iter().any(|record| record.run.state == RunState::Lost);
        let stalls_ms = self.lock().stalls_ms.take_if(|_| may_change);
        if let Some(ms) = stalls_ms {
            self.lock().stalled = Some(self.node);
            tokio::time::sleep(Duration::from_millis(ms)).await;
        }
        self.call(|kept| kept.record_runs(step, batch)).await
    }
    async fn record_timers(&self, step: Step, batch: TimerBatch) -> Result<TimersWritten> {
        if is_mark(step) {
            return self.lock().kept.record_timers(step, batch);
        }
        self.lock().lacks_timers = false;
        self.call(|kept| kept.record_timers(step, batch)).await
    }
    async fn timers_to_import(&self, after: u64, _: u32) -> Result<Vec<StoredTimer>> {
        // A call takes random time, which would change the histories without timers.
        if self.lock().kept.timers.is_empty() {
            return Ok(Vec::new());
        }
        let stored = |(number, (_, timer)): (&u64, &(Place, Timer))| (*number, Some(timer.clone()));
        self.call(|kept| Ok(kept.timers.range(after + 1..).take(JOBS_AT_ONCE).map(stored).collect())).await
    }
    async fn add_due(&self, _: Option<UnixMs>, _: UnixMs, _: Vec<(Scope, i32, u64)>) -> Result<bool> {
        not_here()
    }
    async fn count_anew(&self, _: UnixMs, _: u64, _: u64) -> Result<()> {
        Ok(())
    }
    async fn unbalanced(&self, _: i32, _: u32) -> Result<Vec<JobId>> {
        not_here()
    }
    async fn past_revisions(&self, _: UnixMs, _: UnixMs, _: (JobId, Revision), _: u32) -> Result<PastPage> {
        not_here()
    }
    async fn add_unexplained(&self, _: Vec<Unexplained>) -> Result<()> {
        not_here()
    }
    async fn prune_runs(&self, _: Retention) -> Result<u64> {
        self.call(|kept| {
            kept.prunes += 1;
            Ok(0)
        })
        .await
    }
    async fn prune_sparing(&self, retention: Retention, _: Spared, _: Option<RunCursor>) -> Result<Pruned> {
        let removed = self.prune_runs(retention).await?;
        Ok(Pruned { removed, is_done: removed < u64::from(retention.batch_max), ..Pruned::default() })
    }
    async fn history_size(&self) -> Result<HistorySize> {
        Ok(HistorySize::default())
    }
    async fn prune_output(&self, _: u64, _: &str) -> Result<u64> {
        Ok(0)
    }
    async fn room_for_output(&self) -> Result<u64> {
        Ok(u64::MAX)
    }
    async fn shrink(&self) -> Result<bool> {
        Ok(false)
    }
    fn kind_and_place(&self) -> Option<(&'static str, String)> {
        None
    }
    async fn version(&self) -> Result<Option<String>> {
        Ok(None)
    }
    async fn settings(&self) -> Result<StoredSettings> {
        if self.lock().secret.is_none() {
            return Ok(StoredSettings::default());
        }
        self.call(|kept| Ok(kept.settings.clone())).await
    }
    async fn record_settings(&self, ledger: u64, change: SettingsChange) -> Result<()> {
        self.call(|kept| kept.record_settings(ledger, change)).await
    }
    async fn delete_restore_mark(&self, ledger: u64) -> Result<()> {
        self.call(|kept| kept.check(ledger).map(|()| kept.settings.mark = None)).await
    }
    async fn record_audit(&self, _: Vec<AuditRecord>) -> Result<()> {
        not_here()
    }
    async fn check(&self) -> Result<()> {
        self.call(|_| Ok(())).await
    }
}

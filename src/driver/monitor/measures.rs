//! The values for `/metrics`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::occurrences::reader::Reader;
use crate::state::shared::EngineState;
use crate::turns::CHANGES_BYTES_MAX;
use chrono_flow_engine::gate::lock_infos;
use chrono_flow_engine::query::search;
use chrono_flow_engine::query::troubles::Queue;
use chrono_flow_interface::{JobMeasures, Measures, OccurrenceQuery};
use chrono_flow_ledger::{Ledger, OpenRun, Shares};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{Concern, JobHealth, JobId, LockInfo, UnixMs};

/// How late a scheduled run may be before its job is overdue.
const BEHIND_MS: i64 = 30_000;
/// How long the query for the last runs of jobs may take.
const RECALL_WAIT: Duration = Duration::from_secs(2);
/// Maximum number of locks with metrics.
const LOCKS_MAX: usize = 1_000;

impl EngineState {
    /// The values for `/metrics`, for `jobs_max` jobs and any reserves of top folders. Only the leader reports jobs.
    pub async fn measure(self: &Arc<EngineState>, jobs_max: usize) -> Measures {
        let (ledger, status) = (self.shared.ledger(), self.shared.status());
        let mut measures = Measures {
            is_leader: status.is_leader(),
            jobs: ledger.job_count() as u64,
            open_runs: ledger.open_runs_len() as u64,
            unrecorded_runs: Queue { is: ledger.unrecorded_len(), max: self.settings.unrecorded_max },
            unrecorded_change_bytes: Queue { is: ledger.changes_bytes(), max: CHANGES_BYTES_MAX },
            jobs_bytes: Queue { is: ledger.jobs_bytes(), max: self.settings.jobs_bytes_max },
            open_flows: ledger.open_flows().count() as u64,
            ..Measures::default()
        };
        if self.is_licensed() {
            let now = self.clock.wall();
            measures.calendar_ends = super::calendars::ends(&ledger).map(|(name, _, end)| (name.to_owned(), end)).collect();
            measures.backfills = ledger.open_backfills().map(|open| open.progress.clone()).collect();
            measures.locks = self.look_aside(ledger.clone(), move |ledger| busiest_locks(ledger, now)).await;
            let inner = self.clone();
            let troubles = self.troubles_of_jobs(&ledger, jobs_max).await;
            let troubled = troubles.keys().copied().collect();
            let jobs = self.look_aside(ledger.clone(), move |ledger| inner.choose(ledger, troubled, jobs_max)).await;
            // The next request goes on with the rest.
            let _ = tokio::time::timeout(RECALL_WAIT, self.recall(&jobs)).await;
            let inner = self.clone();
            measures.of_jobs = self.look_aside(ledger, move |ledger| inner.measure_jobs(ledger, &jobs, &troubles)).await;
        }
        measures
    }

    /// Chooses the jobs to report, those with problems first.
    fn choose(&self, ledger: &Ledger, troubled: Vec<JobId>, jobs_max: usize) -> Vec<JobId> {
        let mut first = self.late(ledger, self.clock.wall());
        first.extend(troubled);
        first.extend(ledger.watches().iter().filter(|(_, watch)| watch.is_overdue()).map(|(job, _)| job));
        let others = ledger.jobs_after(JobId(i64::MIN)).filter(|job| !first.contains(&job.head().id));
        let jobs = first.iter().filter_map(|id| ledger.packed_job(*id)).chain(others).map(|job| job.head());
        if !self.has_metrics_reserves {
            return jobs.take(jobs_max).map(|job| job.id).collect();
        }
        let mut shares = Shares::new(jobs_max as u64);
        let mut chosen = Vec::new();
        for job in jobs {
            if shares.admits(job.name) {
                shares.change(job.name, 1);
                chosen.push(job.id);
            } else if shares.is_exhausted() {
                break;
            }
        }
        chosen
    }

    /// Jobs with a scheduled run that should have started on a worker by now.
    fn late(&self, ledger: &Ledger, now: UnixMs) -> BTreeSet<JobId> {
        let is_late = |run: &&Arc<OpenRun>| {
            let late_ms = now.since(run.start_at);
            // The gate has its own deadlines, and parts wait for the slots of their siblings.
            let may_wait = || ledger.is_part(run.id) || ledger.is_spread(run.id) || run.assigned.is_none() && ledger.is_gated(run);
            late_ms > BEHIND_MS
                && !may_wait()
                && !run.is_by_hand
                && ledger.backfill_of(run.id).is_none()
                && !self.volatile.runs.is_under_way(run.id, ledger)
                && ledger.job(run.job).is_some_and(|job| late_ms > secs_to_ms(job.spec.start_deadline_s))
        };
        ledger.open_runs().filter(is_late).map(|run| run.job).collect()
    }

    /// The jobs in trouble. During an upgrade, the ledger does not have them yet, so the history stands in.
    async fn troubles_of_jobs(&self, ledger: &Ledger, jobs_max: usize) -> BTreeMap<JobId, Arc<JobHealth>> {
        let mut troubles = BTreeMap::from_iter(ledger.occurrences().jobs_in_trouble());
        if (ledger.level() < OCCURRENCES || ledger.health().is_recalling())
            && let Ok(Ok((earlier, _))) = tokio::time::timeout(RECALL_WAIT, Reader::strict(self).troubles(JobId(0), jobs_max as u32)).await
        {
            troubles.extend(earlier.into_iter().map(|(job, health)| (job, Arc::new(health))));
        }
        troubles
    }

    /// Reads the last successes that this controller has not seen, or can't judge from a single run.
    async fn recall(&self, jobs: &[JobId]) {
        // Each request begins at another job, so that one with a long search can't hold up those behind it.
        let (earlier, later) = jobs.split_at(self.clock.wall().0 as usize % jobs.len().max(1));
        for &job in later.iter().chain(earlier) {
            let Some(doubts) = self.job_health.doubts(job) else { continue };
            let mut reader = Reader { is_from_ledger: !self.volatile.database.works(), ..Reader::lenient(self) };
            if let Ok(done) = reader.newest_done_among(OccurrenceQuery { job: Some(job), ..OccurrenceQuery::default() }).await {
                self.job_health.recall(job, if reader.is_from_ledger { 0 } else { doubts }, done.as_ref());
            }
        }
    }

    fn measure_jobs(&self, ledger: &Ledger, jobs: &[JobId], troubles: &BTreeMap<JobId, Arc<JobHealth>>) -> Vec<JobMeasures> {
        let now = self.clock.wall();
        let late = self.late(ledger, now);
        let measure = |id: &JobId| {
            let packed = ledger.packed_job(*id)?;
            let job = search::as_it_fires(ledger, packed);
            // The metric of its parent raises the alert for the cause.
            let follows_parent = |health: &&Arc<JobHealth>| {
                health.newest().is_some_and(|it| it.verdict.follows_parent()) && ledger.parents_of(*id).any(|it| troubles.contains_key(&it))
            };
            let missed = troubles.get(id).filter(|health| !follows_parent(health)).and_then(|health| health.missed());
            let has_started = |run: &&Arc<OpenRun>| {
                self.volatile.runs.has_started(run.id)
                    && Some(run.scheduled_at) >= missed
                    && troubles.get(id).and_then(|it| it.newest()).is_some_and(|it| it.verdict.concern() == Concern::Missed)
            };
            let is_missed = missed.is_some() && !ledger.open_runs_of(*id).any(|run| has_started(&run));
            // This fire is overdue and has no decision, so deciding has stopped.
            let undecided = search::next_run(ledger, &job, ledger.decided_up_to(*id)).filter(|due| now.since(*due) > BEHIND_MS);
            let misses_deadline = ledger.watches().of(*id).is_some_and(|watch| watch.is_overdue());
            Some(JobMeasures {
                id: *id,
                is_overdue: misses_deadline || job.spec.is_enabled && (is_missed || late.contains(id) || undecided.is_some()),
                failures: troubles.get(id).map_or(0, |health| health.failures()),
                last_success_at: self.job_health.last_success(*id),
                next_run_at: search::next_run(ledger, &job, now),
                name: job.spec.name.into(),
            })
        };
        jobs.iter().filter_map(measure).collect()
    }
}

fn busiest_locks(ledger: &Ledger, now: UnixMs) -> Vec<LockInfo> {
    let mut locks = lock_infos(ledger, now);
    locks.sort_by_key(|lock| std::cmp::Reverse((lock.queue.len(), lock.holders.len())));
    locks.truncate(LOCKS_MAX);
    locks
}

//! The checks after the faults: backfills end, and the rows agree with the oracle and with the balance.

use chrono_flow_engine::query::due;
use chrono_flow_interface::{CalendarsApi, JobChange, JobsApi, Requester};
use chrono_flow_model::{BackfillAction, BackfillRequest, BackfillState, JobSpec, Only, Overlap, PastRevision, Trigger};

use crate::clocks::DAY;
use crate::sim::Sim;

use super::fires::sorted;
use super::users::CALENDARS;

/// The backfills of a job take turns, and may wait for runs on lost workers.
const END_MS_MAX: u64 = 300_000;

impl Sim {
    /// Backfills a job that is too slow for the gaps. The leader does not know that yet, so the first run meets live fires.
    pub fn backfill_slow_job(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.witness.calendars.is_some()) else { return };
        let spec = JobSpec { overlap: Overlap::Skip, lost_after_s: 20, ..JobSpec::new("dated slowly", "*/3 * * * * *", "4000 100 0") };
        let request = BackfillRequest { from: DAY, until: DAY + 6_000, only: Only::All, parallel_max: 1, dry_run: false };
        self.ask(leader, async move |engine, _| {
            if let Ok(Some(job)) = engine.change(JobChange::Create(spec), Requester::default()).await.map(|changed| changed.job) {
                let _ = engine.start_backfill(job.id, request, Requester::default()).await;
            }
        });
    }

    /// Makes all runs short, and resumes all backfills. They must then end between the live fires. Deletes their jobs afterwards.
    pub async fn let_backfills_end(&mut self) {
        let until_ms = self.now_ms + END_MS_MAX;
        while !self.dated_jobs().is_empty() {
            let open = Vec::from_iter(self.witness.ledger.open_backfills().cloned());
            check!(
                BackfillEnds,
                self.now_ms < until_ms,
                "these never end: {open:#?}, beside {:?}",
                Vec::from_iter(self.witness.ledger.open_runs())
            );
            if let Some(leader) = self.leader() {
                for job in self.dated_jobs() {
                    let JobSpec { name, overlap, after, fan_out, .. } = job.spec.clone();
                    let mut spec = JobSpec { overlap, after, fan_out, lost_after_s: 20, ..JobSpec::new(&name, "*/3 * * * * *", "30 0 0") };
                    spec.schedule.take_if(|_| job.spec.schedule.is_none());
                    // The documented way out for a backfill whose last run fits into no gap.
                    spec.is_enabled = !open.iter().any(|open| open.progress.job_id == job.id && open.took_ms > 1_000);
                    if open.is_empty() {
                        self.change(leader, JobChange::ForceDelete { id: job.id, expected: None });
                    } else if spec != job.spec {
                        self.write_job(job.id, spec);
                    }
                }
                for paused in open.iter().filter(|open| open.progress.state == BackfillState::Paused) {
                    self.steer(leader, paused.progress.id, BackfillAction::Resume);
                }
            }
            self.run_until(self.now_ms + 2_000).await;
        }
    }

    /// Without jobs, the watermark has fallen behind. An edit must still count only from now on.
    pub async fn edit_idle_calendar(&mut self) {
        if let Some(leader) = self.leader().filter(|_| self.witness.calendars.is_some()) {
            self.edit_calendar(leader, CALENDARS[0], |calendar| calendar.weekdays.clear());
            self.run_until(self.now_ms + 1_000).await;
        }
    }

    /// Returns the number of fires.
    pub fn check_calendars(&self) -> usize {
        let (witness, store) = (&self.witness, self.store.lock().unwrap());
        let (Some(oracle), ledger) = (&witness.calendars, &witness.ledger) else { return 0 };
        check_eq!(BackfillEnds, ledger.open_backfills().next(), None, "a backfill outlives its job");
        ledger.backfills().for_each(|ended| oracle.backfills[&ended.id].check_end(ended));
        let overlooked = oracle.overlooked.iter().find(|run| !store.undone.contains(run));
        check_eq!(BackfillRunsOnce, overlooked, None, "`only: missing` repeats a run");
        // After a forgiven clock, an instant can have two rows.
        for (job, fires) in oracle.fires.iter().filter(|_| ledger.forgiven().is_none()) {
            let rows = witness.history.rows.values().map(|(_, row)| row).filter(|row| row.job_id == *job && !witness.history.is_gap(row));
            let rows = rows.filter(|row| matches!(row.trigger, Trigger::Schedule | Trigger::CatchUp) && !witness.earlier.contains(&row.id));
            let spans = rows.map(|row| (row.skipped_from.unwrap_or(row.scheduled_at), row.scheduled_at, row.skipped_count.unwrap_or(1)));
            let recorded = sorted(spans.flat_map(|(from, to, count)| fires.of_row(from, to, count)));
            check_eq!(MovesOnce, recorded, sorted(fires.own.iter().chain(&fires.landed).copied()), "the rows of job {job}");
            if store.undone.is_empty() {
                oracle.coverage.check_stored(*job, store.kept.last_successes.get(job).map(|(_, due)| *due));
            }
            let revisions = &oracle.revisions[job];
            if revisions[0].revision == 1 && !witness.were_clocks_wrong {
                let past = revisions.windows(2).map(|pair| PastRevision { job: pair[0].clone(), replaced_at: pair[1].effective_from });
                // A leader with a wrong clock still deletes jobs, and ends their moves at its time (PROTOCOL H1).
                let until = recorded.iter().copied().fold(DAY + self.now_ms as i64, Ord::max);
                let due = due::instants(ledger, &Vec::from_iter(past), *job, DAY, until);
                check_eq!(DueIsRecorded, due, recorded, "the balance of job {job}");
            }
        }
        oracle.fires.values().map(|fires| fires.own.len() + fires.landed.len()).sum()
    }
}

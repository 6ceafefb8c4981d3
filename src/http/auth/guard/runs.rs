//! Restricts runs and their output to the jobs that the caller may see. Runners start them, and operators also cancel them.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use chrono_flow_interface::{EngineError, LiveOutput, Requester, Triggered};
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::{JobId, Permit, Run, RunId};
use chrono_flow_store::{RunCursor, RunFilter, RunSelection, Scan, Scanned};

use super::checks::{EngineGuard, Outcome};

/// This many runs of the ledger are searched for those that the caller may see and has selected.
const LIVE_MAX: usize = 10_000;

impl EngineGuard {
    pub async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Outcome<Triggered> {
        // For an admin, only the leader judges whether the job exists, because this ledger may be behind.
        if !self.caller.may_do_all() {
            self.need_on_job(job, Permit::Start)?;
        }
        self.engine.get()?.trigger(job, parameters, requester).await
    }

    pub async fn cancel(&self, run: RunId, requester: Requester) -> Outcome<Run> {
        if !self.caller.may_do_all() {
            let job = self.run_seen(run).await?.job_id;
            self.need(self.over_job(job), Permit::Operate, "the job of this run")?;
        }
        self.engine.get()?.cancel(run, requester).await
    }

    pub fn live_run(&self, id: RunId) -> Option<Run> {
        self.engine.read(|engine| engine.live_run(id)).filter(|run| self.sees(run.job_id))
    }

    pub async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
        self.scan_live(&RunSelection::of(filter.clone()), after, limit).await.runs
    }

    /// Like `StoreGuard::scan`. It reads only once, because each read looks at all runs of the ledger.
    pub async fn scan_live(&self, selection: &RunSelection, after: Option<RunCursor>, limit: usize) -> Scanned {
        let mut scan = Scan::new(&selection.filter, after, limit, &[selection.filter.job]).of_any_size();
        for mut read in scan.reads() {
            read.rows = limit.max(1) + 1;
            if !self.sees_all() || !selection.is_indexed() {
                read.rows = read.rows.max(LIVE_MAX);
            }
            let runs = self.engine.read_async(|engine| engine.live_runs(&selection.filter, after, read.rows)).await;
            scan.take(read, runs, self.wants(selection));
        }
        scan.finish()
    }

    pub async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run> {
        self.show_runs(self.engine.read_async(|engine| engine.live_last_runs(jobs)).await)
    }

    pub async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Outcome<Option<LiveOutput>> {
        if self.sees_all() {
            return self.engine.get()?.live_output(run, from, bytes_max, wait).await;
        }
        let job = match self.engine.read(|engine| engine.live_run(run)) {
            Some(run) => run.job_id,
            None => self.store.run(run).await?.ok_or(EngineError::NoSuchRun)?.job_id,
        };
        // The job may move to another folder between two pages of a stream, or during the wait.
        let need = || self.need(self.over_job(job), Permit::See, "the job of this run");
        need()?;
        let output = self.engine.get()?.live_output(run, from, bytes_max, wait).await;
        need().and(output)
    }

    pub(super) fn show_runs(&self, mut runs: Vec<Run>) -> Vec<Run> {
        if self.sees_all() {
            return runs;
        }
        let mut seen = HashMap::new();
        runs.retain(|run| *seen.entry(run.job_id).or_insert_with(|| self.sees(run.job_id)));
        runs
    }

    /// Checks the conditions that have no index, and the rights. Looks up each job once.
    pub(super) fn wants(&self, selection: &RunSelection) -> impl FnMut(&Run) -> bool {
        let mut jobs = HashMap::new();
        move |run| selection.accepts(run) && *jobs.entry(run.job_id).or_insert_with(|| self.selects(selection, run.job_id))
    }

    /// Whether the caller may see a job, and it is in the selected folder.
    pub(super) fn selects(&self, selection: &RunSelection, job: JobId) -> bool {
        let is_in = |folder: &String| self.engine.read(|engine| engine.job(job)).is_some_and(|job| lies_in(&job.spec.name, folder));
        selection.folder.as_ref().is_none_or(is_in) && self.sees(job)
    }

    /// Returns a run from the ledger or the database, if the caller may see it.
    pub(super) async fn run_seen(&self, id: RunId) -> Outcome<Run> {
        let run = match self.engine.read(|engine| engine.live_run(id)) {
            Some(run) => Some(run),
            None => self.store.run(id).await?,
        };
        run.filter(|run| self.sees(run.job_id)).ok_or(EngineError::NoSuchRun)
    }
}

//! Restricts occurrences and health to the jobs that the caller may see. `work_left` checks repairs, and `repairs` repeats and marks.

mod repairs;
mod work_left;

use std::sync::Arc;

use chrono_flow_interface::{EngineError, OccurrencePage, OccurrenceQuery};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::{JobHealth, JobId, Occurrence, RunId, UnixMs};

use super::checks::Outcome;
use super::topics::OccurrenceGuard;

impl OccurrenceGuard<'_> {
    pub async fn occurrences(&self, query: OccurrenceQuery) -> Outcome<OccurrencePage> {
        // The cursor would tell of its runs.
        if query.job.is_some_and(|job| !self.sees(job)) {
            return Ok(OccurrencePage::default());
        }
        let page = self.engine.get()?.occurrences(OccurrenceQuery { within: self.within(), ..query }).await?;
        Ok(OccurrencePage { occurrences: self.show_occurrences(page.occurrences), ..page })
    }

    /// Those of a root and its steps that the caller may see, so the first need not be the root's. Empty if there is none.
    pub async fn occurrences_with(&self, run: RunId) -> Outcome<Vec<Occurrence>> {
        match self.engine.get()?.occurrences_with(run).await {
            Err(EngineError::NoSuchRun) => Ok(Vec::new()),
            all => Ok(self.show_occurrences(all?)),
        }
    }

    pub async fn last_occurrences(&self, jobs: &[JobId]) -> Outcome<Vec<Occurrence>> {
        Ok(self.show_occurrences(self.engine.get()?.last_occurrences(jobs).await?))
    }

    pub async fn recent_occurrences(&self, jobs: &[JobId], count: usize) -> Outcome<Vec<Occurrence>> {
        Ok(self.show_occurrences(self.engine.get()?.recent_occurrences(jobs, count).await?))
    }

    /// The caller may not see the root, so the first occurrence of a family need not be its.
    pub async fn families_at(&self, times: &[(JobId, UnixMs)]) -> Outcome<Vec<Family>> {
        let show = |family: Family| Family { occurrences: self.show_occurrences(family.occurrences), runs: self.show_runs(family.runs) };
        Ok(self.engine.get()?.families_at(times).await?.into_iter().map(show).collect())
    }

    pub async fn unfinished_flows(&self) -> Outcome<Vec<(JobId, UnixMs)>> {
        Ok(self.engine.get()?.unfinished_flows().await.into_iter().filter(|(root, _)| self.sees(*root)).collect())
    }

    /// The newest `count` that the caller may see.
    pub async fn passed_undone_times(&self, count: usize) -> Outcome<Vec<(JobId, UnixMs)>> {
        Ok(self.engine.get()?.passed_undone_times().await.into_iter().filter(|(job, _)| self.sees(*job)).take(count).collect())
    }

    pub fn jobs_in_trouble(&self, job: Option<JobId>) -> Vec<(JobId, Arc<JobHealth>)> {
        let mut jobs = self.engine.read(|engine| engine.jobs_in_trouble(job));
        jobs.retain(|(job, _)| self.sees(*job));
        jobs
    }

    fn show_occurrences(&self, mut occurrences: Vec<Occurrence>) -> Vec<Occurrence> {
        occurrences.retain(|occurrence| self.sees(occurrence.job_id));
        for occurrence in &mut occurrences {
            occurrence.steps.retain(|step| self.sees(step.job_id));
            if occurrence.step.as_ref().is_some_and(|step| self.for_flows().hides(step.job_id)) {
                occurrence.hide_step();
            }
        }
        occurrences
    }
}

//! Finds the jobs in trouble, and the flows that are not done although their roots have succeeded.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::message::problem::Problem;
use crate::pages::visit::Visit;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::occurrences::history::{Edges, Family, families};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{JobHealth, JobId, JobStep, Occurrence, OccurrenceResult, Reason, Run, RunState, UnixMs};
use chrono_flow_store::RunFilter;

/// Where the engine keeps no health, this many jobs are judged, each by this many runs.
const JOBS_MAX: u32 = 60;
const RUNS_MAX: u32 = 100;
/// This many undone flows of the last day are read.
const UNDONE_MAX: usize = 500;

/// The states of runs that have failed, may have failed, or were skipped.
pub fn bad_states() -> Vec<RunState> {
    RunState::ALL.into_iter().filter(|state| state.is_failure() || matches!(state, RunState::Skipped | RunState::Unreachable)).collect()
}

pub async fn jobs_in_trouble(visit: &Visit<'_>) -> Result<Vec<(JobId, Arc<JobHealth>)>, Problem> {
    let engine = &visit.context.engine;
    if engine.for_cluster().cluster().level >= OCCURRENCES {
        Ok(engine.for_occurrences().jobs_in_trouble(None))
    } else {
        from_runs(visit).await
    }
}

/// An engine below level 7 keeps no health, and that must not read as “All is well”. Each job is then judged by its own runs.
async fn from_runs(visit: &Visit<'_>) -> Result<Vec<(JobId, Arc<JobHealth>)>, Problem> {
    let bad = RunFilter { states: bad_states(), since: Some(visit.now() - DAY_MS), ..RunFilter::default() };
    let mut suspects = BTreeSet::from_iter(visit.context.store.failing_jobs(&bad.states, JobId(0), JOBS_MAX).await.unwrap_or_default());
    suspects.extend(visit.runs(&bad, JOBS_MAX).await?.iter().map(|run| run.job_id));
    let mut found = Vec::new();
    for job in suspects {
        let mut runs = Vec::new();
        // Many skips must not hide the failure before them.
        for states in [RunState::launched(), vec![RunState::Skipped]] {
            runs.extend(visit.runs(&RunFilter { job: Some(job), states, ..RunFilter::default() }, RUNS_MAX).await?);
        }
        runs.retain(|run| !run.is_backfill() && run.reason != Some(Reason::Upstream));
        let families = families(runs.into_iter().map(|run| Run { flow: None, ..run }).collect(), &NoEdges);
        let mut occurrences = Vec::from_iter(families.iter().flat_map(|family| &family.occurrences));
        occurrences.sort_by_key(|it| it.due_at);
        let health = JobHealth::after(occurrences);
        found.extend(health.newest().is_some().then(|| (job, Arc::new(health))));
    }
    Ok(found)
}

struct NoEdges;

impl Edges for NoEdges {
    fn has_parents(&self, _: JobId) -> bool {
        false
    }

    fn had_children(&self, _: JobId, _: UnixMs) -> bool {
        false
    }

    fn steps_at(&self, _: JobId, _: UnixMs) -> Vec<JobStep> {
        Vec::new()
    }
}

pub struct UndoneFlow {
    pub root: Occurrence,
    /// Its root has succeeded in the last day, outside of a backfill. So the counts of runs take it for a success.
    pub looks_done: bool,
}

/// The undone flows of the last day, and at most `older_max` before it. The ledger names them, so nothing is searched.
pub async fn undone_flows(visit: &Visit<'_>, older_max: usize, is_wanted: impl Fn(JobId) -> bool) -> Result<Vec<UndoneFlow>, Problem> {
    let engine = &visit.context.engine;
    let mut times = engine.for_occurrences().unfinished_flows().await?;
    times.retain(|(root, _)| is_wanted(*root));
    times.truncate(UNDONE_MAX.min(times.partition_point(|(_, due)| *due >= visit.now() - DAY_MS) + older_max));
    let undone = |Family { occurrences, runs }| {
        let root = occurrences.into_iter().next().filter(|it| it.result.is_undone() || it.result == OccurrenceResult::Unknown)?;
        let has_succeeded = runs.iter().any(|run| run.job_id == root.job_id && run.state == RunState::Succeeded && !run.is_backfill());
        Some(UndoneFlow { looks_done: has_succeeded && root.step.is_some() && root.due_at >= visit.now() - DAY_MS, root })
    };
    Ok(engine.for_occurrences().families_at(&times).await?.into_iter().filter_map(undone).collect())
}

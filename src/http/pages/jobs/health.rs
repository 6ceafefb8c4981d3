//! Finds the jobs in trouble, and the flows that are not done although their roots have succeeded.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::message::problem::Problem;
use crate::pages::visit::Visit;
use chrono_flow_engine::api::OccurrenceQuery;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::limits::DAY_MS;
use chrono_flow_model::occurrences::history::{Edges, families};
use chrono_flow_model::{JobHealth, JobId, JobStep, Occurrence, OccurrenceResult, Reason, Run, RunState, UnixMs};
use chrono_flow_store::RunFilter;

/// Where the engine keeps no health, this many jobs are judged, each by this many runs.
const JOBS_MAX: u32 = 60;
const RUNS_MAX: u32 = 100;
/// The flows of the last day are sought among this many undone occurrences.
const UNDONE_MAX: usize = 500;

/// The states of runs that have failed, may have failed, or were skipped.
pub fn bad_states() -> Vec<RunState> {
    RunState::ALL.into_iter().filter(|state| state.is_failure() || matches!(state, RunState::Skipped | RunState::Unreachable)).collect()
}

pub async fn jobs_in_trouble(visit: &Visit<'_>) -> Result<Vec<(JobId, Arc<JobHealth>)>, Problem> {
    let engine = &visit.context.engine;
    if engine.cluster().level >= OCCURRENCES { Ok(engine.jobs_in_trouble(None)) } else { from_runs(visit).await }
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

/// The flows of the last day that a later step has left undone.
pub async fn undone_flows(visit: &Visit<'_>) -> Result<Vec<Occurrence>, Problem> {
    let engine = &visit.context.engine;
    let since = visit.now() - DAY_MS;
    // The ledger knows how many there can be. That saves most searches, above all the long one for incomplete flows.
    let kept = engine.failed_flows(None, since).await.map_or(0, |flows| flows.count as usize);
    let is_lost =
        |health: &JobHealth| health.newest().is_some_and(|it| it.verdict.result == OccurrenceResult::Unknown && it.times.last >= since);
    let has_lost = engine.jobs_in_trouble(None).iter().any(|(_, health)| is_lost(health));
    let mut flows = Vec::new();
    for result in [OccurrenceResult::Failed, OccurrenceResult::Incomplete, OccurrenceResult::Unknown] {
        let may_have_more = if result == OccurrenceResult::Unknown { has_lost } else { flows.len() < kept };
        if may_have_more {
            let query = OccurrenceQuery { results: vec![result], since: Some(since), limit: UNDONE_MAX, ..OccurrenceQuery::default() };
            flows.extend(engine.occurrences(query).await?.occurrences.into_iter().filter(|it| it.step.is_some()));
        }
    }
    Ok(flows)
}

//! Refuses a repair in which a job would run without a value that it was given, because an edit has removed the parameter.
//!
//! A run stores given values and defaults alike. So the revision that ran tells them apart.

use std::time::Duration;

use crate::state::shared::EngineState;
use chrono_flow_interface::FlowError;
use chrono_flow_ledger::{Ledger, Repair};
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{ErrorCode, JobId, JobSpec, Revision, Run};

/// A resume works without the database. It waits this long for what the history knows.
pub const HISTORY_WAIT: Duration = Duration::from_secs(2);

/// `runs` are those of the occurrence. A flow that the ledger keeps needs none.
pub async fn check(inner: &EngineState, ledger: &Ledger, repair: &Repair, runs: &[Run]) -> Result<(), Box<FlowError>> {
    let Some(flow) = repair.past.as_ref().map(|past| &past.steps).or_else(|| ledger.group(repair.flow).map(AsRef::as_ref)) else {
        return Ok(());
    };
    let Some(values) = &flow.parameters else { return Ok(()) };
    let is_unused =
        |name: &str| flow.members.iter().filter_map(|step| ledger.job(step.job)).all(|job| !job.spec.parameters.contains_key(name));
    let until = tokio::time::Instant::now() + HISTORY_WAIT;
    for (step, selection) in flow.members.iter().zip(repair.action.select(flow)) {
        let Some(job) = ledger.job(step.job).filter(|_| selection.is_selected() && !repair.action.marks(step.job)) else { continue };
        let first = runs.iter().filter(|run| run.job_id == job.id).map(|run| run.job_revision).fold(step.revision, Revision::min);
        let undeclared = Vec::from_iter(values.iter().filter(|(name, _)| *name != KEY_ENTRY && !job.spec.parameters.contains_key(*name)));
        if first == job.revision || undeclared.is_empty() {
            continue;
        }
        let old = tokio::time::timeout_at(until, spec_at(inner, ledger, job.id, first)).await.ok().flatten();
        let dropped = undeclared.into_iter().find(|(name, value)| match &old {
            Some(old) => old.parameters.get(*name).is_some_and(|default| default.as_ref() != Some(value)),
            None => is_unused(name),
        });
        if let Some((name, _)) = dropped {
            let cause = format!("this work was given a value for the parameter `{name}`, which the job no longer declares");
            let advice = "Declare it again, or start a new run with other values: chrono-flow job run JOB -p NAME=VALUE";
            return Err(FlowError::new(ErrorCode::ValueRefused, cause, advice).about(vec![job.spec.name.into()]).into());
        }
    }
    Ok(())
}

/// None if the database is down, or lacks the revision.
async fn spec_at(inner: &EngineState, ledger: &Ledger, job: JobId, revision: Revision) -> Option<JobSpec> {
    if let Some((_, unrecorded)) = ledger.changes().find(|(_, change)| change.id == job && change.revision == revision) {
        return unrecorded.read_spec();
    }
    inner.store.revisions(job, Some(revision + 1), 1).await.ok()?.pop().filter(|record| record.revision == revision)?.read_spec()
}

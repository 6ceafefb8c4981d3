//! Answers queries of runs from plain lists, for a database without their indexes: one of another program, or that of the simulation.
//! Each function does the same as the method of `HistoryReader` with its name.

use std::collections::BTreeSet;

use chrono_flow_model::{JobId, Run, RunCursor, RunFilter, RunId, TimerName, UnixMs};

use super::error::Result;
use super::reader::{FLOW_RUNS_MAX, HistoryReader, is_unsuccessful};

pub async fn runs_of_flow(store: &impl HistoryReader, flow: RunId, due: UnixMs, step: Option<JobId>) -> Result<Vec<Run>> {
    let mut runs = runs_due_at(store, step, due).await?;
    runs.retain(|run| run.flow.as_ref().is_some_and(|own| own.id == flow));
    if step.is_some() {
        runs.retain(|run| !run.is_part());
    }
    Ok(runs)
}

pub async fn runs_at(store: &impl HistoryReader, times: &[(JobId, UnixMs)]) -> Result<Vec<Run>> {
    let mut runs = Vec::new();
    for &(job, due) in times {
        let found = runs_due_at(store, Some(job), due).await?;
        runs.extend(found.into_iter().filter(|run| !run.is_part() || run.is_stray_part()));
    }
    Ok(runs)
}

pub async fn runs_with_key(
    store: &impl HistoryReader,
    key: &str,
    filter: &RunFilter,
    after: Option<RunCursor>,
    limit: u32,
) -> Result<Vec<Run>> {
    let mut runs = store.runs(filter, after, FLOW_RUNS_MAX).await?;
    runs.retain(|run| run.key.as_deref() == Some(key));
    runs.truncate(limit as usize);
    Ok(runs)
}

pub async fn runs_of_timers(store: &impl HistoryReader, timers: &BTreeSet<TimerName>) -> Result<Vec<Run>> {
    let distinct: BTreeSet<(JobId, UnixMs)> = timers.iter().map(|timer| (timer.job, timer.due)).collect();
    let times: Vec<(JobId, UnixMs)> = distinct.into_iter().collect();
    let mut runs = runs_at(store, &times).await?;
    runs.retain(|run| TimerName::of(run).is_some_and(|name| timers.contains(&name)));
    Ok(runs)
}

pub async fn unsuccessful_timers(store: &impl HistoryReader, after: &TimerName, limit: u32) -> Result<Vec<TimerName>> {
    let mut runs = store.runs(&RunFilter::default(), None, FLOW_RUNS_MAX).await?;
    runs.retain(is_unsuccessful);
    let names: BTreeSet<TimerName> = runs.iter().filter_map(TimerName::of).filter(|name| name > after).collect();
    Ok(names.into_iter().take(limit as usize).collect())
}

pub async fn steps_of_flows(store: &impl HistoryReader, flows: &[RunId]) -> Result<Vec<Run>> {
    let mut runs = Vec::new();
    for flow in flows {
        let found = runs_of_flow(store, *flow, flow.instant(), None).await?;
        runs.extend(found.into_iter().filter(|run| !run.is_part()));
    }
    Ok(runs)
}

async fn runs_due_at(store: &impl HistoryReader, job: Option<JobId>, due: UnixMs) -> Result<Vec<Run>> {
    let filter = RunFilter { job, states: Vec::new(), since: Some(due), until: Some(due + 1) };
    store.runs(&filter, None, FLOW_RUNS_MAX).await
}

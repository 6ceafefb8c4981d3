//! Names the open work that a pause has dropped, when somebody ends that pause. It counts as excused, so nothing runs it by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::context::Context;
use chrono_flow_interface::OccurrenceQuery;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::rights::folder_change::FolderState;
use chrono_flow_model::{AuditRecord, Cause, Code, Job, JobId, Occurrence, UnixMs, Warning};

/// One look at the history reads this many of the newest occurrences.
const READ_MAX: usize = 1_000;
/// The end of a pause must not wait long for the database.
const HISTORY_WAIT: Duration = Duration::from_secs(2);
const WARNINGS_MAX: usize = 20;

/// The warning for an edit that has resumed a job.
pub async fn of_edit(context: &Context, old: Option<&Job>, new: &Job) -> Option<Warning> {
    if old?.spec.is_enabled || !new.spec.is_enabled {
        return None;
    }
    let query = OccurrenceQuery { until: Some(new.updated_at), ..OccurrenceQuery::without_timers(new.id) };
    let warning = warnings(&newest(context, query).await, None).pop()?;
    (!warning.is_among(&new.spec.ignore_warnings)).then_some(warning)
}

/// The warnings for a folder whose pause is about to end.
pub async fn of_folder(context: &Context, path: &str) -> Vec<String> {
    let now = context.now_to_show();
    let up_to = |until: UnixMs| OccurrenceQuery { folder: Some(path.to_owned()), until: Some(until), ..OccurrenceQuery::default() };
    let mut found = newest(context, up_to(now)).await;

    // A long pause has skipped so many fires that the work from before it lies further back.
    let began_at = start_of_pause(context, path, now).await;
    if let (Some(began_at), Some(oldest)) = (began_at, found.get(READ_MAX - 1).map(|it| it.due_at)) {
        found.extend(newest(context, up_to(began_at.min(oldest))).await);
    }
    warnings(&found, began_at).iter().map(|it| format!("{} {}", it.text, it.remedy)).collect()
}

/// Only the audit has that. None if the database does not answer.
async fn start_of_pause(context: &Context, path: &str, now: UnixMs) -> Option<UnixMs> {
    let folders = [path.to_owned()];
    let mut changes = tokio::time::timeout(HISTORY_WAIT, context.store.audit_of_folders(&folders, now)).await.ok()?.ok()?;
    changes.sort_by_key(|change| (change.ledger, change.number));
    // An edit of a paused folder repeats its pause.
    let is_current_pause = |change: &&AuditRecord| match change.folder_state() {
        FolderState::Paused(pause) => pause.until.is_none_or(|until| until > now),
        _ => false,
    };
    changes.iter().rev().take_while(is_current_pause).last().map(|change| change.at)
}

/// Newest first. Empty if the history does not answer.
async fn newest(context: &Context, query: OccurrenceQuery) -> Vec<Occurrence> {
    let engine = context.engine.for_occurrences();
    match tokio::time::timeout(HISTORY_WAIT, engine.occurrences(OccurrenceQuery { limit: READ_MAX, ..query })).await {
        Ok(Ok(page)) => page.occurrences,
        _ => Vec::new(),
    }
}

/// One warning for each job. `occurrences` are newest first, and a root comes before its steps.
fn warnings(occurrences: &[Occurrence], began_at: Option<UnixMs>) -> Vec<Warning> {
    let mut dropped: BTreeMap<JobId, Vec<&Occurrence>> = BTreeMap::new();
    let mut named = BTreeSet::new();
    // The jobs that have run by their schedules since. Anything older was dropped by an earlier pause.
    let mut gone_on = BTreeSet::new();
    for it in occurrences.iter().filter(|it| it.key.is_none()) {
        if it.cause != Some(Cause::Paused) {
            if it.result.has_run() && !it.is_manual {
                gone_on.insert(it.job_id);
            }
        } else if was_open(it, began_at) && !gone_on.contains(&it.job_id) && named.insert(it.flow_id.unwrap_or(it.run_id)) {
            dropped.entry(it.job_id).or_default().push(it);
        }
    }
    dropped.values().filter_map(|of_job| warning(of_job)).take(WARNINGS_MAX).collect()
}

/// A fire during a pause was never open. If the start of the pause is not known, the end of the run stands in for it.
fn was_open(it: &Occurrence, began_at: Option<UnixMs>) -> bool {
    let was_due = began_at.or(it.finished_at).is_some_and(|pause| it.due_at < pause);
    it.flow_id.is_some() || (it.count == 1 && was_due)
}

fn warning(dropped: &[&Occurrence]) -> Option<Warning> {
    let Occurrence { job_name, due_at, run_id, .. } = dropped.last()?;
    let repair = Advice::repair(job_name, Work::Run(*run_id));
    let (text, remedy) = match dropped.len() {
        1 => (format!("The pause has dropped work of `{job_name}` for {due_at}."), repair.to_string()),
        count => (
            format!("The pause has dropped work of `{job_name}` for {count} times, the first for {due_at}."),
            format!("`job history` has the others. {repair}"),
        ),
    };
    Some(Code::RunDropped.warn(text, remedy))
}

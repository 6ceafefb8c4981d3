//! Finds the run to repeat or to mark, from the id of a run or the name of a job.

use crate::api::Api;
use crate::commands::find_job::Found;
use crate::commands::runs::advice::{newest_due_time, newest_occurrences_path};
use crate::commands::runs::find::{Meant, Which, meant};
use crate::failure::Failure;
use crate::screen::Screen;
use chrono_flow_api::views::summaries::{OccurrenceSummary, RunSummary};
use chrono_flow_model::OccurrenceResult;

/// Returns the id of the run.
pub(super) fn look_up(api: &Api, screen: &Screen, typed: &str) -> Result<String, Failure> {
    match meant(api, typed, Which::Newest)? {
        Meant::Run(id) => Ok(id),
        Meant::Job(found) => run_of_last_occurrence(api, screen, &found),
    }
}

/// A job means its last occurrence, and not its last run. If a step had no run last night, that would be the one of an earlier day.
fn run_of_last_occurrence(api: &Api, screen: &Screen, found: &Found) -> Result<String, Failure> {
    let last = found.last_occurrence(api).map_err(Failure::or_server_is_older)?;
    let newest_first: Vec<OccurrenceSummary> = api.get(newest_occurrences_path(found.job.id))?.read()?;
    // Tuesday was skipped, so the last occurrence is Monday. Or a manual run came after Tuesday. The user then probably means Tuesday,
    // and a repeat of the other would do work twice.
    if let Some(done) = &last
        && done.result == OccurrenceResult::Done
        && let Some(undone) = newest_due_time(&newest_first)
        && undone.result != OccurrenceResult::Done
    {
        let name = |work: &OccurrenceSummary| format!("run {} for {} is {}", work.run_id, screen.when(work.due_at), work.result);
        return Err(Failure::Usage(format!("{} can mean two times: {}, and {}. Name the run", found.shown(), name(done), name(undone))));
    }

    let Some(last) = last.or(newest_first.into_iter().next()) else {
        return Err(Failure::Failed(format!("{} has not been due yet, or the database is down", found.shown())));
    };
    let run: RunSummary = api.get(format!("/runs/{}", last.run_id))?.read()?;
    // The occurrence of a step without a run names that of its root, and a repair of that would do much more.
    if run.job_id != found.job.id {
        return Err(Failure::Failed(format!("{} has no run for {}. That of its root is {}", found.shown(), last.due_at, run.id)));
    }
    Ok(run.id.to_string())
}

//! Names `repair` for work that is not done, and prints the doubts of the server. It needs no facts about the steps.

use serde_json::json;

use crate::api::{Api, Ask};
use crate::commands::runs::member::Flow;
use crate::commands::runs::waiting::{occurrence, read};
use crate::screen::{note, warn};
use chrono_flow_api::parameters::LIMIT;
use chrono_flow_api::views::rights::WhoAmI;
use chrono_flow_api::views::summaries::{GrantSummary, OccurrenceSummary, RepairNotes, SpecSummary};
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::doubt::DoubtCode;
use chrono_flow_model::occurrences::repairs::{RepairJob, Repairs};
use chrono_flow_model::{Cause, JobId, OccurrenceResult, Permit, RunId, RunState, UnixMs};

/// The newest due time is sought among this many occurrences.
const COMPARED_MAX: u32 = 100;

/// The sentence with the command. `job` is today's name of any step.
pub fn repair_of(api: &Api, job: &str, run: RunId) -> String {
    if !may_repair(api) {
        return "Ask somebody with the role `operator` for a repair".to_owned();
    }
    Advice::repair(job, Work::Run(run)).to_string()
}

/// Prints the command for a flow that has left work undone.
pub fn advise(api: &Api, flow: &Flow) {
    if flow.state == RunState::Running || flow.state == RunState::Succeeded {
        return;
    }
    let Some(member) = flow.steps.iter().find_map(|step| step.run.as_ref()) else { return };
    // Another flow may have done the work since. Without the database, only the flow can tell.
    let has_work_left = match occurrence(api, member.run.id) {
        Some(work) => work.result != OccurrenceResult::Done && work.result != OccurrenceResult::Open,
        None => flow.is_resumable,
    };
    if has_work_left && let Some(job) = name_today(api, member.run.job_id) {
        note(repair_of(api, &job, member.run.id));
    }
}

/// For the answer to a resume, a repeat or a mark.
pub fn warn_of_doubts(RepairNotes { doubts, warnings }: RepairNotes) {
    match doubts {
        Some(doubts) => warn(&doubts),
        None => note("warning: the server could not check whether this work was lost, done in another way, or taken back"),
    }
    warn(&warnings);
}

/// Prints the doubts that would stop a repair of this run. An error only leaves them out.
pub fn warn_of_doubts_about(api: &Api, job: JobId, run: RunId) {
    // Without `force`, the answer to a doubt is an error.
    let asked = RepairJob { run: vec![run], force: true, dry_run: true, ..RepairJob::default() };
    let Ok(answer) = api.call(&Ask::send("POST", format!("/jobs/{job}/repairs"), Some(json!(asked)))) else { return };
    let Ok(Repairs { occurrences }) = answer.read() else { return };
    let doubts = occurrences.into_iter().flat_map(|plan| plan.doubts);
    // A new run keeps nothing that could be gone.
    warn(&Vec::from_iter(doubts.filter(|doubt| doubt.code != DoubtCode::MayBeGone).map(|doubt| doubt.text)));
}

/// None if the job was deleted.
fn name_today(api: &Api, job: JobId) -> Option<String> {
    read::<SpecSummary>(api, &format!("/jobs/{job}")).map(|spec| spec.name)
}

/// The newest occurrences of a job, newest first.
pub fn newest_occurrences_path(job: JobId) -> String {
    format!("/jobs/{job}/occurrences?{LIMIT}={COMPARED_MAX}")
}

/// A manual run has no due time of the schedule, and a day that a calendar closes has no work.
pub fn newest_due_time(newest_first: &[OccurrenceSummary]) -> Option<&OccurrenceSummary> {
    newest_first.iter().find(|work| !work.is_manual && !has_cause(work, Cause::Calendar))
}

/// The newest due time of a job and its run, if it needs a repair. An error only leaves out a note.
pub fn undone_due_time(api: &Api, job: JobId) -> Option<(UnixMs, RunId)> {
    let newest_first: Vec<OccurrenceSummary> = read(api, &newest_occurrences_path(job))?;
    let newest = newest_due_time(&newest_first)?;
    let is_undone = newest.result.known().is_some_and(OccurrenceResult::is_undone) && !has_cause(newest, Cause::Requested);
    is_undone.then_some((newest.due_at, newest.run_id))
}

fn has_cause(work: &OccurrenceSummary, cause: Cause) -> bool {
    work.cause.as_ref().is_some_and(|own| *own == cause)
}

/// False only if the caller surely may repair nothing.
fn may_repair(api: &Api) -> bool {
    let allows = |grant: &GrantSummary| grant.role.known().is_none_or(|role| role.permits().has(Permit::Operate));
    read::<WhoAmI<GrantSummary>>(api, "/whoami").is_none_or(|who| who.grants.iter().any(allows))
}

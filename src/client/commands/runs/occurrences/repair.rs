//! `chrono-flow run repeat` and `chrono-flow run mark-done`

use serde_json::{Value, json};

use crate::api::{Api, Ask};
use crate::cli::Format;
use crate::commands::find_job::Found;
use crate::commands::runs::describe::occurrence_line;
use crate::commands::runs::find::{Meant, Which, meant};
use crate::commands::runs::flows::{advice, output};
use crate::commands::runs::member::{Flow, Step, warn_of_lost, warn_of_lost_work};
use crate::commands::runs::start::read_pairs;
use crate::commands::runs::waiting;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note, warn};
use chrono_flow_api::views::runs::{MarkDone, RepeatRun};
use chrono_flow_api::views::summaries::{OccurrenceSummary, RepairedSummary, RunSummary};
use chrono_flow_api::warnings::{reads_last_success, repair_lacks_last_success};
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Cause, JobId, JobSpec, OccurrenceResult, Reason, RunId, RunState};

/// The newest time of the schedule is sought among this many occurrences.
const COMPARED_MAX: u32 = 100;
/// The commands of at most this many steps are checked.
const JOBS_READ_MAX: usize = 20;

pub fn repeat(api: &Api, screen: &Screen, typed: &str, asked: RepeatRun, unknown: bool, wait: bool) -> Outcome {
    let RepeatRun { from, only, rest } = asked;
    let name = |step: Option<String>| step.map(|step| Found::look_up(api, &step).map(|found| found.job.spec.name)).transpose();
    let id = look_up(api, screen, typed)?;
    let flow = waiting::read::<Flow>(api, &format!("/runs/{id}/flow"));
    let root = flow.iter().flat_map(|flow| &flow.steps).find_map(|step| step.run.as_ref()).map(|member| member.run.id);
    let named = waiting::read::<RunSummary>(api, &format!("/runs/{id}"));
    let own = named.as_ref().map(|run| run.id);
    let occurrence = root.or(own).and_then(|run| waiting::occurrence(api, run));
    // Several people can follow the advice of one message.
    let is_for_repair = only.is_none() && !rest && (unknown || named.as_ref().is_some_and(|run| run.state != RunState::Succeeded));
    let is_replaced = |it: &&OccurrenceSummary| it.result == OccurrenceResult::Done && it.is_repaired && Some(it.run_id) != own;
    if let Some(done) = occurrence.as_ref().filter(is_replaced).filter(|_| is_for_repair) {
        return Err(Failure::Failed(format!("a repair has done this work since. To run it once more, name its run: {}", done.run_id)));
    }
    // The name of a job, and a root that has succeeded, can also mean the work that counts.
    if only.is_none() && !rest && occurrence.as_ref().is_some_and(|it| it.result == OccurrenceResult::Done && it.is_repaired) {
        note("warning: a repair has done this work already. A repeat does it once more");
        if screen.can_ask() && screen.asks_terminal() && !screen.ask_terminal("Repeat it?") {
            return Err(Failure::Failed("nothing was started".into()));
        }
    }
    if let Some(later) = occurrence.as_ref().and_then(|it| it.redone_by).filter(|_| !unknown) {
        return Err(Failure::Failed(format!("this work may be done. {} To repeat it anyway, add --unknown", redone_warning(later))));
    }
    let is_scheduled = occurrence.as_ref().is_some_and(|it| !it.is_manual);
    if !unknown && occurrence.is_some_and(|it| it.may_be_repaired || it.result == OccurrenceResult::Unknown) {
        let cause = "this work may be done, because its result is unknown or from a backup";
        return Err(Failure::Failed(format!("{cause}. Check it. To repeat it, add --unknown")));
    }
    let is_whole = from.is_none() && only.is_none() && (!rest || flow.is_none());
    if let Some(cause) = root.or(own).filter(|_| is_scheduled && is_whole).and_then(|root| advice::of_new_parent(api, root)) {
        return Err(Failure::Failed(format!("{cause} To repeat the work as it was, name its first job with --from")));
    }
    let (from, only) = (name(from)?, name(only)?);
    if let Some(flow) = flow {
        let may_run_anew = |step: &Step| !rest && only.as_deref().is_none_or(|only| only == step.name());
        warn_of_lost_work(&flow);
        if rest && !unknown && flow.steps.iter().any(|step| !step.parts_in(RunState::Lost).is_empty()) {
            return Err(Failure::Failed("parts were lost, and may be done. Check them. To run them with the rest, add --unknown".into()));
        }
        if rest {
            advice::warn_of_cautions(api, &id, None);
        } else if let Some(from) = &from {
            advice::warn_of_old_edges(api, &id, from);
        }
        for step in flow.steps.iter().filter(|step| may_run_anew(step) && !step.parts_in(RunState::Succeeded).is_empty()) {
            note(format_args!("warning: a repeat of {} also runs its parts that have succeeded. With --rest, it would not", step.name()));
        }
        // A flow that the ledger still has keeps the value, unless all of it runs anew.
        if !flow.is_resumable || from.is_none() && only.is_none() && !rest {
            warn_of_last_success(api, flow.steps.iter().filter_map(|step| step.job_id));
        }
    } else if let Some(run) = named {
        warn_of_lost(&run.job_name, run.worker_id.as_ref().filter(|_| run.reason.is_some_and(|it| it == Reason::WorkerLost)));
        warn_of_last_success(api, [run.job_id].into_iter());
    }
    repair(api, screen, &id, "repeat", json!(RepeatRun { from, only, rest }), wait)
}

pub fn warn_of_old_defaults(names: &[String]) {
    if !names.is_empty() {
        let names = names.join(", ");
        note(format_args!("warning: this work keeps the old default of {names}. A resume, a backfill and a new run get today's"));
    }
}

fn warn_of_last_success(api: &Api, jobs: impl Iterator<Item = JobId>) {
    let specs = jobs.take(JOBS_READ_MAX).filter_map(|job| waiting::read::<JobSpec>(api, &format!("/jobs/{job}")));
    let names = some_of(specs.filter(reads_last_success).map(|spec| format!("`{}`", spec.name)));
    if !names.is_empty() {
        warn(&[repair_lacks_last_success(names)]);
    }
}

pub fn mark_done(api: &Api, screen: &Screen, typed: &str, reason: String, values: &[String], wait: bool) -> Outcome {
    let mark = MarkDone { reason, values: read_pairs("--value", values)? };
    let id = look_up(api, screen, typed)?;
    advice::warn_of_cautions(api, &id, None);
    repair(api, screen, &id, "mark-done", json!(mark), wait)
}

/// A job means its last occurrence. The last run of a skipped step would be that of an earlier day.
fn look_up(api: &Api, screen: &Screen, typed: &str) -> Result<String, Failure> {
    let found = match meant(api, typed, Which::Newest)? {
        Meant::Run(id) => return Ok(id),
        Meant::Job(found) => found,
    };
    let last = found.last_occurrence(api).map_err(Failure::or_server_is_older)?;
    let history: Vec<OccurrenceSummary> = api.get(format!("/jobs/{}/occurrences?limit={COMPARED_MAX}", found.job.id))?.read()?;
    if let Some((done, undone)) = last.as_ref().and_then(|last| Some((last, rival(last, &history)?))) {
        let name = |it: &OccurrenceSummary| format!("run {} for {} is {}", it.run_id, screen.when(it.due_at), it.result);
        return Err(Failure::Usage(format!("{} can mean two times: {}, and {}. Name the run", found.shown(), name(done), name(undone))));
    }
    let last = last
        .or(history.into_iter().next())
        .ok_or_else(|| Failure::Failed(format!("{} has not been due yet, or the database is down", found.shown())))?;
    let run: RunSummary = api.get(format!("/runs/{}", last.run_id))?.read()?;
    if run.job_id != found.job.id {
        return Err(Failure::Failed(format!("{} has no run for {}. That of its root is {}", found.shown(), last.due_at, run.id)));
    }
    Ok(run.id.to_string())
}

/// The newest time of the schedule, if it is not done, although `last` is. It was skipped, or a manual run came after it.
fn rival<'a>(last: &OccurrenceSummary, history: &'a [OccurrenceSummary]) -> Option<&'a OccurrenceSummary> {
    let is_done = |it: &OccurrenceSummary| it.result == OccurrenceResult::Done;
    let has_work = |it: &&OccurrenceSummary| !it.is_manual && it.cause.as_ref().is_none_or(|cause| *cause != Cause::Calendar);
    history.iter().find(has_work).filter(|newest| is_done(last) && !is_done(newest))
}

fn repair(api: &Api, screen: &Screen, id: &str, verb: &str, body: Value, wait: bool) -> Outcome {
    // An earlier repair may have begun another flow, in which this one goes on.
    let counting = id.parse().ok().map(RunId).filter(|_| wait).and_then(|run| waiting::occurrence(api, run));
    let before: Option<Flow> = counting.and_then(|it| waiting::read(api, &format!("/runs/{}/flow", it.run_id)));
    let ask = Ask::send("POST", format!("/runs/{id}/{verb}"), Some(body)).idempotent();
    let answer = api.call(&ask).map_err(Failure::or_server_is_older)?;
    let RepairedSummary { occurrence, flow_id, stale, paused, reused, defaulted, old_defaults, undone_by } = answer.read()?;
    if !stale.is_empty() {
        note(format_args!("note: these later steps are now stale, because they don't run again: {}", stale.join(", ")));
    }
    if !reused.is_empty() {
        let names = reused.join(", ");
        note(format_args!("warning: unless they are written anew, later steps get the old values of {names}. A whole repeat drops them"));
    }
    if !defaulted.is_empty() {
        let names = defaulted.join(", ");
        if verb == "mark-done" {
            note(format_args!("warning: the mark has no --value for {names}, so later steps get the defaults"));
        } else {
            note(format_args!("warning: what earlier steps may have written for {names} is gone, so later steps get the defaults"));
        }
    }
    warn_of_old_defaults(&old_defaults);
    if !undone_by.is_empty() {
        note(format_args!(
            "warning: {} may have undone steps that don't run again. {}",
            undone_by.join(", "),
            advice::if_undone(occurrence.run_id)
        ));
    }
    if !paused.is_empty() {
        note(format_args!("warning: these steps are paused, so they are skipped: {}", paused.join(", ")));
    }
    if wait {
        // An error of the wait must not look like a refusal.
        note(format_args!("the repair of `{}` for {} has begun", occurrence.job_name, screen.when(occurrence.due_at)));
        // A repair that never starts a command does not count for the occurrence, so this follows its own flow.
        let flow: Flow = api.get(format!("/runs/{flow_id}/flow"))?.read()?;
        let member = flow.steps.iter().find_map(|step| step.run.as_ref()).map_or(occurrence.run_id, |member| member.run.id);
        return output::wait_for_flow(api, screen, &member.to_string(), before.as_ref());
    }
    match screen.format {
        Format::Json | Format::Yaml => screen.json(&answer.text)?,
        Format::Name => screen.line(occurrence.run_id)?,
        Format::Table | Format::Wide => {
            screen.line(format_args!(
                "run {} of `{}`: {}",
                occurrence.run_id,
                occurrence.job_name,
                occurrence_line(screen, &occurrence)
            ))?;
        }
    }
    Ok(0)
}

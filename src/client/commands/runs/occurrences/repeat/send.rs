//! Sends a repeat or a mark, shows the notes of the server, and waits for the end if the user wants that.

use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::Format;
use crate::commands::runs::advice::warn_of_doubts;
use crate::commands::runs::describe::occurrence_line;
use crate::commands::runs::flows::output;
use crate::commands::runs::member::Flow;
use crate::commands::runs::waiting;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::views::runs::{MarkDone, RepeatRun};
use chrono_flow_api::views::summaries::RepairedSummary;
use chrono_flow_model::RunId;
use chrono_flow_model::occurrences::advice::{Advice, Work};

pub(super) enum Request {
    Repeat(RepeatRun),
    MarkDone(MarkDone),
}

pub(super) fn send(api: &Api, screen: &Screen, id: &str, request: &Request, wait: bool) -> Outcome {
    // The wait must tell the runs of this repair from those that the flow had before.
    let before = if wait { flow_that_counts(api, id) } else { None };
    let ask = match request {
        Request::Repeat(body) => Ask::send("POST", format!("/runs/{id}/repeat"), Some(json!(body))),
        Request::MarkDone(body) => Ask::send("POST", format!("/runs/{id}/mark-done"), Some(json!(body))),
    };
    let answer = api.call(&ask.idempotent()).map_err(Failure::or_server_is_older)?;
    let repaired: RepairedSummary = answer.read()?;
    warn_of_doubts(answer.read()?);
    show_notes(request, &repaired);
    if wait {
        return wait_for_end(api, screen, &repaired, before.as_ref());
    }

    let occurrence = &repaired.occurrence;
    match screen.format {
        Format::Json | Format::Yaml => screen.json(&answer.text)?,
        Format::Name => screen.line(occurrence.run_id)?,
        Format::Table | Format::Wide => {
            let result = occurrence_line(screen, occurrence);
            screen.line(format_args!("run {} of `{}`: {result}", occurrence.run_id, occurrence.job_name))?;
        }
    }
    Ok(0)
}

/// That need not be the flow of the named run: an earlier repair may have begun another one, in which this repair goes on.
fn flow_that_counts(api: &Api, id: &str) -> Option<Flow> {
    let run = RunId(id.parse().ok()?);
    let occurrence = waiting::occurrence(api, run)?;
    waiting::read(api, &format!("/runs/{}/flow", occurrence.run_id))
}

fn show_notes(request: &Request, repaired: &RepairedSummary) {
    let RepairedSummary { occurrence, stale, paused, reused, defaulted, old_defaults, undone_by, flow_id: _ } = repaired;
    if !stale.is_empty() {
        note(format_args!("note: these later steps are now stale, because they don't run again: {}", stale.join(", ")));
    }
    if !reused.is_empty() {
        let names = reused.join(", ");
        note(format_args!("warning: unless they are written anew, later steps get the old values of {names}. A whole repeat drops them"));
    }
    if !defaulted.is_empty() {
        let names = defaulted.join(", ");
        let cause = match request {
            Request::MarkDone(_) => format!("the mark has no --value for {names}"),
            Request::Repeat(_) => format!("what earlier steps may have written for {names} is gone"),
        };
        note(format_args!("warning: {cause}, so later steps get the defaults"));
    }
    warn_of_old_defaults(old_defaults);
    if !undone_by.is_empty() {
        let names = undone_by.join(", ");
        let again = Advice::again(&occurrence.job_name, Work::Run(occurrence.run_id)).command;
        note(format_args!("warning: {names} may have undone steps that don't run again. Only if so, when this has ended: {again}"));
    }
    if !paused.is_empty() {
        note(format_args!("warning: these steps are paused, so they are skipped: {}", paused.join(", ")));
    }
}

pub fn warn_of_old_defaults(names: &[String]) {
    if !names.is_empty() {
        let names = names.join(", ");
        note(format_args!("warning: this work keeps the old default of {names}. A resume, a backfill and a new run get today's"));
    }
}

fn wait_for_end(api: &Api, screen: &Screen, repaired: &RepairedSummary, before: Option<&Flow>) -> Outcome {
    let occurrence = &repaired.occurrence;
    // An error of the wait must not look like a refusal.
    note(format_args!("the repair of `{}` for {} has begun", occurrence.job_name, screen.when(occurrence.due_at)));
    // A repair that never starts a command does not count for the occurrence, so this follows its own flow.
    let flow: Flow = api.get(format!("/runs/{}/flow", repaired.flow_id))?.read()?;
    let member = flow.first_run().unwrap_or(occurrence.run_id);
    output::wait_for_flow(api, screen, &member.to_string(), before)
}

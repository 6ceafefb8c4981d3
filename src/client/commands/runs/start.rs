//! `chrono-flow job run` and `chrono-flow run again`

use std::collections::BTreeMap;

use serde_json::{Value, json};
use uuid::Uuid;

use crate::api::{Api, Ask};
use crate::cli::Format;
use crate::commands::find_job::Found;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note, or_empty};
use crate::times;
use chrono_flow_api::manual_runs::{flow_still_open, still_waiting};
use chrono_flow_api::parameters::{LIMIT, RESULT, STATE};
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::runs::{RunNow, StartRun};
use chrono_flow_api::views::summaries::{JobSummary, OccurrenceSummary, RunSummary};
use chrono_flow_documents::kinds::AFTER;
use chrono_flow_model::input::pairs;
use chrono_flow_model::{Reason, Run, RunState, WaitKind};

/// Older work beside a manual run is sought among this many runs or occurrences.
const OPEN_READ_MAX: usize = 20;

use super::advice;
use super::describe::ending;
use super::flows::output;
use super::member::{JobFlow, Member};
use super::waiting;

/// Parses the values of a flag such as `--parameter`.
pub fn read_pairs(flag: &str, typed: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let pair = |text: &String| match pairs::pair(text) {
        Ok((name, value)) => Ok((name.to_owned(), value.to_owned())),
        Err(found) => Err(Failure::Usage(format!("{flag}: found {found}; allowed: NAME=VALUE"))),
    };
    typed.iter().map(pair).collect()
}

/// The output after a run was started.
#[derive(PartialEq)]
pub enum Shows {
    /// The output of the command until it ends.
    Output,
    /// Also that of its retries.
    Retries,
    Run {
        /// Only the id of the run.
        is_quiet: bool,
    },
}

impl Shows {
    pub fn of(wait: bool, is_quiet: bool) -> Shows {
        if wait { Shows::Output } else { Shows::Run { is_quiet } }
    }
}

/// Runs the job of a run again, with the parameters of that run.
pub fn again(api: &Api, screen: &Screen, id: &str, shows: Shows) -> Outcome {
    let member: Member = api.get(format!("/runs/{id}"))?.read()?;
    let (is_part, run) = (member.is_part(), member.run);
    let job: JobSummary = api.get(format!("/jobs/{}", run.job_id))?.read()?;
    let repair = advice::repair_of(api, &job.spec.name, run.id);
    if member.backfill_id.is_some() {
        return Err(Failure::Failed(format!("this run belongs to a backfill, and a manual run would get the present time. {repair}")));
    }
    if let Some(name) = run.parameters.keys().find(|name| !job.spec.parameters.contains_key(*name)) {
        let why = match JobFlow::continues_after(api, run.job_id) {
            true => "does not declare. If it is for a later step, use `job run --flow -p`",
            false => "no longer declares. Use `job run -p`",
        };
        return Err(Failure::Failed(format!("this run had the parameter `{name}`, which the job {why}")));
    }
    if is_part {
        note("note: this runs all parts, also those that have succeeded");
    }
    if run.state != RunState::Succeeded {
        advice::warn_of_doubts_about(api, run.job_id, run.id);
    }
    // `start` has the note for the newest due time.
    if advice::undone_due_time(api, run.job_id).is_none_or(|(due, _)| due != run.scheduled_at) {
        let due = times::local(run.scheduled_at, &screen.zone);
        let key = if run.key.is_some() { ", and has no key" } else { "" };
        let remedy = if run.state == RunState::Succeeded { String::new() } else { format!(" {repair}") };
        note(format_args!("note: the new run is due now{key}. It does not count for {due}.{remedy}"));
    }
    start(api, screen, &run.job_id.to_string(), None, run.parameters, false, shows)
}

/// The warning about work of the schedule that goes on beside a manual run.
fn older_work(api: &Api, found: &Found, manual: &RunSummary, is_in_flow: bool) -> Option<String> {
    let path = found.path();
    let queued: Vec<Run> = waiting::read(api, &format!("{path}/runs?{STATE}=queued&{LIMIT}={OPEN_READ_MAX}")).unwrap_or_default();
    still_waiting(manual.scheduled_at, &queued).or_else(|| {
        let open: Vec<OccurrenceSummary> =
            is_in_flow.then(|| waiting::read(api, &format!("{path}/occurrences?{RESULT}=open&{LIMIT}={OPEN_READ_MAX}")))??;
        let older = open.iter().find(|it| !it.is_manual && it.flow_id.is_some() && it.due_at < manual.scheduled_at)?;
        Some(flow_still_open(older.due_at, older.run_id))
    })
}

/// Starts a manual run. Fails if it is skipped.
pub fn start(
    api: &Api,
    screen: &Screen,
    job: &str,
    key: Option<String>,
    parameters: BTreeMap<String, String>,
    is_flow: bool,
    shows: Shows,
) -> Outcome {
    let found = Found::look_up(api, job)?;
    let key = key.unwrap_or_else(|| Uuid::new_v4().to_string());
    // Older servers refuse fields that they don't know.
    let mut body = (!parameters.is_empty()).then(|| json!(RunNow { parameters }));
    if is_flow {
        body.get_or_insert_default()[field!(StartRun, flow)] = true.into();
    }
    // The key makes the request idempotent (PROTOCOL B12).
    let ask = Ask::send("POST", format!("{}/run", found.path()), body).header("idempotency-key", key).repeatable();
    let answer = api.call(&ask)?;
    let id = answer.read::<RunSummary>()?.id.to_string();
    let later = waiting::briefly(api, &format!("/runs/{id}"), answer.clone(), is_decided)?;
    // Only the first response explains some waits.
    let is_unexplained = later.read().is_ok_and(|run: RunSummary| run.state == RunState::Queued && run.error.is_none());
    let answer = if is_unexplained { answer } else { later };
    let run: RunSummary = answer.read()?;
    let waits_for = run.error.as_ref().filter(|_| run.state == RunState::Queued);
    let is_step = !found.answer.read::<Value>()?[AFTER][0].is_null();
    if run.state != RunState::Skipped
        && let Some(text) = older_work(api, &found, &run, is_flow || is_step)
    {
        note(format_args!("warning: {text}"));
    }
    if let Some((due, undone)) = advice::undone_due_time(api, found.job.id) {
        let due = times::local(due, &screen.zone);
        let repair = advice::repair_of(api, &found.job.spec.name, undone);
        note(format_args!("note: the work for {due} is not done, and a new run will not get it done. {repair}"));
    }
    if !is_flow && JobFlow::continues_after(api, found.job.id) {
        note("note: the steps after this job don't start. `job run --flow` starts them too");
    }
    if is_flow && is_step {
        note("note: the steps before this job don't run, so their values are missing. -p NAME=VALUE gives them");
    }
    if matches!(shows, Shows::Output | Shows::Retries) {
        let wait = or_empty(waits_for.map(|why| format!(": {why}")));
        note(format_args!("run {id} of {}{wait}", found.shown()));
        return match shows {
            _ if is_flow => output::wait_for_flow(api, screen, &id, None),
            Shows::Retries => output::wait_for_retries(api, screen, &id),
            _ => output::wait_for_run(api, screen, &id),
        };
    }
    let summary = format!("run {id} of {}: {}", found.shown(), ending(&run));
    let is_only_id = shows == (Shows::Run { is_quiet: true }) || screen.format == Format::Name;
    match () {
        () if is_only_id => screen.raw(format!("{id}\n").as_bytes())?,
        () if screen.is_json() => screen.json(&answer.text)?,
        () => screen.line(&summary)?,
    }
    if run.state == RunState::Skipped {
        screen.flush()?;
        let advice = match run.reason {
            Some(Open::Known(Reason::Overlap | Reason::QueueFull)) => {
                ", because another run of the job is still open. For a series of runs, use --wait, or `overlap: queue_all`"
            }
            _ => "",
        };
        return Err(Failure::Failed(format!("run {id} of {} was skipped{advice}", found.shown())));
    }
    if (is_only_id || screen.is_json()) && waits_for.is_some() {
        note(summary);
    }
    Ok(0)
}

/// The leader decides about locks and fan-outs just after its response. Until then, a run waits for nothing in particular.
fn is_decided(run: &RunSummary) -> bool {
    let is_held_back = run.state == RunState::Queued && run.error.is_some();
    // An older server does not tell the kind, so its runs get the whole brief wait.
    !is_held_back || run.waits_for.as_ref().is_some_and(|wait| wait.kind != WaitKind::Worker && wait.kind != WaitKind::Turn)
}

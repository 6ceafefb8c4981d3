//! Chooses the subcommand of `chrono-flow run`, and has `show`, `logs` and `cancel`.

use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use crate::api::{Api, ApiResponse, Ask};
use crate::cli::RunCommand;
use crate::commands::calendars::backfills;
use crate::failure::Outcome;
use crate::screen::{Screen, note, or_empty, text};
use crate::times;
use chrono_flow_api::parameters::EXPLAIN_AT;
use chrono_flow_api::views::fields::fields;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::runs::{Explanation, RepeatRun};
use chrono_flow_api::views::summaries::RunSummary;
use chrono_flow_model::runs::ending::sentence;
use chrono_flow_model::{Run, RunState};

use super::describe::{cpu, ending, is_final, memory, occurrence_line, pending, took};
use super::find::{Which, look_up};
use super::member::{Flow, Member};
use super::occurrences::repeat;
use super::start::{self, Shows};
use super::{flows, follow, grep, list, waiting};

pub fn run(api: &Api, screen: &Screen, command: RunCommand) -> Outcome {
    let newest = |typed: &str| look_up(api, screen, typed, Which::Newest);
    match command {
        RunCommand::List(command) => list::list(api, screen, &command),
        RunCommand::Grep(command) => grep::grep(api, screen, &command),
        RunCommand::Show { run } => show(api, screen, &api.get(format!("/runs/{}", newest(&run)?))?),
        RunCommand::Logs { run, follow, previous, stream } => {
            let which = match (previous, follow) {
                (true, _) => Which::Previous,
                (false, true) => Which::Newest,
                (false, false) => Which::Printed,
            };
            let id = look_up(api, screen, &run, which)?;
            match flows::output::fan_out_job(api, &id) {
                Some(job) => flows::output::logs(api, screen, &id, job, stream, follow),
                // The exit code does not depend on the result of the run.
                None if follow => follow::output(api, screen, &id, stream).map(|_| 0),
                None => follow::so_far(api, screen, &id, stream),
            }
        }
        RunCommand::Again { run, wait, quiet } => start::again(api, screen, &newest(&run)?, Shows::of(wait, quiet)),
        RunCommand::Repeat { run, from, only, rest, unknown, wait } => {
            repeat::repeat(api, screen, &run, RepeatRun { from, only, rest, guards: None }, unknown, wait)
        }
        RunCommand::MarkDone { run, reason, values, all_steps, wait } => {
            repeat::mark_done(api, screen, &run, reason, &values, all_steps, wait)
        }
        RunCommand::Resume { run, from, wait } => flows::command::resume(api, screen, &run, from.as_deref(), wait),
        RunCommand::Cancel { run, flow: true } => flows::command::cancel(api, screen, &run),
        RunCommand::Cancel { run, flow: false } => cancel(api, screen, &newest(&run)?),
    }
}

/// Waits briefly for the end of the run, to say whether it may still start.
fn cancel(api: &Api, screen: &Screen, id: &str) -> Outcome {
    // Cancelling is idempotent.
    let answer = api.call(&Ask::send("POST", format!("/runs/{id}/cancel"), None).repeatable())?;
    let member: Member = answer.read()?;
    if is_final(&member.run) && member.run.state != RunState::Cancelled && flow_state(api, &member) == Some(Open::Known(RunState::Running))
    {
        note(format_args!("note: nothing was cancelled, because this run has ended. To stop its flow: chrono-flow run cancel {id} --flow"));
    }
    let answer = waiting::briefly(api, &format!("/runs/{id}"), answer, is_final)?;
    answer.show(screen, |run: RunSummary| screen.line(format_args!("run {id}: {}{}", ending(&run), pending(&run))))
}

fn flow_state(api: &Api, member: &Member) -> Option<Open<RunState>> {
    member.flow.as_ref().and_then(|_| waiting::read(api, &format!("/runs/{}/flow", member.run.id))).map(|flow: Flow| flow.state)
}

/// Prints all fields, including those of a newer server.
fn show(api: &Api, screen: &Screen, answer: &ApiResponse) -> Outcome {
    let first = fields!(Run, id, job_id, job_name, state, reason, exit_code, signal, error, trigger, key, parameters, scheduled_at);
    let is_instant = |name: &str| name.ends_with("_at") || fields!(Run, skipped_from, moved_from).contains(&name);
    answer.show(screen, |run: Map<String, Value>| {
        let names = first.into_iter().chain(run.keys().map(String::as_str).filter(|name| !first.contains(name)));
        let shown =
            |name: &str| or_empty(run.get(name).map(|value| if is_instant(name) { screen.when_or_text(value) } else { text(value) }));
        let mut pairs: Vec<(&str, String)> = names.map(|name| (name, shown(name))).collect();
        let member: Member = answer.read()?;
        pairs.retain(|(name, _)| !fields!(Run, cpu_ms, memory_peak_bytes, flow, waits_for, secrets).contains(name));
        let source = |it: &Value| match &it["changed_at"] {
            Value::Null => format!("{} ({})", text(&it["path"]), text(&it["source"])),
            at => format!("{} (stored {})", text(&it["path"]), screen.when_or_text(at)),
        };
        pairs
            .extend(run.get("secrets").and_then(Value::as_array).map(|all| ("secrets", Vec::from_iter(all.iter().map(source)).join("\n"))));
        let state = or_empty(flow_state(api, &member).map(|state| format!("{state}, ")));
        let (part, run) = (member.part(), member.run);
        let flow =
            member.flow.map(|flow| format!("{} ({state}steps: {})\nto see it: chrono-flow flow show {}", flow.id, flow.steps, run.id));
        pairs.extend([("part", part), ("flow", or_empty(flow))]);
        let figures = [("took", took(&run).map(times::span)), ("cpu", cpu(&run)), ("memory_peak", memory(&run))];
        pairs.extend(figures.map(|(name, figure)| (name, or_empty(figure))));
        // A newer server may send a run that this client can't put into words.
        pairs.push(("in words", or_empty(answer.read().ok().as_ref().map(sentence))));
        pairs.push(("occurrence", or_empty(waiting::occurrence(api, run.id).map(|it| occurrence_line(screen, &it)))));
        if run.state == RunState::Skipped {
            let told: Option<Explanation<IgnoredAny>> =
                waiting::read(api, &format!("/jobs/{}/explain?{EXPLAIN_AT}={}", run.job_id, run.scheduled_at));
            pairs.extend(
                told.and_then(|told| told.backfill).map(|offer| ("to run it", backfills::command_for(&run.job_id.to_string(), offer))),
            );
        }
        screen.details(&pairs)
    })
}

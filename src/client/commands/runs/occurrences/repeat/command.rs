//! Makes the request for a repeat or a mark. A repeat asks for the guards of the server.

use crate::api::Api;
use crate::commands::find_job::Found;
use crate::commands::runs::member::Flow;
use crate::commands::runs::start::read_pairs;
use crate::commands::runs::waiting;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::views::runs::{MarkDone, RepeatRun};
use chrono_flow_model::occurrences::repair::{ALLOW_REPAIRED_FIELD, RepeatGuards};
use chrono_flow_model::{ErrorCode, OccurrenceResult, RunId, RunState};

use super::look_up::look_up;
use super::send::{Request, send};

pub fn repeat(api: &Api, screen: &Screen, typed: &str, mut asked: RepeatRun, unknown: bool, wait: bool) -> Outcome {
    let id = look_up(api, screen, typed)?;
    // The user can name a step in any way that finds a job, such as by its id. The API takes only its name.
    for step in [&mut asked.from, &mut asked.only].into_iter().flatten() {
        *step = Found::look_up(api, step)?.job.spec.name;
    }
    let send_with = |guards| send(api, screen, &id, &Request::Repeat(RepeatRun { guards, ..asked.clone() }), wait);

    match send_with(Some(RepeatGuards { allow_unknown: unknown, allow_repaired: false })) {
        Err(failure) if failure.is_about(ALLOW_REPAIRED_FIELD) => {
            // The user may be the second reader of an alert, or may want the work once more.
            note("warning: a repair has done this work already. A repeat does it once more");
            if screen.can_ask() && screen.asks_terminal() && !screen.ask_terminal("Repeat it?") {
                return Err(Failure::Failed("nothing was started".into()));
            }
            send_with(Some(RepeatGuards { allow_unknown: unknown, allow_repaired: true }))
        }
        Err(failure) if failure.is(ErrorCode::UnknownField) => {
            check_for_older_server(api, &id, &asked, unknown)?;
            send_with(None)
        }
        outcome => outcome,
    }
}

/// A server of release 4 has no guards. So this refuses a repeat if the record shows a sign that it would do work twice.
fn check_for_older_server(api: &Api, id: &str, asked: &RepeatRun, unknown: bool) -> Result<(), Failure> {
    let flow: Option<Flow> = waiting::read(api, &format!("/runs/{id}/flow"));
    let root = flow.as_ref().and_then(Flow::first_run).or(id.parse().ok().map(RunId));
    let Some(work) = root.and_then(|root| waiting::occurrence(api, root)) else { return Ok(()) };

    // Two people have pasted the command of one alert. That of release 4 can have `--unknown`.
    let is_repaired = work.result == OccurrenceResult::Done && work.is_repaired;
    if is_repaired && asked.only.is_none() && !asked.rest && work.run_id.to_string() != id {
        return Err(Failure::Failed(format!("a repair has done this work since. To run it once more, name its run: {}", work.run_id)));
    }
    let mut parts = flow.iter().flat_map(|flow| &flow.steps).flat_map(|step| &step.parts);
    let runs_lost_parts = asked.rest && parts.any(|part| part.state.as_ref().is_some_and(|state| *state == RunState::Lost));
    let may_be_done = runs_lost_parts || work.may_be_repaired || work.redone_by.is_some() || work.result == OccurrenceResult::Unknown;
    if may_be_done && !unknown {
        return Err(Failure::Failed("this work may be done. Check it. To repeat it, add --unknown".into()));
    }
    Ok(())
}

pub fn mark_done(api: &Api, screen: &Screen, typed: &str, reason: String, values: &[String], all_steps: bool, wait: bool) -> Outcome {
    let mark = MarkDone { reason, values: read_pairs("--value", values)?, all_steps };
    let id = look_up(api, screen, typed)?;
    send(api, screen, &id, &Request::MarkDone(mark), wait)
}

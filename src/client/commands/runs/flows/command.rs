//! `chrono-flow flow show`, `run resume` and `run cancel --flow`

use std::time::{Duration, Instant};

use serde_json::json;
use uuid::Uuid;

use crate::cli::client::FlowCommand;
use crate::client::api::{Api, Ask};
use crate::client::commands::find_job::Found;
use crate::client::commands::runs::find::{Meant, Which, look_up, meant, newest_in_flow};
use crate::client::commands::runs::member::{Flow, JobFlow, Member};
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::{Screen, note};
use crate::model::{JobId, RunState};
use crate::views::fields::field;
use crate::views::runs::{CancelRun, ResumeFlow};

use super::{output, tree};

/// The longest wait of a cancellation for the workers, and the pause between two checks.
const CANCEL_WAIT: Duration = Duration::from_secs(1);
const CANCEL_LOOK: Duration = Duration::from_millis(100);

pub fn run(api: &Api, screen: &Screen, FlowCommand::Show { member, jobs, wait }: FlowCommand) -> Outcome {
    let id = match meant(api, &member, Which::InFlow)? {
        Meant::Run(id) if jobs => return show_jobs(api, screen, api.get(format!("/runs/{id}"))?.read::<Member>()?.run.job_id),
        Meant::Job(found) if jobs => return show_jobs(api, screen, found.job.id),
        Meant::Run(id) => id,
        Meant::Job(found) => match newest_in_flow(api, &found)? {
            Some(id) => id,
            // Programs rely on the form of the output.
            None if wait || screen.is_json() => {
                return Err(Failure::Failed(format!("{} has no recent run in a flow. --jobs shows the jobs of its flow", found.shown())));
            }
            None => {
                note(format_args!("note: {} has no recent run in a flow, so this shows only the jobs", found.shown()));
                return show_jobs(api, screen, found.job.id);
            }
        },
    };
    if wait {
        return output::wait_for_flow(api, screen, &id, None);
    }
    api.get(format!("/runs/{id}/flow"))?.show(screen, |flow| tree::show(screen, &flow, &id))
}

fn show_jobs(api: &Api, screen: &Screen, job: JobId) -> Outcome {
    api.get(format!("/jobs/{job}/flow"))?.show(screen, |flow: JobFlow| tree::show_jobs(screen, &flow.steps))
}

pub fn resume(api: &Api, screen: &Screen, typed: &str, from: Option<&str>, wait: bool) -> Outcome {
    let id = look_up(api, screen, typed, Which::InFlow)?;
    let from = from.map(|job| Found::look_up(api, job)).transpose()?;
    let before: Option<Flow> = wait.then(|| api.get(format!("/runs/{id}/flow"))?.read()).transpose()?;
    let ask = Ask::send("POST", format!("/runs/{id}/resume"), Some(json!({field!(ResumeFlow, from): from.map(|from| from.job.spec.name)})));
    // The key makes the request idempotent (PROTOCOL A3).
    let answer = api.call(&ask.header("idempotency-key", Uuid::new_v4().to_string()).repeatable())?;
    if wait { output::wait_for_flow(api, screen, &id, before.as_ref()) } else { answer.show(screen, |flow| tree::show(screen, &flow, &id)) }
}

/// Waits briefly for the end of the flow.
pub fn cancel(api: &Api, screen: &Screen, typed: &str) -> Outcome {
    let id = look_up(api, screen, typed, Which::InFlow)?;
    // Cancelling is idempotent.
    api.call(&Ask::send("POST", format!("/runs/{id}/cancel"), Some(json!({field!(CancelRun, flow): true}))).repeatable())?;
    let until = Instant::now() + CANCEL_WAIT;
    loop {
        let answer = api.get(format!("/runs/{id}/flow"))?;
        if answer.read::<Flow>()?.state == RunState::Running {
            if Instant::now() < until {
                std::thread::sleep(CANCEL_LOOK);
                continue;
            }
            note("note: the flow is cancelled, but not all of its commands have stopped yet");
        }
        return answer.show(screen, |flow| tree::show(screen, &flow, &id));
    }
}

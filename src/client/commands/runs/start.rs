//! `chrono-flow job run` and `chrono-flow run again`

use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::cli::client::Format;
use crate::client::Outcome;
use crate::client::api::{Api, Ask};
use crate::client::commands::jobs::Found;
use crate::client::commands::runs;
use crate::client::failure::Failure;
use crate::client::screen::{Screen, note, text};

use super::follow;

/// The body of a request for a manual run.
pub fn parameters_body(parameters: &[String]) -> Result<Option<Value>, Failure> {
    let pair = |text: &String| match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), json!(value))),
        _ => Err(Failure::Usage(format!("--parameter is `{text}`; allowed: NAME=VALUE"))),
    };
    let values = parameters.iter().map(pair).collect::<Result<Map<String, Value>, _>>()?;
    Ok((!values.is_empty()).then(|| json!({"parameters": values})))
}

/// The output after a run was started.
#[derive(PartialEq)]
pub enum Shows {
    /// The output of the command until it ends.
    Output,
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
    let run = api.get(format!("/runs/{id}"))?.json()?;
    let declared = &api.get(format!("/jobs/{}", run["job_id"]))?.json()?["parameters"];
    if let Some(name) = run["parameters"].as_object().into_iter().flat_map(Map::keys).find(|name| declared.get(name).is_none()) {
        return Err(Failure::Failed(format!("this run had the parameter `{name}`, which the job no longer declares. Use `job run -p`")));
    }
    let body = run["parameters"].as_object().filter(|values| !values.is_empty()).map(|values| json!({"parameters": values}));
    start(api, screen, &text(&run["job_id"]), None, body, shows)
}

/// Starts a manual run. Fails if it is skipped.
pub fn start(api: &Api, screen: &Screen, job: &str, key: Option<String>, body: Option<Value>, shows: Shows) -> Outcome {
    let found = Found::look_up(api, job)?;
    let key = key.unwrap_or_else(|| Uuid::new_v4().to_string());
    // The key makes the request idempotent (PROTOCOL B12).
    let ask = Ask::send("POST", format!("/jobs/{}/run", found.id), body).header("idempotency-key", key).repeatable();
    let answer = api.call(&ask)?;
    let run = answer.json()?;
    let id = text(&run["id"]);
    if shows == Shows::Output {
        let wait = run["error"].as_str().filter(|_| run["state"] == "queued").map(|why| format!(": {why}")).unwrap_or_default();
        note(format_args!("run {id} of {}{wait}", found.shown()));
        return follow::to_the_end(api, screen, &id);
    }
    let summary = format!("run {id} of {}: {}", found.shown(), runs::ending(&run));
    let is_only_id = shows == (Shows::Run { is_quiet: true }) || screen.format == Format::Name;
    match () {
        () if is_only_id => screen.raw(format!("{id}\n").as_bytes())?,
        () if screen.is_json() => screen.json(&answer.text)?,
        () => screen.line(&summary)?,
    }
    if run["state"] == "skipped" {
        screen.flush()?;
        let advice = match run["reason"].as_str() {
            Some("overlap" | "queue_full") => {
                ", because another run of the job is still open. For a series of runs, use --wait, or `overlap: queue_all`"
            }
            _ => "",
        };
        return Err(Failure::Failed(format!("run {id} of {} was skipped{advice}", found.shown())));
    }
    if (is_only_id || screen.is_json()) && run["state"] == "queued" && !run["error"].is_null() {
        note(summary);
    }
    Ok(0)
}

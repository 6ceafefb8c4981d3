//! `chrono-flow run …`

pub mod find;
pub mod follow;
pub mod list;
pub mod start;

use std::io::Read;
use std::time::{Duration, Instant};

use serde_json::{Map, Value};

use crate::cli::client::{RunCommand, StreamName};
use crate::client::api::{Api, ApiResponse, Ask};
use crate::client::failure::Failure;
use crate::client::screen::{Screen, text};
use crate::client::{Outcome, times};
use crate::model::UnixMs;

use find::{Which, look_up};
use start::Shows;

/// How long a cancellation waits for the worker, and the pause between two checks.
const CANCEL_WAIT: Duration = Duration::from_secs(1);
const CANCEL_LOOK: Duration = Duration::from_millis(50);
/// How many bytes are copied at once.
const CHUNK_BYTES: usize = 64 * 1024;

pub fn run(api: &Api, screen: &Screen, command: RunCommand) -> Outcome {
    let newest = |typed: &str| look_up(api, screen, typed, Which::Newest);
    match command {
        RunCommand::List(command) => list::list(api, screen, &command),
        RunCommand::Show { run } => show(screen, &api.get(format!("/runs/{}", newest(&run)?))?),
        RunCommand::Logs { run, follow, previous, stream } => {
            let id = look_up(api, screen, &run, if previous { Which::Previous } else { Which::Newest })?;
            if follow { follow::logs(api, screen, &id, stream) } else { logs(api, screen, &id, stream) }
        }
        RunCommand::Again { run, wait, quiet } => start::again(api, screen, &newest(&run)?, Shows::of(wait, quiet)),
        RunCommand::Cancel { run } => cancel(api, screen, &newest(&run)?),
    }
}

/// Waits briefly for the end of the run, to say whether it may still start.
fn cancel(api: &Api, screen: &Screen, id: &str) -> Outcome {
    // Cancelling is idempotent.
    let mut answer = api.call(&Ask::send("POST", format!("/runs/{id}/cancel"), None).repeatable())?;
    let until = Instant::now() + CANCEL_WAIT;
    while !is_final(&answer.json()?) && Instant::now() < until {
        std::thread::sleep(CANCEL_LOOK);
        let Ok(newer) = api.get(format!("/runs/{id}")) else { break };
        answer = newer;
    }
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let run = answer.json()?;
    screen.line(format_args!("run {id}: {}{}", ending(&run), pending(&run)))?;
    Ok(0)
}

/// Describes the remaining steps of a cancellation.
fn pending(run: &Value) -> &'static str {
    match run["state"].as_str() {
        _ if is_final(run) => "",
        Some("running") => "; its command is being stopped",
        _ => "; its worker has not responded yet, so the command may still start, or be running",
    }
}

fn show(screen: &Screen, answer: &ApiResponse) -> Outcome {
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    const FIRST: &[&str] =
        &["id", "job_id", "job_name", "state", "reason", "exit_code", "signal", "error", "trigger", "parameters", "scheduled_at"];
    let run = answer.json()?;
    let others = run.as_object().into_iter().flat_map(Map::keys).map(String::as_str);
    let names = FIRST.iter().copied().chain(others.filter(|name| !FIRST.contains(name)));
    let shown = |name: &str| if name.ends_with("_at") || name == "skipped_from" { screen.when(&run[name]) } else { text(&run[name]) };
    let mut pairs: Vec<(&str, String)> = names.map(|name| (name, shown(name))).collect();
    pairs.push(("took", took(&run).map(times::span).unwrap_or_default()));
    screen.details(&pairs)?;
    Ok(0)
}

/// The current output of a run, unchanged.
fn logs(api: &Api, screen: &Screen, id: &str, stream: Option<StreamName>) -> Outcome {
    let response = api.open(&Ask::get(format!("/runs/{id}/output{}", stream.map_or("", |stream| query(stream, '?')))))?;
    let mut reader = response.into_body().into_reader();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let bytes = reader
            .read(&mut chunk)
            .map_err(|error| Failure::Unreachable(format!("the connection was lost while reading the output: {error}")))?;
        if bytes == 0 {
            return Ok(0);
        }
        screen.write(&chunk[..bytes])?;
    }
}

/// The query parameter for one stream.
pub fn query(stream: StreamName, separator: char) -> &'static str {
    match (stream, separator) {
        (StreamName::Stdout, '?') => "?stream=stdout",
        (StreamName::Stderr, '?') => "?stream=stderr",
        (StreamName::Stdout, _) => "&stream=stdout",
        (StreamName::Stderr, _) => "&stream=stderr",
    }
}

/// Whether a run has ended, by the name of its state. A newer server may have unknown states.
pub fn is_final(run: &Value) -> bool {
    let state = crate::model::RunState::from_name(run["state"].as_str().unwrap_or_default());
    state.map_or(!run["finished_at"].is_null(), crate::model::RunState::is_final)
}

/// The state of a run with its reason, such as `failed: exit code 3`.
pub fn ending(run: &Value) -> String {
    let named = |name: &str, word: &str| (!run[name].is_null()).then(|| format!("{word}{}", text(&run[name])));
    let exit_code = named("exit_code", "exit code ").filter(|_| run["exit_code"] != 0);
    let why: Vec<String> =
        [exit_code, named("signal", "signal "), named("reason", ""), named("error", ""), named("skipped_count", "runs: ")]
            .into_iter()
            .flatten()
            .collect();
    let state = text(&run["state"]);
    if why.is_empty() { state } else { format!("{state}: {}", why.join(", ")) }
}

/// The duration of a run in milliseconds. None if its end was not observed.
pub fn took(run: &Value) -> Option<i64> {
    if run["state"] == "lost" && run["exit_code"].is_null() && run["signal"].is_null() {
        return None;
    }
    let instant = |name: &str| run[name].as_str()?.parse::<UnixMs>().ok();
    Some(instant("finished_at")?.since(instant("started_at")?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_summary_of_an_ended_run_has_the_reason() {
        for (run, says) in [
            (json!({"state": "succeeded", "exit_code": 0}), "succeeded"),
            (json!({"state": "failed", "exit_code": 3}), "failed: exit code 3"),
            (json!({"state": "failed", "signal": 9, "error": "out of memory"}), "failed: signal 9, out of memory"),
            (json!({"state": "skipped", "reason": "missed", "skipped_count": 4}), "skipped: missed, runs: 4"),
        ] {
            assert_eq!(ending(&run), says);
        }
        assert_eq!(took(&json!({"started_at": "2026-01-01T00:00:00Z", "finished_at": "2026-01-01T00:00:01.5Z"})), Some(1_500));
        let lost = json!({"state": "lost", "started_at": "2026-01-01T00:00:00Z", "finished_at": "2026-01-02T00:00:00Z"});
        assert_eq!(took(&lost), None, "it was found out later");
        assert!(is_final(&json!({"state": "lost"})) && !is_final(&json!({"state": "unreachable"})));
        assert!(is_final(&json!({"state": "newer", "finished_at": "x"})) && !is_final(&json!({"state": "newer"})));
    }

    #[test]
    fn a_cancellation_says_whether_the_command_may_still_start() {
        let said = |state: &str| pending(&json!({"state": state}));
        assert_eq!((said("cancelled"), said("running")), ("", "; its command is being stopped"));
        assert!(said("staged").contains("may still start") && said("unreachable").contains("may still start"));
    }
}

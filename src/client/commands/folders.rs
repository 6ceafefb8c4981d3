//! `chrono-flow folder …`

use serde_json::{Map, Value, json};

use crate::cli::client::FolderCommand;
use crate::client::api::{Api, Ask, encode};
use crate::client::screen::{Screen, text};
use crate::client::{Outcome, times};
use crate::model::{Notify, form};

use super::targets;

pub fn run(api: &Api, screen: &Screen, command: FolderCommand) -> Outcome {
    match command {
        FolderCommand::List { folder } => {
            let query = folder.map(|folder| format!("?folder={}", encode(&folder))).unwrap_or_default();
            let answer = api.get(format!("/folders{query}"))?;
            if screen.is_json() {
                screen.json(&answer.text)?;
                return Ok(0);
            }
            let row = |folder: &Value| vec![text(&folder["path"]), text(&folder["jobs"]), pause(screen, &folder["pause"])];
            let folders = answer.json()?;
            screen.table(&["FOLDER", "#JOBS", "PAUSED"], folders.as_array().into_iter().flatten().map(row).collect())?;
            Ok(0)
        }
        FolderCommand::Pause { folder, reason, until } => {
            let until = until.map(|text| times::ahead(&text, screen.now)).transpose()?;
            // Keeps the other settings of the folder.
            set(api, screen, &folder, json!({"pause": {"reason": reason, "until": until}}))
        }
        FolderCommand::Resume { folder } => set(api, screen, &folder, json!({"pause": null})),
        FolderCommand::Notify { folder, fields } => {
            let schema = form::schema_of::<Notify>();
            let unset = form::properties(&schema).map(|(name, _)| (name.to_owned(), Value::Null));
            let notify: Map<String, Value> = unset.chain(targets::read(&schema, &fields)?).collect();
            set(api, screen, &folder, json!({"notify": notify}))
        }
    }
}

fn set(api: &Api, screen: &Screen, folder: &str, body: Value) -> Outcome {
    let answer = api.call(&Ask::send("PATCH", format!("/folders/{}", encode(folder)), Some(body)).repeatable())?;
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let folder = answer.json()?;
    let jobs = match folder["jobs"].as_u64() {
        Some(1) => "1 job".to_owned(),
        jobs => format!("{} jobs", jobs.unwrap_or(0)),
    };
    let state =
        if folder["pause"].is_null() { "is not paused".to_owned() } else { format!("is paused {}", pause(screen, &folder["pause"])) };
    let to: Vec<String> = folder["notify"]["to"].as_array().into_iter().flatten().map(text).collect();
    let told = if to.is_empty() { String::new() } else { format!(", and notifies {}", to.join(", ")) };
    screen.line(format_args!("folder {} with {jobs} {state}{told}", text(&folder["path"])))?;
    Ok(0)
}

/// The end of a pause, and its reason.
fn pause(screen: &Screen, pause: &Value) -> String {
    if pause.is_null() {
        return String::new();
    }
    let until = if pause["until"].is_null() { "until you resume it".to_owned() } else { format!("until {}", screen.when(&pause["until"])) };
    let reason = text(&pause["reason"]);
    if reason.is_empty() { until } else { format!("{until}: {reason}") }
}

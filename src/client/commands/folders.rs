//! `chrono-flow folder …`

use serde_json::{Map, Value, json};

use crate::api::{Api, Ask};
use crate::cli::FolderCommand;
use crate::failure::Outcome;
use crate::screen::{Screen, or_empty, warn};
use crate::times;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::jobs::FolderChanged;
use chrono_flow_api::views::summaries::FolderSummary;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{Folder, Notify, Pause, form};

use super::targets;

pub fn run(api: &Api, screen: &Screen, command: FolderCommand) -> Outcome {
    match command {
        FolderCommand::List { folder } => {
            let query = folder.map(|folder| format!("?folder={}", encode(&folder))).unwrap_or_default();
            let row = |folder: FolderSummary| {
                vec![folder.path, folder.jobs.to_string(), or_empty(folder.pause.map(|pause| terms(screen, pause)))]
            };
            api.get(format!("/folders{query}"))?.show_table(screen, &["FOLDER", "#JOBS", "PAUSED"], row)
        }
        FolderCommand::Pause { folder, reason, until } => {
            let until = until.map(|text| times::ahead(&text, screen.now)).transpose()?;
            set(api, screen, &folder, "pause", field!(Folder, pause), json!(Pause { reason: reason.map(Into::into), until }))
        }
        FolderCommand::Resume { folder } => set(api, screen, &folder, "resume", field!(Folder, pause), Value::Null),
        FolderCommand::Notify { folder, fields } => {
            let schema = form::schema_of::<Notify>();
            let unset = form::properties(&schema).map(|(name, _)| (name.to_owned(), Value::Null));
            let notify: Map<String, Value> = unset.chain(targets::read(&schema, &fields)?).collect();
            set(api, screen, &folder, "edit", field!(Folder, notify), notify.into())
        }
    }
}

/// Changes one setting of a folder, and keeps the others. `job_verb` is the command that does the same for a job.
fn set(api: &Api, screen: &Screen, folder: &str, job_verb: &str, setting: &str, value: Value) -> Outcome {
    let ask = Ask::send("PATCH", format!("/folders/{}", encode(folder)), Some(json!({setting: value}))).repeatable();
    let answer = api.call(&ask)?;
    warn(&answer.read::<FolderChanged<FolderSummary>>()?.warnings);
    // A folder may get its settings before its first job, so this is not an error.
    let is_empty = answer.read().is_ok_and(|folder: FolderSummary| folder.jobs == 0);
    if is_empty && api.get(format!("/jobs/by-name/{}", encode(folder))).is_ok() {
        let meant = format!("chrono-flow job {job_verb} {}", operand(folder));
        warn(&[format!("the folder has no jobs, and the job `{folder}` is not changed: did you mean `{meant}`?")]);
    }
    answer.show(screen, |FolderSummary { path, jobs, pause, notify }| {
        let jobs = if jobs == 1 { "1 job".to_owned() } else { format!("{jobs} jobs") };
        let state = pause.map_or("is not paused".to_owned(), |pause| format!("is paused {}", terms(screen, pause)));
        let told = notify.to.filter(|to| !to.is_empty()).map(|to| format!(", and notifies {}", to.join(", ")));
        screen.line(format_args!("folder {path} with {jobs} {state}{}", or_empty(told)))
    })
}

/// The end of a pause, and its reason.
fn terms(screen: &Screen, pause: Pause) -> String {
    let until = pause.until.map_or("you resume it".to_owned(), |until| screen.when(until));
    let reason = pause.reason.filter(|reason| !reason.is_empty()).map(|reason| format!(": {reason}"));
    format!("until {until}{}", or_empty(reason))
}

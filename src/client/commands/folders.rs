//! `chrono-flow folder …`

use serde_json::{Map, Value, json};

use crate::api::{Api, Ask};
use crate::cli::FolderCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, or_empty, warn};
use crate::times;
use chrono_flow_api::parameters::{FOLDER, WITH_POLICY};
use chrono_flow_api::policy_warnings::of_policy;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::jobs::folders::{FolderChanged, PolicyInfo, policy_in_words, selector_in_words};
use chrono_flow_api::views::summaries::FolderSummary;
use chrono_flow_documents::kinds::POLICY;
use chrono_flow_model::input::pairs;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{ErrorCode, Folder, Notify, Pause, Policy, form};

use super::targets;

const WORKERS: &str = field!(Policy, workers);

pub fn run(api: &Api, screen: &Screen, command: FolderCommand) -> Outcome {
    match command {
        FolderCommand::List { folder } => list(api, screen, folder.as_deref()),
        FolderCommand::Show { folder } => show(api, screen, &folder),
        FolderCommand::Policy { folder, fields, unset, clear } => {
            if clear || !fields.is_empty() || !unset.is_empty() {
                set_policy(api, &folder, if clear { Value::Null } else { policy_patch(&fields, &unset)? })?;
            }
            show(api, screen, &folder)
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
            let dropped = if fields.is_empty() { Vec::new() } else { dropped_from_rule(api, &folder, &notify) };
            let code = set(api, screen, &folder, "edit", field!(Folder, notify), notify.into())?;
            if !dropped.is_empty() {
                warn(&[format!(
                    "this has replaced the whole rule of the folder, and dropped {}. To keep them, name them again",
                    listed(dropped)
                )]);
            }
            Ok(code)
        }
    }
}

/// The fields that the rule of the folder has, and this one lacks, with their values.
fn dropped_from_rule(api: &Api, folder: &str, rule: &Map<String, Value>) -> Vec<String> {
    let old: Value = api.get(format!("/folders/{}", encode(folder))).and_then(|answer| answer.read()).unwrap_or_default();
    let unset = rule.iter().filter(|(_, value)| value.is_null()).map(|(name, _)| (name, &old[field!(Folder, notify)][name]));
    unset.filter(|(_, value)| !value.is_null()).map(|(name, value)| format!("`{name}` ({value})")).collect()
}

fn list(api: &Api, screen: &Screen, within: Option<&str>) -> Outcome {
    let within = within.map(|folder| format!("{FOLDER}={}", encode(folder)));
    let answer = match api.get(format!("/folders?{WITH_POLICY}=true{}", or_empty(within.as_ref().map(|it| format!("&{it}"))))) {
        Err(older) if older.is(ErrorCode::UnknownParameter) => api.get(format!("/folders?{}", or_empty(within))),
        answer => answer,
    }?;
    let has_policies = answer.read::<Vec<FolderSummary>>()?.iter().any(|folder| folder.policy.is_some());
    let heading = Vec::from_iter(["FOLDER", "#JOBS", "PAUSED"].into_iter().chain(has_policies.then_some("POLICY")));
    answer.show_table(screen, &heading, |folder: FolderSummary| {
        let mut row = vec![folder.path, folder.jobs.to_string(), or_empty(folder.pause.map(|pause| terms(screen, pause)))];
        row.extend(has_policies.then(|| or_empty(folder.policy.as_ref().map(policy_in_words))));
        row
    })
}

fn show(api: &Api, screen: &Screen, folder: &str) -> Outcome {
    let answer = api.get(format!("/folders/{}", encode(folder)))?;
    let policies: Vec<PolicyInfo> = match api.get(format!("/policies?{FOLDER}={}", encode(folder))) {
        Err(Failure::Refused(older)) if older.status == 404 => Vec::new(),
        answer => answer?.read()?,
    };
    warn(&Vec::from_iter(policies.iter().flat_map(of_policy).map(|warning| warning.to_string())));
    if screen.is_json() {
        let mut fields: Map<String, Value> = answer.read()?;
        fields.insert("policies".to_owned(), json!(policies));
        return screen.json(&Value::Object(fields).to_string()).map(|()| 0);
    }
    screen.line(in_words(screen, answer.read()?))?;
    let mut rows = Vec::new();
    for info in &policies {
        let row = |field: &str, max: String, used: String| vec![info.folder.clone(), field.to_owned(), max, used];
        rows.extend(info.workers.as_ref().map(|workers| row(WORKERS, selector_in_words(&info.policy.workers), listed(workers.keys()))));
        rows.extend(info.limits().map(|limit| row(limit.field, limit.max.to_string(), or_empty(limit.used))));
    }
    if rows.is_empty() { screen.line("no policy applies to it") } else { screen.table(&["POLICY OF", "LIMIT", "VALUE", "NOW"], rows) }?;
    Ok(0)
}

fn set_policy(api: &Api, folder: &str, patch: Value) -> Result<(), Failure> {
    let is_removed = patch.is_null();
    let answer = match api.call(&Ask::send("PATCH", format!("/folders/{}", encode(folder)), Some(json!({POLICY: patch}))).idempotent()) {
        Err(older) if older.is(ErrorCode::UnknownField) => {
            Err(Failure::Failed("the server is too old for policies. Upgrade it first".to_owned()))
        }
        answer => answer,
    }?;
    if !is_removed && answer.read::<FolderSummary>()?.jobs == 0 && api.get(format!("/jobs/by-name/{}", encode(folder))).is_ok() {
        warn(&[format!("the policy does not cover the job `{folder}`, only jobs in a folder of this name")]);
    }
    Ok(())
}

/// An empty value is an error, so that a variable that is not set removes no limit.
fn policy_patch(fields: &[String], unset: &[String]) -> Result<Value, Failure> {
    let schema = form::schema_of::<Policy>();
    let usage = |found: &str| {
        let numbers = form::properties(&schema).filter(|(name, _)| *name != WORKERS).map(|(name, _)| format!("{name}=NUMBER"));
        Failure::Usage(format!("found `{found}`; allowed, each once and as its own argument: workers.LABEL=VALUE, {}", listed(numbers)))
    };
    let mut changes = Vec::from_iter(unset.iter().map(|name| (name, name.as_str(), Value::Null)));
    for field in fields {
        let pair = pairs::pair(field).ok().filter(|(name, value)| *name != WORKERS && !value.trim().is_empty() && !value.contains(','));
        changes.push(pair.map(|(name, value)| (field, name, value.into())).ok_or_else(|| usage(field))?);
    }
    let mut patch = Map::new();
    for (typed, name, value) in changes {
        let (fields, name) = match name.split_once('.') {
            Some((WORKERS, label)) => (patch.entry(WORKERS).or_insert(json!({})).as_object_mut(), label),
            _ => (schema["properties"].get(name).and(Some(&mut patch)), name),
        };
        if fields.is_none_or(|fields| fields.insert(name.to_owned(), value).is_some()) {
            return Err(usage(typed));
        }
    }
    Ok(patch.into())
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
    answer.show(screen, |folder| screen.line(in_words(screen, folder)))
}

fn in_words(screen: &Screen, FolderSummary { path, jobs, pause, notify, .. }: FolderSummary) -> String {
    let jobs = if jobs == 1 { "1 job".to_owned() } else { format!("{jobs} jobs") };
    let state = pause.map_or("is not paused".to_owned(), |pause| format!("is paused {}", terms(screen, pause)));
    let told = notify.to.filter(|to| !to.is_empty()).map(|to| format!(", and notifies {}", to.join(", ")));
    format!("folder {path} with {jobs} {state}{}", or_empty(told))
}

/// The end of a pause, and its reason.
fn terms(screen: &Screen, pause: Pause) -> String {
    let until = pause.until.map_or("you resume it".to_owned(), |until| screen.when(until));
    let reason = pause.reason.filter(|reason| !reason.is_empty()).map(|reason| format!(": {reason}"));
    format!("until {until}{}", or_empty(reason))
}

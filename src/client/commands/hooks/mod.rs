//! `chrono-flow hook …`

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::api::{Api, Ask};
use crate::cli::{HookCommand, HookSet};
use crate::commands::secrets;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note, or_empty, pairs};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::field;
use chrono_flow_documents::kinds::{HOOK, Kind};
use chrono_flow_model::hooks::{CallCount, Hook, HookInfo, HookKey};
use chrono_flow_model::{ErrorCode, JobId, input};

/// The names of the hooks that start this job, as far as the caller may see them. An older server has none.
pub fn starting(api: &Api, job: JobId) -> Vec<String> {
    let all = api.get("/hooks").and_then(|list| list.read::<Vec<HookInfo>>()).unwrap_or_default();
    all.into_iter().filter(|hook| hook.job_id == Some(job)).map(|hook| hook.name).collect()
}

pub fn run(api: &Api, screen: &Screen, command: HookCommand) -> Outcome {
    match command {
        HookCommand::List => {
            let row = |it: HookInfo| {
                let calls = it.calls_in_words();
                vec![it.name, it.hook.job, it.hook.verify.name().to_owned(), calls, or_empty(it.problem)]
            };
            api.get("/hooks")?.show_table(screen, &["HOOK", "JOB", "VERIFY", "CALLS", "PROBLEM"], row)
        }
        HookCommand::Show { name } => api.get(address("hooks", &name)?)?.show(screen, |hook| show(screen, hook)),
        HookCommand::Set(command) => set(api, screen, command),
        HookCommand::NewKey { name, key_file } => {
            let ask = Ask::send("POST", address("hook-keys", &name)?, Some(json!(HookKey { key: key(key_file)? })));
            api.call(&ask)?.show(screen, |hook| saved(screen, hook))
        }
        HookCommand::Delete { names } => {
            for name in names {
                api.delete(address("hooks", &name)?, ErrorCode::NoSuchHook)?;
                if !screen.is_json() {
                    screen.line(format_args!("hook `{name}` deleted"))?;
                }
            }
            Ok(0)
        }
    }
}

fn address(list: &str, name: &str) -> Result<String, Failure> {
    if name.is_empty() { Err(Failure::Usage("the name of the hook is empty".to_owned())) } else { Ok(format!("/{list}/{}", encode(name))) }
}

fn key(file: Option<PathBuf>) -> Result<Option<String>, Failure> {
    file.map(|file| secrets::value(&file, false)).transpose()
}

fn set(api: &Api, screen: &Screen, command: HookSet) -> Outcome {
    let address = address("hooks", &command.name)?;
    // It stays JSON, so that the fields of a newer server are kept.
    let old = match api.get(&address) {
        Err(absent) if absent.is(ErrorCode::NoSuchHook) && command.job.is_none() => {
            return Err(Failure::Usage("a new hook needs --job".into()));
        }
        Err(absent) if absent.is(ErrorCode::NoSuchHook) => None,
        answer => Some(Kind::of_key(HOOK).fields(&answer?.read()?)),
    };
    let expects_key = old.is_none() && command.key_file.is_none();
    let mut fields = old.unwrap_or_default();
    let given = [
        (field!(Hook, job), json!(command.job)),
        (field!(Hook, verify), json!(command.verify)),
        (field!(Hook, rate_per_minute), json!(command.rate_per_minute)),
        (field!(Hook, parameters), changed(fields.get(field!(Hook, parameters)), "--parameter", &command.parameters)?),
        (field!(Hook, when), changed(fields.get(field!(Hook, when)), "--when", &command.when)?),
        (field!(HookKey, key), json!(key(command.key_file)?)),
    ];
    fields.extend(given.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_owned(), value)));
    let answer = api.call(&Ask::send("PUT", address, Some(fields.into())).repeatable())?;
    if expects_key && answer.read::<HookKey>()?.key.is_none() {
        return Err(Failure::Failed("the hook is saved, but the response with its key was lost. Use `chrono-flow hook new-key`".into()));
    }
    answer.show(screen, |hook| saved(screen, hook))
}

fn changed(old: Option<&Value>, flag: &str, texts: &[String]) -> Result<Value, Failure> {
    let mut all = BTreeMap::from_iter(old.and_then(Value::as_object).cloned().unwrap_or_default());
    let mut seen = BTreeSet::new();
    let wrong = |found: String| Failure::Usage(format!("{flag}: found {found}"));
    for text in texts {
        match input::pairs::split(text).map_err(wrong)? {
            (name, _) if !seen.insert(name) => return Err(wrong(format!("`{name}` twice"))),
            (name, Some(value)) => drop(all.insert(name.to_owned(), value.into())),
            (name, None) => drop(all.remove(name).ok_or_else(|| wrong(format!("`{name}` without `=`, and the hook has none to remove")))?),
        }
    }
    Ok(Value::from_iter(all))
}

/// The output is only the key, so that a script can take it.
fn saved(screen: &Screen, HookInfo { name, url, key, problem, .. }: HookInfo) -> Result<(), Failure> {
    note(format_args!("hook `{name}` saved; its URL is {url}"));
    problem.iter().for_each(|problem| note(format_args!("warning: {problem}")));
    let Some(key) = key else { return Ok(()) };
    note("note: copy its key now. It is shown only once");
    screen.line(key)
}

fn show(screen: &Screen, HookInfo { name, hook, url, problem, calls, .. }: HookInfo) -> Result<(), Failure> {
    let line = |it: &CallCount| {
        format!("{it}, last at {}{}", screen.when(it.last_at), or_empty(it.last_reason.as_ref().map(|why| format!(": {why}"))))
    };
    screen.details(&[
        ("name", name),
        ("url", url),
        ("job", hook.job),
        ("problem", or_empty(problem)),
        ("verify", hook.verify.name().to_owned()),
        ("parameters", pairs(&hook.parameters)),
        ("when", pairs(&hook.when)),
        ("rate", format!("{} per minute", hook.rate_per_minute)),
        ("calls", Vec::from_iter(calls.iter().map(line)).join("\n")),
    ])
}

//! `chrono-flow apply` and `chrono-flow export`: files that describe the wanted state.
//!
//! `documents` reads the files, `kinds` has the kinds of objects, and `plan` compares them with the server. This file shows the plan and
//! carries it out.
//!
//! Invariants:
//! - If a document is invalid or refused, the others are still applied. But if a folder could not be paused, its jobs are not applied,
//!   because they would run.
//! - Objects are deleted only if every document was valid and applied. Otherwise, an object could be deleted because its document is
//!   invalid.
//! - Changes by others since the plan was made are not overwritten.

mod documents;
mod export;
mod kinds;
mod plan;

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use uuid::Uuid;

use crate::cli::client::{Apply, Format};
use crate::model::jobs::folder::lies_in;

use super::api::{Api, Ask};
use super::failure::Failure;
use super::screen::{Screen, note};
use super::{Outcome, many};

use documents::Document;
use kinds::KINDS;
use plan::{Action, Changes, Step, There, begins_pause};

pub use documents::{Documents, name_of, text_of};
pub use export::{export, yaml};
pub use kinds::{Kind, World};

/// Up to this number, jobs are looked up by name. If there are more, all jobs are listed.
const LOOK_UPS_MAX: usize = 200;
/// How often the progress is updated in a terminal.
const PROGRESS_EVERY: Duration = Duration::from_millis(100);
/// The exit code if there are changes, if the user has asked for it.
const CHANGES: u8 = 2;
/// The exit code if the server became unreachable.
const NOT_ALL: u8 = 3;

pub fn apply(api: &Api, screen: &Screen, command: &Apply) -> Outcome {
    let documents = documents::read(&command.files)?;
    let there = look_up(api, &documents.read, !command.prune.is_empty())?;
    let sees_secrets = export::sees_secrets(&api.get("/whoami")?.json()?);
    let world = World { now: screen.now, time_zone: default_time_zone(api, &documents.read)?, sees_secrets };
    let mut plan = Changes::new(&documents.read, &there, &command.prune, &world);
    let mut told = Summary { is_dry_run: command.dry_run, unchanged: plan.unchanged + plan.over.len(), ..Summary::default() };
    refuse(screen, &documents, &mut plan, &mut told);
    if screen.format == Format::Name {
        plan.steps.iter().try_for_each(|step| screen.line(&step.name))?;
    } else if !screen.is_json() {
        plan.steps.iter().flat_map(Step::lines).try_for_each(|line| screen.marked(&line))?;
    }
    let has_changes = !plan.steps.is_empty();
    if command.dry_run {
        plan.steps.iter().for_each(|step| told.add(step, &Ok(0)));
    } else if has_changes && !command.yes && screen.asks_terminal() && !screen.ask_terminal("Apply these changes?") {
        note("nothing was changed");
        return Ok(0);
    } else {
        carry_out(api, screen, plan, &mut told);
    }
    told.summary(screen)?;
    Ok(match (told.untried, told.failed) {
        (1.., _) => NOT_ALL,
        (0, 1..) => 1,
        (0, 0) if command.detailed_exit_code && has_changes => CHANGES,
        (0, 0) => 0,
    })
}

/// Reports errors in documents, and then removes all deletions from the plan.
fn refuse(screen: &Screen, documents: &Documents, plan: &mut Changes, told: &mut Summary) {
    for name in &plan.over {
        note(format_args!("note: the job `{name}` is not created, because its only time has passed"));
    }
    let wrong: Vec<_> = documents.broken.iter().chain(&plan.wrong).collect();
    for (place, why) in &wrong {
        screen.complain_about(&place.to_string(), &Failure::Failed(why.clone()));
        told.failures.push(json!({"place": place.to_string(), "error": why}));
    }
    told.failed = wrong.len();
    if !wrong.is_empty() {
        keep(&mut plan.steps);
    }
}

/// Removes the deletions.
fn keep(steps: &mut Vec<Step>) {
    let before = steps.len();
    steps.retain(|step| step.action != Action::Delete);
    if steps.len() < before {
        note("note: nothing is deleted, because not all documents could be applied");
    }
}

/// Reads the existing objects for the documents. With pruning, reads all jobs.
fn look_up(api: &Api, documents: &[Document], is_pruning: bool) -> Result<There, Failure> {
    let mut there = There::new();
    for kind in KINDS {
        let own = documents.iter().filter(|document| std::ptr::eq(Kind::of(&document.fields), kind));
        let names: Vec<&str> = own.filter_map(|document| document.fields.get(kind.key)?.as_str()).collect();
        if names.is_empty() && !(is_pruning && kind.is_job()) {
            continue;
        }
        let mut add = |thing: Value| drop(there.insert((kind.key, kind.name_of(&thing).to_owned()), thing));
        if kind.is_job() && !is_pruning && names.len() <= LOOK_UPS_MAX {
            let mut failure = None;
            let read = |api: &Api, name: &&str| api.get(kind.path(name))?.json();
            many::each(api, &names, read, |_, outcome| match outcome {
                Ok(job) => add(job),
                Err(absent) if absent.is("no_such_job") => {}
                Err(other) => failure = Some(other),
            });
            failure.map_or(Ok(()), Err)?;
        } else {
            list(api, kind, None, &mut add)?;
        }
    }
    Ok(there)
}

/// Reads all objects of a kind, or those in a folder.
fn list(api: &Api, kind: &Kind, folder: Option<&str>, mut take: impl FnMut(Value)) -> Result<(), Failure> {
    let query: Vec<(&str, String)> = folder.map(|folder| ("folder", folder.to_owned())).into_iter().collect();
    if !kind.is_job() {
        let path =
            query.first().map_or(kind.list.to_owned(), |(name, value)| format!("{}?{name}={}", kind.list, super::api::encode(value)));
        let things = api.get(path)?.json()?;
        match things {
            Value::Array(things) => things.into_iter().for_each(take),
            only => take(only),
        }
        return Ok(());
    }
    api.pages(kind.list, &query, 0, |page| {
        let things: Vec<Value> = serde_json::from_str(&format!("[{page}]"))
            .map_err(|error| Failure::Failed(format!("the server's response is not valid JSON: {error}")))?;
        things.into_iter().for_each(&mut take);
        Ok(())
    })?;
    Ok(())
}

/// The server's default time zone. Only requested if a job needs it.
fn default_time_zone(api: &Api, documents: &[Document]) -> Result<String, Failure> {
    let lacks_zone = |document: &Document| Kind::of(&document.fields).is_job() && !document.fields.contains_key("time_zone");
    if !documents.iter().any(lacks_zone) {
        return Ok("UTC".to_owned());
    }
    let ask = Ask::send("POST", "/schedules/preview", Some(json!({"schedule": "@daily", "count": 1}))).repeatable();
    Ok(api.call(&ask)?.json()?["time_zone"].as_str().unwrap_or("UTC").to_owned())
}

/// Sends the steps, several at a time.
fn carry_out(api: &Api, screen: &Screen, plan: Changes, told: &mut Summary) {
    let Changes { mut steps, mut unpaused, .. } = plan;
    steps.sort_by_key(Step::turn);
    let (total, mut done, mut said_at) = (steps.len(), 0, Instant::now());
    let has_progress = std::io::stderr().is_terminal();
    for part in steps.chunk_by(|one, other| one.turn() == other.turn()) {
        if part[0].action == Action::Delete && told.failed > 0 {
            note("note: nothing is deleted, because not all documents could be applied");
            continue;
        }
        let mut heard = 0;
        let held = unpaused.clone();
        let send = |api: &Api, step: &Step| match held.iter().find(|folder| step.kind.is_job() && lies_in(&step.name, folder)) {
            Some(folder) => Err(Failure::Failed(format!("not applied, because the folder `{folder}` could not be paused"))),
            None => send(api, step),
        };
        many::each(api, part, send, |index, outcome| {
            (heard, done) = (heard + 1, done + 1);
            if has_progress && (said_at.elapsed() >= PROGRESS_EVERY) {
                said_at = Instant::now();
                let _ = write!(std::io::stderr(), "\r{done} of {total}\x1b[K");
            }
            told.add(&part[index], &outcome);
            if let Err(failure) = outcome {
                unpaused.extend(begins_pause(&part[index].fields, &part[index].there).then(|| part[index].name.clone()));
                let _ = write!(std::io::stderr(), "{}", if has_progress { "\r\x1b[K" } else { "" });
                let place = part[index].place.as_ref().map(|place| format!("{place}: ")).unwrap_or_default();
                screen.complain_about(&format!("{place}{} `{}`", part[index].kind.noun, part[index].name), &failure);
            }
        });
        told.untried += part.len() - heard;
    }
    if has_progress {
        let _ = write!(std::io::stderr(), "\r\x1b[K");
    }
}

/// Returns how many runs may still start although the job is paused or deleted.
fn send(api: &Api, step: &Step) -> Result<u64, Failure> {
    let revision = format!("\"{}\"", step.there["revision"]);
    let body = || Some(Value::Object(step.fields.clone()));
    let path = step.kind.path(&step.name);
    let ask = match step.action {
        Action::Delete => Ask::send("DELETE", format!("/jobs/{}", step.there["id"]), None).header("if-match", revision),
        Action::Create if step.kind.is_job() => Ask::send("PUT", path, body()).header("if-none-match", "*"),
        Action::Change if step.kind.is_job() => Ask::send("PUT", path, body()).header("if-match", revision),
        Action::Create | Action::Change => Ask::send("PUT", path, body()),
    };
    // The key makes the request idempotent (PROTOCOL A3).
    let answer = api.call(&ask.header("idempotency-key", Uuid::new_v4().to_string()).repeatable())?;
    let answer = answer.json().unwrap_or_default();
    if let Some(key) = answer["signing_key"].as_str() {
        // Without a terminal, the key would end up in a log.
        let shown = if std::io::stderr().is_terminal() { key } else { "not shown here. To check signatures, set `key` in its document" };
        note(format_args!("note: target `{}` has a new signing key: {shown}", step.name));
    }
    Ok(answer["pending_revocations"].as_u64().unwrap_or(0))
}

/// The result, for people and for programs.
#[derive(Default)]
struct Summary {
    is_dry_run: bool,
    steps: Vec<Value>,
    failures: Vec<Value>,
    created: usize,
    changed: usize,
    deleted: usize,
    unchanged: usize,
    failed: usize,
    /// Not sent, because no server was reachable.
    untried: usize,
    pending: u64,
}

impl Summary {
    fn add(&mut self, step: &Step, outcome: &Result<u64, Failure>) {
        let (count, word) = match step.action {
            Action::Create => (&mut self.created, "create"),
            Action::Change => (&mut self.changed, "change"),
            Action::Delete => (&mut self.deleted, "delete"),
        };
        let fields: Vec<&str> = step.changes.iter().map(|change| change.path.as_str()).collect();
        let mut row = json!({"action": word, "kind": step.kind.noun, "name": step.name, "fields": fields});
        match outcome {
            Ok(pending) => {
                *count += 1;
                self.pending += pending;
                self.steps.push(row);
            }
            Err(failure) => {
                row["error"] = failure.to_string().into();
                self.failed += 1;
                self.failures.push(row);
            }
        }
    }

    fn summary(&self, screen: &Screen) -> Result<(), Failure> {
        if screen.is_json() {
            let counts = json!({
                "dry_run": self.is_dry_run, "steps": self.steps, "failures": self.failures, "unchanged": self.unchanged, "untried": self.untried,
            });
            return screen.json(&counts.to_string());
        }
        if self.pending > 0 {
            note(format_args!("note: runs that may still start, because their workers have not responded yet: {}", self.pending));
        }
        if screen.format == Format::Name {
            return Ok(());
        }
        if self.steps.is_empty() && self.failed + self.untried == 0 {
            return screen.line(format_args!("no changes: {} up to date", self.unchanged));
        }
        let counts = [
            (self.created, "created"),
            (self.changed, "changed"),
            (self.deleted, "deleted"),
            (self.unchanged, "unchanged"),
            (self.failed, "failed"),
            (self.untried, "not tried"),
        ];
        let counts: Vec<String> = counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        let end = if self.is_dry_run { " (--dry-run: nothing was changed)" } else { "" };
        screen.line(format_args!("{}{end}", counts.join(", ")))
    }
}

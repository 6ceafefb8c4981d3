//! Checks the jobs of an import, and writes them as documents, with comments about the differences to the other program.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::kinds::{Kind, World};
use chrono_flow_api::warnings::carriage_return;
use chrono_flow_model::input::tree::{frame, write};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::schedule::{self, Schedule};
use chrono_flow_model::text::{shell, visible, visible_json};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{JobSpec, UnixMs, form};

use super::carried::{Carried, Import};
use super::{chains, names};

/// Clock changes within this number of days are mentioned.
const CLOCK_CHANGE_DAYS: i64 = 366;
/// The most warnings on standard error. The others are comments in the YAML.
pub const WARNINGS_MAX: usize = 100;

#[derive(Clone, Copy, PartialEq)]
pub enum Syntax {
    Yaml,
    Json,
    /// Without the marks that protect `apply --prune` from an incomplete import.
    BareYaml,
}

/// The result of an import.
pub struct Output {
    pub text: String,
    /// The number of its jobs.
    pub count: usize,
    pub locks: usize,
    pub failed: Vec<(String, String)>,
    pub lost: Vec<(String, String)>,
    /// The comments, unless the syntax is `Yaml`: each with the name of its job, and its position in the source.
    pub notes: Vec<[String; 3]>,
    users: BTreeSet<String>,
}

impl Output {
    /// The advice if the jobs name their users.
    pub fn advice_on_users(&self) -> Option<String> {
        let flags: Vec<String> = self.users.iter().map(|user| shell::flag("--run-as", &format!("/={user}"))).collect();
        (!flags.is_empty())
            .then(|| format!("These jobs run as other users. Start the server or its workers as root with: {}", flags.join(" ")))
    }
}

/// Checks the jobs, and formats the valid ones. If anything has failed, the text says so to `apply`.
pub fn convert(import: Import, folder: Option<&str>, syntax: Syntax, now: UnixMs) -> Output {
    convert_and_save(import, folder, syntax, now, |_, _| Ok(()))
}

/// Also gives the relative path and the text of each Pod template to `save`. Its error fails that job.
pub fn convert_and_save(
    import: Import,
    folder: Option<&str>,
    syntax: Syntax,
    now: UnixMs,
    save: impl Fn(&str, &str) -> Result<(), String>,
) -> Output {
    let Import { mut jobs, mut lost, mut failed, gaps, .. } = import;
    let is_empty = !gaps.is_empty() || jobs.is_empty();
    // A page has no mark that protects a later `--prune`, and nothing to apply.
    if syntax == Syntax::BareYaml { &mut failed } else { &mut lost }.extend(gaps);
    if jobs.is_empty() && lost.is_empty() && failed.is_empty() {
        failed.push(("the input".to_owned(), "it contains no jobs".to_owned()));
    }
    let (mut texts, mut all_notes, mut users, mut names) = (Vec::new(), Vec::new(), BTreeSet::new(), names::Taken::default());
    let folder = folder.map(|folder| format!("{}/", folder.trim_matches('/'))).unwrap_or_default();
    let comment = |text: &str| format!("# {}\n", visible(text));
    let pretty = |value: Value| format!("  {}", visible_json(&format!("{value:#}")).replace('\n', "\n  "));
    jobs.retain_mut(|job| {
        job.name = names.unused(&format!("{folder}{}", job.name));
        let saved = name_template(job).and_then(|file| {
            check(job, now)?;
            file.map_or(Ok(()), |(path, text)| save(&path, &text))
        });
        saved.map_err(|why| failed.push((job.source.clone(), why))).is_ok()
    });
    chains::link(&mut jobs, &mut lost);
    for lock in chains::locks(&mut jobs, &folder) {
        texts.push(if syntax == Syntax::Json { pretty(lock.into()) } else { write::yaml(&lock) });
    }
    let (count, locks) = (jobs.len(), texts.len());
    for job in jobs {
        let (fields, source, notes) = (document(&job), job.source, job.notes);
        users.extend(fields.get("user").and_then(Value::as_str).map(str::to_owned));
        let command = fields.get("command").and_then(Value::as_str);
        lost.extend(command.and_then(carriage_return).map(|warning| (source.clone(), warning.to_string())));
        all_notes.extend(notes.iter().filter(|_| syntax != Syntax::Yaml).map(|text| [job.name.clone(), source.clone(), text.clone()]));
        if syntax == Syntax::Json {
            texts.push(pretty(Value::Object(fields)));
        } else {
            texts.push(std::iter::once(&source).chain(&notes).map(|text| comment(text)).chain([write::yaml(&fields)]).collect());
        }
    }
    let text = if syntax == Syntax::BareYaml {
        texts.join("---\n")
    } else if syntax == Syntax::Json {
        texts.extend((!failed.is_empty()).then(|| pretty(json!({frame::FAILED_KEY: format!("Not converted: {}", failed.len())}))));
        texts.extend((is_empty && failed.is_empty()).then(|| pretty(json!({frame::EMPTY_KEY: true}))));
        if texts.is_empty() { "[]\n".to_owned() } else { format!("[\n{}\n]\n", texts.join(",\n")) }
    } else {
        let more: String = lost.iter().skip(WARNINGS_MAX).map(|(place, what)| comment(&format!("{place}: {what}"))).collect();
        let mark = (!failed.is_empty()).then_some(frame::FAILED).or(is_empty.then_some(frame::EMPTY));
        frame::around(&(texts.join("---\n") + &more), mark)
    };
    Output { text, count, locks, failed, lost, notes: all_notes, users }
}

/// Names the Pod template after its job. Returns the path and the text of its file.
fn name_template(job: &mut Carried) -> Result<Option<(String, String)>, String> {
    let Some(Value::Object(manifest)) = job.pod_template.take() else { return Ok(None) };
    if job.name.split('/').any(|part| part.trim().is_empty() || part.starts_with('.')) {
        return Err(format!("`{}` can't be the path of a template, because a part is empty or begins with a dot", job.name));
    }
    // The template `default` would apply to the other jobs of the folder too. No CronJob has `_` in its name.
    let path = if split(&job.name).1 == "default" { format!("{}_job", job.name) } else { job.name.clone() };
    let (folder, name) = split(&path);
    job.fields["container"]["template"] = name.into();
    let folder = if folder.is_empty() { "any folder".to_owned() } else { format!("`{}` and its subfolders", visible(folder)) };
    let head = format!("# Editors of {folder} can run their own commands with this service account, these Secrets and these volumes.\n");
    Ok(Some((format!("{path}.yaml"), head + &write::yaml(&manifest))))
}

/// Checks a job, and adds a note about clock changes. The error says why the job is not possible.
fn check(job: &mut Carried, now: UnixMs) -> Result<(), String> {
    let world = World { now, time_zone: "UTC".to_owned(), sees_secrets: true };
    let whole = Kind::job().settle(&job.name, &job.fields, &Value::Null, &world).map_err(|wrong| wrong.why)?;
    job.notes.extend(clock_change(&whole, now));
    Ok(())
}

fn document(job: &Carried) -> Map<String, Value> {
    let mut document = Map::from_iter([("name".to_owned(), Value::from(job.name.as_str()))]);
    // The usual order of the fields.
    for (name, _) in form::properties(JobSpec::schema()) {
        document.extend(job.fields.get(name).map(|value| (name.to_owned(), value.clone())));
    }
    document
}

/// Describes the effect of the next clock change on the job, because other programs handle it differently.
fn clock_change(whole: &Value, now: UnixMs) -> Option<String> {
    let (text, zone) = (whole["schedule"].as_str()?, whole["time_zone"].as_str());
    let schedule = Schedule::parse(text, zone, schedule::seed(whole["name"].as_str()?), now).ok()?;
    let change = schedule.clock_changes(now, 1).into_iter().next()?;
    (change.at.since(now) < CLOCK_CHANGE_DAYS * DAY_MS).then_some(change.in_words)
}

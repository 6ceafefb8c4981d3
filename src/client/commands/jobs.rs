//! `chrono-flow job …`

use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::cli::client::{Format, JobCommand, JobList};
use crate::client::api::{Api, ApiResponse, Ask, encode};
use crate::client::editor::Draft;
use crate::client::failure::Failure;
use crate::client::screen::{Screen, note, text};
use crate::client::{Outcome, job_fields, times};
use crate::model::form;
use crate::model::jobs::folder;

use super::runs::start::{self, Shows};
use super::schedules;

/// How many jobs are compared with a name that was not found.
const COMPARED_JOBS_MAX: u32 = 1_000;

pub fn run(api: &Api, screen: &Screen, command: JobCommand) -> Outcome {
    match command {
        JobCommand::List(filter) => list(api, screen, &filter),
        JobCommand::Show { job } => show(api, screen, &Found::look_up(api, &job)?),
        JobCommand::Create { name, fields, file } => {
            let mut body = file.map(|file| job_fields::read_file(&file)).transpose()?.unwrap_or_default();
            body.retain(|_, value| !value.is_null()); // In YAML, null is a field without a value.
            job_fields::overlay(&mut body, fields.0);
            body.extend(name.map(|name| ("name".to_owned(), json!(name))));
            if body.is_empty() {
                return Err(Failure::Usage("a new job needs a name, --schedule and --command, or a file (-f FILE)".to_owned()));
            }
            // The key makes the request idempotent (PROTOCOL A3).
            let ask = Ask::send("POST", "/jobs", Some(Value::Object(body))).header("idempotency-key", Uuid::new_v4().to_string());
            written(screen, "created", &api.call(&ask.repeatable())?)
        }
        JobCommand::Edit { job, name, fields, unset, file } => {
            let mut patch = file.as_deref().map(job_fields::read_file).transpose()?.unwrap_or_default();
            let mut flags = fields.0;
            flags.extend(name.map(|name| ("name".to_owned(), json!(name))));
            job_fields::overlay(&mut patch, flags);
            unset.iter().try_for_each(|path| job_fields::unset(&mut patch, path))?;
            let found = Found::look_up(api, &job)?;
            if file.is_none() && patch.is_empty() {
                edit(api, screen, &found)
            } else {
                written(screen, "changed", &found.patch(api, patch)?)
            }
        }
        JobCommand::Delete { jobs, yes } => each(screen, &jobs, |job| delete(api, screen, job, yes)),
        JobCommand::Run { job, idempotency_key, parameters, wait, quiet } => {
            let body = start::parameters_body(&parameters)?;
            start::start(api, screen, &job, idempotency_key, body, Shows::of(wait, quiet))
        }
        JobCommand::Pause { jobs } => set_enabled(api, screen, &jobs, false),
        JobCommand::Resume { jobs } => set_enabled(api, screen, &jobs, true),
        JobCommand::Next { job, count } => {
            let found = Found::look_up(api, &job)?;
            let answer = api.get(format!("/jobs/{}/next?count={count}", found.id))?;
            schedules::show_fires(screen, &answer.text, found.job["time_zone"].as_str())
        }
    }
}

/// A job that was found by the user's input.
pub struct Found {
    pub id: i64,
    pub job: Value,
    answer: ApiResponse,
}

impl Found {
    /// Finds a job. Digits are an id, or a name if there is no such id. `name:…` is always a name.
    pub fn look_up(api: &Api, typed: &str) -> Result<Found, Failure> {
        let by_name = |name: &str| match api.get(format!("/jobs/by-name/{}", encode(name))) {
            Err(Failure::Refused(mut problem)) if problem.code == "no_such_job" && !is_digits(name) => {
                problem.nearest = nearest_name(api, name);
                Err(Failure::Refused(problem))
            }
            outcome => outcome,
        };
        let answer = match typed.strip_prefix("name:") {
            Some("") => Err(Failure::Usage("the name after `name:` is missing".to_owned())),
            Some(name) => by_name(name),
            None if typed.is_empty() => Err(Failure::Usage("the name or id of the job is empty".to_owned())),
            None if is_digits(typed) => match api.get(format!("/jobs/{typed}")) {
                Err(failure) if failure.is("no_such_job") => by_name(typed),
                outcome => outcome,
            },
            None => by_name(typed),
        }?;
        let job = answer.json()?;
        let id = job["id"].as_i64().ok_or_else(|| Failure::Failed("the server's response has no job id".to_owned()))?;
        Ok(Found { id, job, answer })
    }

    /// Changes the job. Refused if somebody else has changed it since it was read.
    fn patch(&self, api: &Api, patch: Map<String, Value>) -> Result<ApiResponse, Failure> {
        api.call(&self.guard(Ask::send("PATCH", format!("/jobs/{}", self.id), Some(Value::Object(patch)))))
    }

    fn guard(&self, ask: Ask) -> Ask {
        match self.answer.header("etag") {
            Some(tag) => ask.header("if-match", tag),
            None => ask,
        }
    }

    pub fn shown(&self) -> String {
        format!("job {} `{}`", self.id, text(&self.job["name"]))
    }
}

/// The job that the user may have meant: one with this name in a folder, or one with a similar name.
fn nearest_name(api: &Api, typed: &str) -> Option<String> {
    let jobs = api.get(format!("/jobs?limit={COMPARED_JOBS_MAX}")).ok()?.json().ok()?;
    let names: Vec<&str> = jobs.as_array()?.iter().filter_map(|job| job["name"].as_str()).collect();
    let in_folder = names.iter().copied().find(|name| name.strip_suffix(typed).is_some_and(|folder| folder.ends_with('/')));
    in_folder.or_else(|| form::nearest(typed, &names)).map(str::to_owned)
}

pub fn is_digits(typed: &str) -> bool {
    !typed.is_empty() && typed.bytes().all(|byte| byte.is_ascii_digit())
}

fn list(api: &Api, screen: &Screen, filter: &JobList) -> Outcome {
    let mut query: Vec<(&str, String)> = filter.labels.iter().map(|label| ("label", label.clone())).collect();
    query.extend(filter.enabled.map(|enabled| ("enabled", enabled.to_string())));
    query.extend(filter.name.clone().map(|name| ("name", name)));
    query.extend(filter.folder.clone().map(|folder| ("folder", folder)));
    let row = |job: &Value| {
        vec![
            text(&job["id"]),
            text(&job["name"]),
            text(&job["schedule"]),
            text(&job["time_zone"]),
            if job["is_enabled"] == true { "yes" } else { "no" }.to_owned(),
            screen.when(&job["next_fire_at"]),
            text(&job["last_run"]["state"]),
            text(&job["labels"]),
            text(&job["in_words"]),
        ]
    };
    let heading = ["#ID", "@NAME", "SCHEDULE", "TIME ZONE", "ENABLED", "NEXT RUN", "LAST RUN", "+LABELS", "+IN WORDS"];
    if show_list(api, screen, "/jobs", &query, 0, &heading, row)? {
        note("note: the database is unreachable. The list has all jobs, but older runs are missing");
    }
    Ok(0)
}

/// Prints all pages of a list, as one JSON array or one table. Returns whether the database was down, like [`Api::pages`].
pub fn show_list(
    api: &Api,
    screen: &Screen,
    path: &str,
    query: &[(&str, String)],
    count: u64,
    heading: &[&str],
    row: impl Fn(&Value) -> Vec<String>,
) -> Result<bool, Failure> {
    let mut rows = Vec::new();
    let mut is_first = true;
    let is_from_ledger = api.pages(path, query, count, |page| {
        if screen.is_json() {
            let before = if is_first {
                "["
            } else if page.is_empty() {
                ""
            } else {
                ","
            };
            is_first = false;
            screen.write(before.as_bytes())?;
            return screen.write(page.as_bytes());
        }
        let jobs: Vec<Value> = serde_json::from_str(&format!("[{page}]"))
            .map_err(|error| Failure::Failed(format!("the server's response is not valid JSON: {error}")))?;
        rows.extend(jobs.iter().map(&row));
        Ok(())
    })?;
    if screen.is_json() {
        screen.json("]")?
    } else {
        screen.table(heading, rows)?
    }
    Ok(is_from_ledger)
}

fn show(api: &Api, screen: &Screen, found: &Found) -> Outcome {
    if screen.is_json() {
        screen.json(&found.answer.text)?;
        return Ok(0);
    }
    let job = &found.job;
    let next = api.get(format!("/jobs/{}/next?count=1", found.id))?.json()?;
    let names = job.as_object().into_iter().flat_map(Map::keys).map(String::as_str);
    let shown = |name: &str| match name {
        "next_fire_at" | "effective_from" | "created_at" | "updated_at" | "starts_at" | "ends_at" => screen.when(&job[name]),
        "last_run" if job[name].is_object() => {
            let run = &job[name];
            format!("{} {} {}", text(&run["id"]), text(&run["state"]), screen.when(&run["scheduled_at"]))
        }
        "labels" | "env" | "worker_selector" => text(&job[name]).replace(", ", "\n"),
        "notify" | "http" => text(&only_set(&job[name])),
        _ => text(&job[name]),
    };
    let changes = ("clock changes", schedules::clock_changes(&next).join("\n"));
    let pairs: Vec<(&str, String)> = names.map(|name| (name, shown(name))).chain([changes]).collect();
    screen.details(&pairs)?;
    Ok(0)
}

/// An object without the fields that are null.
fn only_set(value: &Value) -> Value {
    let fields = value.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    Value::Object(fields.map(|(name, value)| (name.clone(), value.clone())).collect())
}

/// Prints an explanation, its evidence, and advice.
pub fn why(api: &Api, screen: &Screen, job: &str, time: Option<&str>) -> Outcome {
    let found = Found::look_up(api, job)?;
    let at = match time {
        Some(time) => times::instant(time, screen.now)?.to_string(),
        None => {
            // This list also has skipped runs.
            let runs = api.get(format!("/jobs/{}/runs?limit=1&until={}", found.id, screen.now))?.json()?;
            let newest = &runs[0]["scheduled_at"];
            newest.as_str().map_or_else(|| screen.now.to_string(), str::to_owned)
        }
    };
    let answer = api.get(format!("/jobs/{}/explain?at={}", found.id, encode(&at)))?;
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let told = answer.json()?;
    screen.line(format_args!("{}: {}", screen.local(&told["at"]), text(&told["answer"])))?;
    for part in ["evidence", "advice"] {
        let lines: Vec<String> = told[part].as_array().into_iter().flatten().map(|line| format!("  {}", text(line))).collect();
        if !lines.is_empty() {
            screen.line("")?;
        }
        lines.iter().try_for_each(|line| screen.line(line))?;
    }
    Ok(0)
}

/// Prints the result of a change.
fn written(screen: &Screen, verb: &str, answer: &ApiResponse) -> Outcome {
    if screen.is_json() {
        screen.json(&answer.text)?;
        return Ok(0);
    }
    let job = answer.json()?;
    if screen.format == Format::Name {
        screen.line(text(&job["name"]))?;
        return Ok(0);
    }
    if verb == "created" && !folder::is_path(&text(&job["name"])) {
        note("a part of the name is empty, so the job is in no folder");
    }
    let next = match &job["next_fire_at"] {
        Value::Null if job["is_enabled"] == false => "its schedule starts no runs".to_owned(),
        Value::Null if !job["paused_by"].is_null() => format!("its folder `{}` is paused", text(&job["paused_by"]["folder"])),
        Value::Null if job["is_done"] == true => "it has no more runs".to_owned(),
        Value::Null => "it has no schedule".to_owned(),
        at => format!("next run {}", screen.when(at)),
    };
    screen.line(format_args!("job {} `{}` {verb}; {next}", text(&job["id"]), text(&job["name"])))?;
    warn_of_pending(&job);
    Ok(0)
}

/// Warns about runs that may still start although the job is paused or deleted.
fn warn_of_pending(answer: &Value) {
    if let Some(pending @ 1..) = answer["pending_revocations"].as_u64() {
        let runs = if pending == 1 { "1 run".to_owned() } else { format!("{pending} runs") };
        note(format_args!("note: {runs} may still start, because the worker has not responded yet"));
    }
}

/// Opens the job in the user's editor, and sends the result to the server.
fn edit(api: &Api, screen: &Screen, found: &Found) -> Outcome {
    let before = job_fields::document(&found.job)?;
    let mut draft = Draft::new(&before)?;
    loop {
        let edited = draft.edit()?;
        if job_fields::parse(before.as_bytes()).ok() == job_fields::parse(&edited).ok() {
            note("nothing was changed");
            if screen.is_json() {
                screen.json(&found.answer.text)?;
            }
            return Ok(0);
        }
        let outcome = job_fields::parse(&edited).map_err(Failure::Failed).and_then(|mut job| {
            job.retain(|_, value| !value.is_null());
            // Fields that are missing in the document get their defaults.
            api.call(&found.guard(Ask::send("PUT", format!("/jobs/{}", found.id), Some(Value::Object(job)))))
        });
        match outcome {
            Ok(answer) => return written(screen, "changed", &answer),
            Err(failure) if screen.can_ask() && !failure.is("stale") => {
                screen.complain(&failure);
                if screen.ask("Edit it again?") {
                    continue;
                }
                return keep(&mut draft, failure);
            }
            Err(failure) => return keep(&mut draft, failure),
        }
    }
}

fn keep(draft: &mut Draft, failure: Failure) -> Outcome {
    note(format_args!("your text is saved in {}", draft.keep().display()));
    Err(failure)
}

/// Does something with each of several jobs. Reports all failures, and returns the exit code of the first one.
fn each(screen: &Screen, jobs: &[String], mut act: impl FnMut(&str) -> Result<(), Failure>) -> Outcome {
    let mut first = None;
    for job in jobs {
        match act(job) {
            Ok(()) => {}
            Err(Failure::Closed) => return Err(Failure::Closed),
            Err(failure) => {
                screen.complain_about(job, &failure);
                first.get_or_insert(failure.exit_code());
            }
        }
    }
    Ok(first.unwrap_or(0))
}

fn delete(api: &Api, screen: &Screen, job: &str, is_sure: bool) -> Result<(), Failure> {
    let found = Found::look_up(api, job)?;
    if !is_sure && screen.can_ask() && !screen.ask(&format!("Delete {}?", found.shown())) {
        note("kept");
        return Ok(());
    }
    let answer = api.delete(format!("/jobs/{}", found.id), "no_such_job")?;
    if !screen.is_json() {
        screen.line(format_args!("{} deleted", found.shown()))?;
        warn_of_pending(&answer);
    }
    Ok(())
}

fn set_enabled(api: &Api, screen: &Screen, jobs: &[String], is_enabled: bool) -> Outcome {
    let mut documents = Vec::new();
    let code = each(screen, jobs, |job| {
        let found = Found::look_up(api, job)?;
        let change = Ask::send("PATCH", format!("/jobs/{}", found.id), Some(json!({"is_enabled": is_enabled})));
        // Pausing is idempotent.
        let answer = api.call(&change.repeatable())?;
        if screen.is_json() {
            documents.push(answer.text.trim().to_owned());
            return Ok(());
        }
        written(screen, if is_enabled { "resumed" } else { "paused" }, &answer).map(drop)
    })?;
    match documents.as_slice() {
        _ if !screen.is_json() => {}
        [document] if jobs.len() == 1 => screen.json(document)?,
        documents => screen.json(&format!("[{}]", documents.join(",")))?,
    }
    Ok(code)
}

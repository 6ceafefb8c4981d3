//! Prints the result: documents on standard output, with comments about differences, and everything that can't be converted on standard
//! error.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::cli::client::Format;
use crate::client::apply::{Kind, World, yaml};
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::{Screen, note};
use crate::model::text::visible;
use crate::model::{JobSpec, UnixMs, form};
use crate::schedule::{self, Schedule};

use super::carried::{Carried, Import};
use super::names;

/// Clock changes within this number of days are mentioned.
const CLOCK_CHANGE_DAYS: i64 = 366;

/// A valid document for `apply`, with its comments.
struct Converted {
    source: String,
    notes: Vec<String>,
    fields: Map<String, Value>,
}

pub fn print(screen: &Screen, import: Import, folder: Option<&str>) -> Outcome {
    let Import { jobs, lost, mut failed } = import;
    let (mut documents, mut users, mut names) = (Vec::new(), BTreeSet::new(), names::Taken::default());
    for mut job in jobs {
        let folder = folder.map(|folder| format!("{}/", folder.trim_matches('/'))).unwrap_or_default();
        job.name = names.unused(&format!("{folder}{}", job.name));
        match document(&job, screen.now) {
            Ok(document) => {
                documents.push(document);
                users.extend(job.fields.get("user").and_then(Value::as_str).map(str::to_owned));
            }
            Err(why) => failed.push((job.source, why)),
        }
    }
    let count = documents.len();
    print_documents(screen, documents)?;
    for (place, what) in &lost {
        note(format_args!("{place}: {what}"));
    }
    for (place, why) in &failed {
        screen.complain_about(place, &Failure::Failed(why.clone()));
    }
    if !users.is_empty() {
        let flags: Vec<String> = users.iter().map(|user| format!("--run-as /={user}")).collect();
        note(format_args!("These jobs run as other users. Start the server or its workers as root with: {}", flags.join(" ")));
    }
    let jobs = if count == 1 { "1 job".to_owned() } else { format!("{count} jobs") };
    note(format_args!("{jobs} converted. Not converted: {}. Warnings: {}.", failed.len(), lost.len()));
    Ok(u8::from(!failed.is_empty()))
}

fn print_documents(screen: &Screen, documents: Vec<Converted>) -> Result<(), Failure> {
    if screen.format == Format::Json {
        // JSON has no comments, so they go to standard error.
        for Converted { source, notes, .. } in &documents {
            notes.iter().for_each(|text| note(format_args!("{source}: {text}")));
        }
        let all: Value = documents.into_iter().map(|document| Value::Object(document.fields)).collect();
        return screen.json(&format!("{all:#}"));
    }
    let text = |Converted { source, notes, fields }| {
        let comments: String = std::iter::once(source).chain(notes).map(|comment| format!("# {}\n", visible(&comment))).collect();
        format!("{comments}{}", yaml(fields))
    };
    screen.raw(documents.into_iter().map(text).collect::<Vec<_>>().join("---\n").as_bytes())
}

/// The document of a job with its comments. The error says why the job is not possible.
fn document(job: &Carried, now: UnixMs) -> Result<Converted, String> {
    let world = World { now, time_zone: "UTC".to_owned(), sees_secrets: true };
    let whole = Kind::job().settle(&job.name, &job.fields, &Value::Null, &world).map_err(|wrong| wrong.why)?;
    let notes = job.notes.iter().cloned().chain(clock_change(&whole, now)).collect();
    let mut document = Map::from_iter([("name".to_owned(), Value::from(job.name.as_str()))]);
    // The usual order of the fields.
    for (name, _) in form::properties(JobSpec::schema()) {
        document.extend(job.fields.get(name).map(|value| (name.to_owned(), value.clone())));
    }
    Ok(Converted { source: job.source.clone(), notes, fields: document })
}

/// Describes the effect of the next clock change on the job, because other programs handle it differently.
fn clock_change(whole: &Value, now: UnixMs) -> Option<String> {
    let (text, zone) = (whole["schedule"].as_str()?, whole["time_zone"].as_str());
    let schedule = Schedule::parse(text, zone, schedule::seed(whole["name"].as_str()?), now).ok()?;
    let change = schedule.clock_changes(now, 1).into_iter().next()?;
    (change.at.since(now) < CLOCK_CHANGE_DAYS * 86_400_000).then_some(change.in_words)
}

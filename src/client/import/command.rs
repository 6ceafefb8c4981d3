//! Reads the input, and prints the result: documents on standard output, with comments about differences, and everything that can't be
//! converted on standard error.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::{Component, Path, PathBuf};

use jiff::tz::TimeZone;
use serde_json::{Map, Value};

use crate::cli::client::{Format, ImportCommand, ImportFrom};
use crate::client::apply::{Kind, World, name_of, text_of, yaml};
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::{Screen, note};
use crate::model::text::visible;
use crate::model::{JobSpec, UnixMs, form};
use crate::schedule::{self, Schedule};

use super::carried::{Carried, Import, Source};
use super::{cronicle, crontab, dkron, kubernetes, names, systemd};

/// Maximum size of a file.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// The folders in which systemd searches for units.
const UNIT_FOLDERS: &[&str] = &["/etc/systemd/system", "/run/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];
/// Clock changes within this number of days are mentioned.
const CLOCK_CHANGE_DAYS: i64 = 366;

/// A valid document for `apply`, with its comments.
struct Converted {
    source: String,
    notes: Vec<String>,
    fields: Map<String, Value>,
}

/// The time zone of this machine, which its schedules use.
fn local_zone() -> String {
    TimeZone::system().iana_name().unwrap_or("UTC").to_owned()
}

pub fn run(screen: &Screen, command: ImportCommand) -> Outcome {
    let from = match &command {
        ImportCommand::Crontab { from, .. }
        | ImportCommand::Systemd { from }
        | ImportCommand::Kubernetes { from }
        | ImportCommand::Dkron { from }
        | ImportCommand::Cronicle { from } => from.clone(),
    };
    if let Some(zone) = &from.time_zone {
        Schedule::parse("@daily", Some(zone), 0, screen.now).map_err(|error| Failure::Usage(format!("--time-zone: {error}")))?;
    }
    let zone = from.time_zone.clone().unwrap_or_else(local_zone);
    let mut import = Import::default();
    match command {
        ImportCommand::Crontab { system, .. } => {
            for source in sources(&from, crontab::is_read, Some(&mut import))? {
                crontab::read(&source, system, &zone, &mut import);
            }
        }
        ImportCommand::Systemd { .. } => {
            let sources = sources(&from, |name| name.ends_with(".timer"), None)?;
            systemd::read(&with_drop_ins(sources), &zone, &mut import);
        }
        ImportCommand::Kubernetes { .. } => {
            let zone = from.time_zone.as_deref().unwrap_or("UTC");
            for source in sources(&from, is_data, None)? {
                kubernetes::read(&source.path, &source.text, zone, &mut import);
            }
        }
        ImportCommand::Dkron { .. } => {
            for source in sources(&from, is_data, None)? {
                dkron::read(&source.path, &source.text, &zone, &mut import);
            }
        }
        ImportCommand::Cronicle { .. } => {
            for source in sources(&from, |_| true, None)? {
                cronicle::read(&source.path, &source.text, &zone, &mut import);
            }
        }
    }
    print(screen, import, from.folder.as_deref())
}

fn is_data(name: &str) -> bool {
    [".yaml", ".yml", ".json"].iter().any(|ending| name.ends_with(ending))
}

/// The given files, the files in given folders that the other program reads, or standard input. Adds skipped files to `import`.
fn sources(from: &ImportFrom, is_read: fn(&str) -> bool, mut import: Option<&mut Import>) -> Result<Vec<Source>, Failure> {
    let mut paths: Vec<PathBuf> = Vec::new();
    if from.files.is_empty() {
        if std::io::stdin().is_terminal() {
            return Err(Failure::Usage("there is no input. Name a file, or pipe one to standard input".to_owned()));
        }
        paths.push("-".into());
    }
    for path in &from.files {
        if !path.is_dir() {
            paths.push(path.clone());
            continue;
        }
        let unreadable = |error: std::io::Error| Failure::Failed(format!("can't read {}: {error}", path.display()));
        let mut entries: Vec<PathBuf> = std::fs::read_dir(path)
            .map_err(unreadable)?
            .filter_map(|entry| Some(entry.ok()?.path()))
            .filter(|entry| entry.is_file())
            .collect();
        entries.sort();
        for entry in entries {
            let name = entry.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if is_read(&name) {
                paths.push(entry);
            } else if let Some(import) = import.as_mut().filter(|_| !name.starts_with('.')) {
                import.lose(entry.display().to_string(), "skipped, because cron ignores files with such a name");
            }
        }
    }
    let read = |path: &PathBuf| {
        Ok(Source { path: name_of(path), full_path: full_path(path).unwrap_or_default(), text: text_of(path, FILE_BYTES_MAX)? })
    };
    paths.iter().map(read).collect()
}

/// Resolves links only for `..`, because the place of a link decides how cron reads it, not its target.
fn full_path(path: &Path) -> Option<PathBuf> {
    if path.as_os_str() == "-" {
        return None;
    }
    let full = std::path::absolute(path).ok()?;
    if !full.components().any(|part| part == Component::ParentDir) {
        return Some(full);
    }
    Some(full.parent()?.canonicalize().ok()?.join(full.file_name()?))
}

/// Each unit, followed by the files in its folder `UNIT.d`. After a timer comes its service or the template for it, from any folder.
fn with_drop_ins(sources: Vec<Source>) -> Vec<(String, String)> {
    let mut units = Vec::new();
    let named: Vec<String> = sources.iter().filter_map(|source| Some(source.path.rsplit('/').next()?.to_owned())).collect();
    for Source { path, text, .. } in sources {
        let names = systemd::service_of(&path, &text).map(|service| systemd::with_template(&service)).unwrap_or_default();
        let beside = Path::new(&path).parent().map(Path::to_path_buf);
        units.push((path.clone(), text));
        add_drop_ins(Path::new(&path), &mut units);
        let folders: Vec<PathBuf> = beside.into_iter().chain(UNIT_FOLDERS.iter().map(PathBuf::from)).collect();
        let unnamed = names.iter().take_while(|name| !named.contains(name));
        let mut places = unnamed.flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
        if let Some((path, text)) = places.find_map(|path| Some((path.clone(), std::fs::read_to_string(path).ok()?))) {
            units.push((name_of(&path), text));
            add_drop_ins(&path, &mut units);
        }
        // An instance can have drop-ins without a file of its own.
        if let ([instance, _], Some(folder)) = (names.as_slice(), folders.first()) {
            add_drop_ins(&folder.join(instance), &mut units);
        }
    }
    units
}

fn add_drop_ins(unit: &Path, units: &mut Vec<(String, String)>) {
    let names = systemd::with_template(&unit.file_name().unwrap_or_default().to_string_lossy());
    let entries = names.iter().flat_map(|name| std::fs::read_dir(unit.with_file_name(format!("{name}.d")))).flatten();
    let mut files: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    files.retain(|path| path.extension().is_some_and(|ending| ending == "conf"));
    files.sort();
    units.extend(files.iter().filter_map(|path| Some((name_of(path), std::fs::read_to_string(path).ok()?))));
}

fn print(screen: &Screen, import: Import, folder: Option<&str>) -> Outcome {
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

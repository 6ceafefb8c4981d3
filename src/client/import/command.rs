//! Finds and reads the input of an import.

use std::io::IsTerminal;
use std::path::{Component, Path, PathBuf};

use jiff::tz::TimeZone;

use crate::cli::client::{ImportCommand, ImportFrom};
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::Screen;
use crate::model::limits::FILES_BYTES_MAX;
use crate::os::files::{self, name_of};
use crate::schedule::Schedule;

use super::carried::{Import, Source};
use super::output::print;
use super::records::{cronicle, dkron, kubernetes};
use super::{crontab, systemd};

/// The folders in which systemd searches for units.
const UNIT_FOLDERS: &[&str] = &["/etc/systemd/system", "/run/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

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
        let text =
            files::document(path, FILES_BYTES_MAX).map_err(|error| Failure::Failed(format!("can't read {}: {error}", name_of(path))))?;
        Ok(Source { path: name_of(path), full_path: full_path(path).unwrap_or_default(), text })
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
        units.push((path.clone(), text.to_string()));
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

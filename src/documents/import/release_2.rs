//! Recognises the jobs that release 2 has imported from a crontab. It chose other names, so a new import of the line would run twice.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

use crate::existing::There;
use crate::kinds::Kind;
use chrono_flow_model::input::tree::{Document, FilePosition};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::text::shell::{flag, operand};
use chrono_flow_model::{Code, Warning};

use super::names;

const KEYWORDS: &[&str] = &["if", "then", "else", "elif", "do", "while", "until", "!", "{", "("];
const WRAPPERS: &[&str] =
    &["nice", "ionice", "chrt", "timeout", "flock", "env", "sudo", "exec", "time", "chronic", "nohup", "setsid", "eatmydata"];
const INTERPRETERS: &[&str] = &["sh", "bash", "dash", "zsh", "perl", "python", "python3", "php", "ruby", "node", "java"];
const ASIDES: &[&str] =
    &["test", "[", "[[", "cd", "command", "export", "set", ".", "source", "sleep", "umask", "ulimit", "fi", "done", "}", "true", "for"];
const ENDINGS: &[&str] = &[".sh", ".py", ".pl", ".php", ".rb", ".js"];

type Fields = Map<String, Value>;

/// The names that release 2 may have given to the line of a document, without a number. None unless an import has named the document.
pub fn old_names(document: &Fields) -> Vec<String> {
    let (name, command) = (name_of(document), typed_command(document).unwrap_or_default());
    let (folder, last) = split(name);
    let Some(old) = old_name(document).filter(|_| is_numbered(last, &names::of_command(command))) else { return Vec::new() };
    // A file of /etc/cron.d is a folder, except for the job with the name of that file.
    let own = of_command(command);
    let without_folder = (split(folder).1 == own).then(|| folder.to_owned());
    [old, format!("{name}/{own}")].into_iter().chain(without_folder).collect()
}

/// The name that release 2 gives to the line of this job in its folder, without a number. None if the job does not look imported.
fn old_name(job: &Fields) -> Option<String> {
    let text = |name: &str| job.get(name)?.as_str();
    text("schedule").and(text("catch_up")).filter(|catch_up| *catch_up == "none")?;
    let (name, command) = (text("name")?, text("command")?);
    Some(format!("{}{}", &name[..name.len() - split(name).1.len()], of_command(command)))
}

/// Whether a document may be a line that the server has under another name.
pub fn may_exist(document: &Document, there: &There) -> bool {
    let own = || there.get(&(Kind::job().key, document.fields["name"].as_str()?.to_owned()))?.as_object();
    !old_names(&document.fields).is_empty() && !own().is_some_and(|own| is_same_line(&document.fields, own))
}

/// Gives each such document the name of its existing job. Warns of it, and of new jobs that may be a changed line.
pub fn recognise(documents: &mut [Document], there: &There) -> Vec<(FilePosition, Warning)> {
    let (moved, settled): (Vec<_>, Vec<_>) = documents.iter_mut().partition(|document| may_exist(document, there));
    if moved.iter().all(|document| has_old_name(&document.fields)) {
        return Vec::new();
    }
    let (old, mut taken) = (old_jobs(there), HashSet::from_iter(settled.iter().map(|document| name_of(&document.fields).to_owned())));
    let free = |job: &Fields, taken: &HashSet<String>| {
        let alike = old_names(job).into_iter().filter_map(|name| old.get(&name)).flatten();
        alike.filter(|(name, _)| !taken.contains(*name)).copied().collect::<Vec<_>>()
    };
    let same_line = |job: &Fields, taken: &HashSet<String>| free(job, taken).into_iter().find(|(_, old)| is_same_line(job, old));
    // If all releases name the lines alike, each document is simply for the job with its name.
    let is_renamed = moved.iter().any(|document| !has_old_name(&document.fields) && same_line(&document.fields, &taken).is_some());
    let (mut warnings, mut others) = (Vec::new(), Vec::new());
    for document in moved {
        match same_line(&document.fields, &taken).filter(|_| is_renamed) {
            Some((old, _)) => warnings.push(rename(document, old, "An earlier import has named this line", &mut taken)),
            None => others.push(document),
        }
    }
    let exists = |name: &str| there.contains_key(&(Kind::job().key, name.to_owned()));
    let wanted: HashSet<String> = others.iter().map(|document| name_of(&document.fields).to_owned()).collect();
    for document in others {
        let name = name_of(&document.fields).to_owned();
        if is_renamed && taken.contains(&name) && exists(&name) {
            // With a name of release 2, the next import finds it.
            let stem = old_name(&document.fields).unwrap_or_default();
            let mut names = std::iter::once(stem.clone()).chain((2..).map(|number| format!("{stem}-{number}")));
            let unused = names.find(|name| !taken.contains(name) && !wanted.contains(name) && !exists(name)).unwrap_or_default();
            warnings.push(rename(document, &unused, "Another line has this name from an earlier import, so this one is", &mut taken));
        } else if let Some((old, _)) = free(&document.fields, &taken).iter().find(|(old, _)| !wanted.contains(*old) && !exists(&name)) {
            let text =
                format!("job `{name}`: An earlier import may have named this line `{old}`, which has no document. Then both would run.");
            warnings.push((document.place.clone(), Code::MayRunTwice.warn(text, "If so, delete that job, or use --prune.")));
        }
    }
    warnings
}

fn rename(document: &mut Document, name: &str, why: &str, taken: &mut HashSet<String>) -> (FilePosition, Warning) {
    let own = name_of(&document.fields);
    let text = format!("job `{own}`: {why} `{name}`. The document is applied to that job, so that no line runs twice.");
    let remedy = format!("To rename it: chrono-flow job edit {} {}", flag("--name", own), operand(name));
    taken.insert(name.to_owned());
    document.fields.insert("name".to_owned(), name.into());
    (document.place.clone(), Code::ImportedBefore.warn(text, remedy))
}

fn name_of(job: &Fields) -> &str {
    job.get("name").and_then(Value::as_str).unwrap_or_default()
}

/// Whether release 2 would give this name, perhaps with a number.
fn has_old_name(job: &Fields) -> bool {
    old_name(job).is_some_and(|old| is_numbered(name_of(job), &old))
}

/// Whether a name is this stem, perhaps with numbers behind it.
fn is_numbered(name: &str, stem: &str) -> bool {
    let has_numbers = |rest: &str| rest.starts_with('-') && rest.split('-').skip(1).all(|number| number.parse::<u32>().is_ok());
    name.strip_prefix(stem).is_some_and(|rest| rest.is_empty() || has_numbers(rest))
}

/// The existing jobs that have the name which release 2 would give them, by that name without its number.
fn old_jobs(there: &There) -> HashMap<String, Vec<(&str, &Fields)>> {
    let mut all: HashMap<String, Vec<(&str, &Fields)>> = HashMap::new();
    let jobs = there.iter().filter(|((key, _), _)| *key == Kind::job().key).filter_map(|(_, job)| job.as_object());
    for job in jobs.filter(|job| has_old_name(job)) {
        all.entry(old_name(job).unwrap_or_default()).or_default().push((name_of(job), job));
    }
    // Sorted, so that the choice among equal lines is always the same.
    all.values_mut().for_each(|jobs| jobs.sort_unstable_by_key(|(name, _)| (name.len(), *name)));
    all
}

/// The same command under other variables, or on other workers, is another job.
fn is_same_line(document: &Fields, job: &Fields) -> bool {
    let is_set = |value: &&Value| !value.is_null() && value.as_object().is_none_or(|pairs| !pairs.is_empty());
    let is_same = |name: &&str| {
        job.get(*name).is_some_and(|old| old == HIDDEN) || document.get(*name).filter(is_set) == job.get(*name).filter(is_set)
    };
    let differs = |(name, value): (&String, &Value)| job["env"].get(name).is_some_and(|old| old != value && old != HIDDEN);
    let variables = document.get("env").filter(|_| job.contains_key("env")).and_then(Value::as_object);
    let is_alike = ["schedule", "time_zone", "user", "stdin", "working_dir", "worker_selector"].iter().all(is_same)
        && !variables.into_iter().flatten().any(differs);
    is_alike && typed_command(document) == typed_command(job)
}

/// The command without the `cd` that imports have put before it since release 3.
fn typed_command(job: &Fields) -> Option<&str> {
    job.get("command")?.as_str().map(|command| command.strip_prefix("cd; ").unwrap_or(command))
}

/// The rule of release 2, which must never change.
fn of_command(command: &str) -> String {
    let program = command.split(['\n', ';', '|', '&']).find_map(program).unwrap_or("job");
    let name = program.rsplit('/').next().unwrap_or_default();
    let name = ENDINGS.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name);
    let name: String = name.chars().map(|c| if c.is_alphanumeric() || "._-".contains(c) { c } else { '-' }).collect();
    Some(name.trim_matches('-')).filter(|name| !name.is_empty()).unwrap_or("job").to_owned()
}

fn program(part: &str) -> Option<&str> {
    let is_assignment =
        |word: &str| word.split_once('=').is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
    let is_option = |word: &str| word.starts_with('-') || word.starts_with(|c: char| c.is_ascii_digit());
    let mut words = part.split_whitespace().skip_while(|word| KEYWORDS.contains(word) || is_assignment(word)).peekable();
    let mut word = words.next()?;
    while WRAPPERS.contains(&word.rsplit('/').next()?) {
        while words.next_if(|word| is_option(word) || is_assignment(word)).is_some() {}
        if word.ends_with("flock") {
            words.next();
            while words.next_if(|word| is_option(word)).is_some() {}
        }
        word = words.next()?;
    }
    if INTERPRETERS.contains(&word.rsplit('/').next()?) {
        return words.next().filter(|script| script.contains(['/', '.']) && !script.starts_with('-'));
    }
    Some(word).filter(|word| !ASIDES.contains(word))
}

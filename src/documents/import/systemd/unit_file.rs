//! Reads the lines of a unit file as systemd does. See systemd.syntax(7).

use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::import::carried::Source;

const BLANKS: [char; 3] = [' ', '\t', '\r'];
const COMMENTS: [char; 2] = ['#', ';'];

/// A unit file or a drop-in.
pub struct File {
    /// Its name in messages.
    pub path: String,
    pub full_path: PathBuf,
    /// Whether it is a part of the output of `systemctl cat`, which has all files of a unit.
    pub is_part: bool,
    pub settings: Vec<Setting>,
}

/// A line that is neither a comment nor a valid section header.
#[derive(Clone, Debug)]
pub struct Setting {
    pub section: Rc<str>,
    pub name: String,
    /// None if the line is not an assignment.
    pub value: Option<String>,
    source: Rc<str>,
    line: usize,
    /// The first of its lines that is not UTF-8.
    pub guessed_line: Option<usize>,
}

impl Setting {
    pub fn place(&self) -> String {
        self.place_at(self.line)
    }

    pub fn place_at(&self, line: usize) -> String {
        format!("{}:{line}", self.source)
    }

    pub fn text(&self) -> &str {
        self.value.as_deref().unwrap_or_default()
    }
}

pub fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// The name of the folder of a drop-in, without `.d`.
pub fn drop_in_for(path: &Path) -> Option<&str> {
    let name = name_of(path.parent()?).strip_suffix(".d")?;
    (name_of(path).ends_with(".conf") && (name.ends_with("timer") || name.ends_with("service"))).then_some(name)
}

fn is_of_unit(path: &Path) -> bool {
    [".timer", ".service"].iter().any(|ending| name_of(path).ends_with(ending)) || drop_in_for(path).is_some()
}

/// A source that is one file.
pub fn whole(source: &Source) -> File {
    let lines: Vec<&str> = source.text.lines().collect();
    File { path: source.path.clone(), full_path: source.full_path.clone(), is_part: false, settings: settings(source, &lines, 0) }
}

/// The files in a source. `systemctl cat` prints the path before each file.
pub fn parts(source: &Source) -> Vec<File> {
    let lines: Vec<&str> = source.text.lines().collect();
    let (mut parts, mut end, mut is_before_section) = (Vec::new(), lines.len(), true);
    for (index, line) in lines.iter().map(|line| line.trim()).enumerate().rev() {
        let path = line.strip_prefix("# ").filter(|path| path.starts_with('/') && !path.contains(' ') && is_of_unit(Path::new(path)));
        // Before a setting, a path is an ordinary comment.
        if let Some(path) = path.filter(|_| is_before_section) {
            let settings = settings(source, &lines[..end], index);
            parts.push(File { path: path.to_owned(), full_path: path.into(), is_part: true, settings });
            end = index;
        } else if !line.is_empty() && !line.starts_with(COMMENTS) {
            is_before_section = line.starts_with('[');
        }
    }
    // A unit file can have comments with its own path, or with that of its original.
    let has = |ending: &str| parts.iter().any(|part| part.path.ends_with(ending));
    if parts.is_empty() || is_of_unit(&source.full_path) && !(has(".timer") && has(".service")) {
        return vec![whole(source)];
    }
    let settings = settings(source, &lines[..end], 0);
    if !settings.is_empty() {
        parts.push(File { path: source.path.clone(), full_path: source.full_path.clone(), is_part: false, settings });
    }
    parts.reverse();
    parts
}

/// The settings from the line with the index `first`.
fn settings(source: &Source, lines: &[&str], first: usize) -> Vec<Setting> {
    let (mut settings, mut section, path) = (Vec::new(), Rc::<str>::from(""), Rc::<str>::from(source.path.as_str()));
    // Comments vanish before lines are joined. So they can be inside of a value, and are never continued.
    let mut lines =
        lines[first..].iter().zip(first + 1..).filter(|(line, _)| !line.trim_start_matches(BLANKS).starts_with(COMMENTS)).peekable();
    while let Some(&(_, line)) = lines.peek() {
        let (mut joined, mut guessed_line) = (String::new(), None);
        for (part, number) in lines.by_ref() {
            guessed_line = guessed_line.or(source.text.is_guessed(number).then_some(number));
            joined.push_str(part);
            if part.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 0 {
                break;
            }
            joined.pop();
            joined.push(' ');
        }
        let text = joined.trim_matches(BLANKS);
        if let Some(name) = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')) {
            section = name.into();
        } else if !text.is_empty() {
            let (name, value) = match text.split_once('=').filter(|_| !text.starts_with(['[', '='])) {
                Some((name, value)) => (name.trim_matches(BLANKS), Some(value.trim_matches(BLANKS).to_owned())),
                None => (text, None),
            };
            settings.push(Setting { section: section.clone(), name: name.to_owned(), value, source: path.clone(), line, guessed_line });
        }
    }
    settings
}

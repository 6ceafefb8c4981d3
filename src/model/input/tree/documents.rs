//! Reads a YAML or JSON file with several documents. If one document is invalid, the others are still read.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde_json::{Map, Value};

use crate::form;
use crate::input::encoding::Text;

use super::json::{self, Json};
use super::node::{Budget, Flaw, ITEMS_MAX, Lines, Node};
use super::{frame, yaml};

/// After this many invalid documents, the input is taken for something else than documents.
const BROKEN_MAX: usize = 1_000;
const EMPTY_IMPORT: &str = "an input of the import that wrote this had no jobs. If that is right, delete this mark";

/// A position in a file.
#[derive(Clone, PartialEq, Debug)]
pub struct FilePosition {
    pub file: Arc<str>,
    /// The line, from 1. 0 stands for the whole file.
    pub line: usize,
    /// The number of the document in its file, from 1.
    pub number: usize,
}

impl FilePosition {
    pub fn of_file(file: &str) -> FilePosition {
        FilePosition { file: file.into(), line: 0, number: 0 }
    }
}

impl fmt::Display for FilePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.line, self.number) {
            (0, _) => write!(f, "{}", self.file),
            (line, ..=1) => write!(f, "{}:{line}", self.file),
            (line, number) => write!(f, "{}:{line} (document {number})", self.file),
        }
    }
}

/// An object in a file: the whole file, a part between lines with `---`, or an item of a list.
#[derive(Clone, Debug)]
pub struct Document {
    pub place: FilePosition,
    pub fields: Map<String, Value>,
    lines: Lines,
}

impl Document {
    /// The position of a field such as `retry.max_attempts` or `items[3].spec`. If it is missing, that of the nearest value around it.
    pub fn place_of(&self, path: &str) -> FilePosition {
        FilePosition { line: self.lines.find(path), ..self.place.clone() }
    }
}

/// The documents in all files.
#[derive(Default)]
pub struct Documents {
    pub read: Vec<Document>,
    /// Invalid documents and files, with their errors.
    pub broken: Vec<(FilePosition, String)>,
    /// Valid YAML that its author has probably not meant.
    pub warnings: Vec<(FilePosition, String)>,
    /// Files and imports without documents, with the reason. Their jobs may be missing by accident, so nothing may be pruned.
    pub gaps: Vec<(FilePosition, String)>,
    budget: Budget,
    /// A limit is reached, and `broken` says so.
    is_full: bool,
}

/// A decoded file, or a string.
pub trait AsText {
    fn as_text(&self) -> Cow<'_, Text>;
}

impl AsText for Text {
    fn as_text(&self) -> Cow<'_, Text> {
        Cow::Borrowed(self)
    }
}

impl AsText for str {
    fn as_text(&self) -> Cow<'_, Text> {
        Cow::Owned(self.into())
    }
}

impl AsText for String {
    fn as_text(&self) -> Cow<'_, Text> {
        self.as_str().as_text()
    }
}

impl Documents {
    /// With a lower limit for the texts after their aliases are expanded.
    pub fn within(bytes_max: usize) -> Documents {
        Documents { budget: Budget::within(bytes_max), ..Documents::default() }
    }

    /// For text from a request, which has the limit of a body.
    pub fn of_request() -> Documents {
        Documents { budget: Budget::of(json::BODY_VALUES_MAX), ..Documents::default() }
    }

    /// Adds the documents in a text. A text without any is an error.
    pub fn add(&mut self, file: &str, text: &(impl AsText + ?Sized)) {
        let gaps = self.gaps.len();
        self.add_or_note_gap(file, text);
        for (place, why) in self.gaps.split_off(gaps) {
            self.refuse(place, why);
        }
    }

    /// Adds the documents in one of several texts. A text without any is a gap.
    pub fn add_or_note_gap(&mut self, file: &str, text: &(impl AsText + ?Sized)) {
        let (text, mut place, broken) = (text.as_text(), FilePosition::of_file(file), self.broken.len());
        frame::split(&text, |line, piece| match piece {
            _ if self.is_full => {}
            Ok(piece) => self.add_piece(&text, piece, line, &mut place),
            Err(why) => self.refuse(FilePosition { line, number: 0, ..place.clone() }, why),
        });
        if let Some(index) = text.lines().position(|line| line.trim_end() == frame::EMPTY) {
            self.gaps.push((FilePosition { line: index + 1, number: 0, ..place }, EMPTY_IMPORT.to_owned()));
        } else if place.number == 0 && self.broken.len() == broken && !self.is_full {
            self.gaps.push((place, "it contains no documents".to_owned()));
        }
    }

    /// `place` has the number of the last document.
    fn add_piece(&mut self, text: &Text, piece: &str, line: usize, place: &mut FilePosition) {
        let mut content = json::content(piece);
        // Directives stand before the `---` of their document.
        while content.starts_with("%YAML ") || content.starts_with("%TAG ") {
            content = json::content(content.trim_start_matches(|c| c != '\n' && c != '\r'));
        }
        if content.is_empty() {
            return;
        }
        let (mut nodes, mut warnings) = (Vec::new(), Vec::new());
        let as_yaml = |budget: &mut Budget, warnings: &mut Vec<Flaw>| yaml::documents(text, piece, line, budget, warnings);
        let end = if content.starts_with(['{', '[']) {
            let before = self.budget;
            match read_json(Json::new(text, piece, line, &mut self.budget), &mut nodes) {
                // YAML would take the comment for a part of the next key.
                Err(flaw) if !flaw.is_limit && has_json_comment(content) => {
                    Err(Flaw { why: "it is not valid JSON, which has no comments. Remove them, or write YAML".to_owned(), ..flaw })
                }
                // YAML also has braces and brackets. If both fail, the first key shows which one the author has meant.
                Err(flaw) if nodes.is_empty() && !flaw.is_limit => {
                    self.budget = before;
                    let meant = |other: Flaw| if is_like_json(content) && !other.is_limit { flaw } else { other };
                    as_yaml(&mut self.budget, &mut warnings).map(|read| nodes = read).map_err(meant)
                }
                end => end,
            }
        } else {
            as_yaml(&mut self.budget, &mut warnings).map(|read| nodes = read)
        };
        self.warnings.extend(warnings.into_iter().map(|flaw| (FilePosition { line: flaw.at.line, number: 0, ..place.clone() }, flaw.why)));
        for node in nodes.into_iter().map(Ok).chain(end.err().map(Err)) {
            if self.is_full {
                return;
            }
            place.number += 1;
            self.add_node(node, place);
        }
        self.is_full |= self.budget.is_spent();
    }

    fn add_node(&mut self, node: Result<Node, Flaw>, place: &FilePosition) {
        let at = |line: usize| FilePosition { line, ..place.clone() };
        let Node { value, lines, .. } = match node.and_then(|mut node| node.flaw.take().map_or(Ok(node), |flaw| Err(*flaw))) {
            Ok(node) => node,
            Err(flaw) => return self.refuse(at(flaw.at.line), flaw.why),
        };
        let place = at(lines.line());
        match value {
            _ if self.read.len() >= ITEMS_MAX => self.give_up(place, &format!("there are more than {ITEMS_MAX} documents")),
            Value::Object(fields) if fields.contains_key(frame::FAILED_KEY) => self.refuse(place, frame::failed("object")),
            Value::Object(fields) if fields.contains_key(frame::EMPTY_KEY) => self.gaps.push((place, EMPTY_IMPORT.to_owned())),
            Value::Object(fields) => self.read.push(Document { place, fields, lines }),
            other => {
                let found = form::kind(&other);
                self.refuse(place, format!("found {found}; a document must be an object with fields, such as `name: backup`"));
            }
        }
    }

    fn refuse(&mut self, place: FilePosition, why: String) {
        match self.broken.len() < BROKEN_MAX {
            true => self.broken.push((place, why)),
            false => self.give_up(place, &format!("more than {BROKEN_MAX} documents are not valid")),
        }
    }

    /// The error comes first, so that it is among those that are shown.
    fn give_up(&mut self, place: FilePosition, why: &str) {
        self.broken.insert(0, (place, format!("{why}, which is the limit. The rest of the input is not read")));
        self.is_full = true;
    }
}

/// Reads JSON values in a row, up to the first error.
fn read_json(mut reader: Json, nodes: &mut Vec<Node>) -> Result<(), Flaw> {
    let explained = |flaw: Flaw| match flaw.is_limit {
        true => flaw,
        false => Flaw { why: format!("it is not valid JSON: column {}: {}", flaw.at.column, flaw.why), ..flaw },
    };
    while let Some(read) = reader.documents().map_err(explained)? {
        nodes.extend(read);
        // One more than the limit makes the caller report it.
        if nodes.len() > ITEMS_MAX + BROKEN_MAX {
            break;
        }
    }
    Ok(())
}

fn has_json_comment(content: &str) -> bool {
    let follows_punctuation = |(at, _): (usize, &str)| content[..at].trim_end().ends_with(['{', '[', ',']);
    let is_first = content.trim_start_matches(['{', '[', ' ', '\t', '\n']).starts_with("//");
    is_first || is_like_json(content) && content.match_indices("//").chain(content.match_indices("/* ")).any(follows_punctuation)
}

/// Whether the first key is in double quotes.
fn is_like_json(content: &str) -> bool {
    content.trim_start_matches(['{', '[', ' ', '\t', '\n']).starts_with('"')
}

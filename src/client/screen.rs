//! Prints results on standard output, as tables or as the JSON of the API. Everything else goes to standard error.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, IsTerminal, Stdout, Write};

use comfy_table::{CellAlignment, ContentArrangement, Table};
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::Value;

use crate::cli::Format;
use chrono_flow_model::UnixMs;
use chrono_flow_model::input::tree::write;
use chrono_flow_model::text::{visible, visible_json};
use chrono_flow_platform::os::clock;

use super::failure::{Failure, Outcome};
use super::progress::{self, Progress};
use super::times;

const BOLD: &str = "\x1b[1m";
const RED: &str = "\x1b[1;31m";
/// The signs and colours for added, changed and deleted objects.
const SIGNS: &[(char, &str)] = &[('+', "\x1b[32m"), ('~', "\x1b[33m"), ('-', "\x1b[31m")];
const TERMINAL: &str = "/dev/tty";
const PLAIN: &str = "\x1b[0m";

pub struct Screen {
    pub format: Format,
    out: RefCell<BufWriter<Stdout>>,
    /// JSON that is converted to YAML when it is complete.
    held: RefCell<Vec<u8>>,
    has_colour: bool,
    has_err_colour: bool,
    pub zone: TimeZone,
    pub now: UnixMs,
}

impl Screen {
    pub fn new(format: Format) -> Screen {
        // https://no-color.org: the variable must be set and not empty.
        let wants_colour = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let screen = Screen {
            format,
            out: RefCell::new(BufWriter::new(io::stdout())),
            held: RefCell::default(),
            has_colour: wants_colour && io::stdout().is_terminal(),
            has_err_colour: wants_colour && io::stderr().is_terminal(),
            zone: TimeZone::system(),
            now: clock::wall_now(),
        };
        if screen.is_json() {
            progress::turn_off();
        }
        screen
    }

    /// The output is for programs: one document in JSON or YAML.
    pub fn is_json(&self) -> bool {
        matches!(self.format, Format::Json | Format::Yaml)
    }

    /// Whether a user can answer questions.
    pub fn can_ask(&self) -> bool {
        io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Whether a user at a terminal can answer questions, even if standard input is a pipe.
    pub fn asks_terminal(&self) -> bool {
        !self.is_json() && io::stderr().is_terminal() && File::open(TERMINAL).is_ok()
    }

    /// Asks at the terminal. No answer means no.
    pub fn ask_terminal(&self, question: &str) -> bool {
        let _ = self.flush();
        File::open(TERMINAL).is_ok_and(|terminal| ask(question, BufReader::new(terminal)))
    }

    /// Prints bytes that already have the right format.
    pub fn raw(&self, bytes: &[u8]) -> Result<(), Failure> {
        Ok(self.out.borrow_mut().write_all(bytes)?)
    }

    /// Prints a part of a JSON document.
    pub fn json_part(&self, text: &str) -> Result<(), Failure> {
        self.write(visible_json(text).as_bytes())
    }

    pub fn write(&self, bytes: &[u8]) -> Result<(), Failure> {
        match self.format {
            Format::Yaml => self.held.borrow_mut().extend_from_slice(bytes),
            _ => self.out.borrow_mut().write_all(bytes)?,
        }
        Ok(())
    }

    pub fn flush(&self) -> Result<(), Failure> {
        let held = self.held.take();
        if !held.is_empty() {
            let value: Value = serde_json::from_slice(&held).map_err(Failure::of_response)?;
            self.raw(write::any_yaml(&value).as_bytes())?;
        }
        Ok(self.out.borrow_mut().flush()?)
    }

    /// Prints a sentence for people.
    pub fn line(&self, text: impl Display) -> Result<(), Failure> {
        self.raw_line(visible(&text.to_string()))
    }

    /// Prints a response of the API with the same value.
    pub fn json(&self, text: &str) -> Result<(), Failure> {
        self.raw_line(visible_json(text.trim_end()))
    }

    fn raw_line(&self, text: impl Display) -> Result<(), Failure> {
        self.write(format!("{text}\n").as_bytes())
    }

    /// Prints the error of a command.
    pub fn complain(&self, failure: &Failure) {
        self.complain_about("", failure);
    }

    /// Prints the error for one of several objects.
    pub fn complain_about(&self, what: &str, failure: &Failure) {
        // Prints earlier output first.
        let _ = self.flush();
        if *failure == Failure::Closed {
            return;
        }
        let (on, off) = if self.has_err_colour { (RED, PLAIN) } else { ("", "") };
        let colon = if what.is_empty() { "" } else { ": " };
        // The message may have several lines, for example a schedule with markers below the error.
        let told = failure.to_string();
        let told: Vec<_> = told.split('\n').map(visible).collect();
        let _ = progress::aside(|| writeln!(io::stderr(), "{on}error:{off} {}{colon}{}", visible(what), told.join("\n")));
    }

    /// Does something with each of several objects. Reports all failures, and returns the exit code of the first one.
    pub fn each(&self, names: &[String], mut act: impl FnMut(&str) -> Result<(), Failure>) -> Outcome {
        let mut first = None;
        for name in names {
            match act(name) {
                Ok(()) => {}
                Err(Failure::Closed) => return Err(Failure::Closed),
                Err(failure) => {
                    self.complain_about(name, &failure);
                    first.get_or_insert(failure.exit_code());
                }
            }
        }
        Ok(first.unwrap_or(0))
    }

    /// Asks a question. No answer means no.
    pub fn ask(&self, question: &str) -> bool {
        ask(question, io::stdin().lock())
    }

    /// Prints a line in the colour of its first character.
    pub fn marked(&self, line: &str) -> Result<(), Failure> {
        match SIGNS.iter().find(|(sign, _)| self.has_colour && line.starts_with(*sign)) {
            Some((_, colour)) => self.raw_line(format_args!("{colour}{}{PLAIN}", visible(line))),
            None => self.line(line),
        }
    }

    /// Prints a table. Column titles can begin with a mark: `#` for numbers, which are aligned right, `@` for the column with the names if
    /// it is not the first, and `+` for columns of wide tables.
    pub fn table(&self, heading: &[&str], rows: Vec<Vec<String>>) -> Result<(), Failure> {
        if self.format == Format::Name {
            let place = heading.iter().position(|name| name.starts_with('@')).unwrap_or(0);
            return rows.iter().filter_map(|row| row.get(place)).try_for_each(|name| self.line(name));
        }
        let is_shown = |name: &str| self.format == Format::Wide || !name.starts_with('+');
        let shown =
            |row: Vec<String>| row.into_iter().zip(heading).filter(|(_, name)| is_shown(name)).map(|(cell, _)| cell).collect::<Vec<_>>();
        let rows: Vec<Vec<String>> = rows.into_iter().map(shown).collect();
        let heading: Vec<&str> = heading.iter().copied().filter(|name| is_shown(name)).collect();
        let mut table = Table::new();
        // Separates columns by two blanks, so that other tools can parse them.
        table.load_style(comfy_table::presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
        table.set_header(heading.iter().map(|name| name.trim_start_matches(['#', '@', '+'])));
        for row in rows {
            table.add_row(row.iter().map(|cell| visible(cell)));
        }
        for (index, name) in heading.iter().enumerate() {
            if let Some(column) = table.column_mut(index) {
                column.set_padding((0, 2));
                if name.trim_start_matches('+').starts_with('#') {
                    column.set_cell_alignment(CellAlignment::Right);
                }
            }
        }
        for (index, line) in table.lines().enumerate() {
            match line.trim_end() {
                heading if index == 0 && self.has_colour => self.raw_line(format_args!("{BOLD}{heading}{PLAIN}"))?,
                line => self.raw_line(line)?,
            }
        }
        Ok(())
    }

    /// Prints names and values in separate lines. Skips empty values.
    pub fn details(&self, pairs: &[(&str, String)]) -> Result<(), Failure> {
        if self.format == Format::Name {
            let name = pairs.iter().find(|(name, _)| *name == "name").or(pairs.first());
            return name.map_or(Ok(()), |(_, value)| self.line(value));
        }
        let width = pairs.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        for (name, value) in pairs.iter().filter(|(_, value)| !value.is_empty()) {
            let mut lines = value.split_terminator('\n').map(visible);
            let (on, off) = if self.has_colour { (BOLD, PLAIN) } else { ("", "") };
            self.raw_line(format_args!("{on}{name:width$}{off}  {}", lines.next().unwrap_or_default()))?;
            for line in lines {
                self.raw_line(format_args!("{:width$}  {line}", ""))?;
            }
        }
        Ok(())
    }

    /// Formats an instant in local time and relative to now: `2026-01-31 13:00:00 CET (in 5 s)`. None is empty.
    pub fn when(&self, at: impl Into<Option<UnixMs>>) -> String {
        or_empty(at.into().map(|at| format!("{} ({})", times::local(at, &self.zone), times::distance(at, self.now))))
    }

    /// Like `when`. Other values than instants are formatted by [`text`].
    pub fn when_or_text(&self, value: &Value) -> String {
        UnixMs::deserialize(value).map_or_else(|_| text(value), |at| self.when(at))
    }
}

fn ask(question: &str, mut from: impl BufRead) -> bool {
    let _ = write!(io::stderr(), "{} [y/N] ", visible(question));
    let mut answer = String::new();
    let is_read = from.read_line(&mut answer).is_ok();
    is_read && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

/// Prints a note on standard error. Ignores errors.
pub fn note(text: impl Display) {
    let _ = progress::aside(|| writeln!(io::stderr(), "{}", visible(&text.to_string())));
}

/// Says what a command waits for: in a line of progress on a terminal, and otherwise in a note whenever it changes.
#[derive(Default)]
pub struct Waiting {
    line: Option<Progress>,
    told: String,
}

impl Waiting {
    pub fn say(&mut self, what: String) {
        if progress::is_shown() {
            self.line.get_or_insert_with(|| Progress::waiting(&what)).say(&what);
        } else if what != self.told {
            note(&what);
            self.told = what;
        }
    }
}

/// Prints warnings on standard error.
pub fn warn(warnings: &[String]) {
    warnings.iter().for_each(|warning| note(format_args!("warning: {warning}")));
}

pub fn or_empty(value: Option<impl Display>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// For example `a, b`.
pub fn listed(values: impl IntoIterator<Item = impl Display>) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(", ")
}

/// For example `team=ops, zone=eu`.
pub fn pairs(values: &BTreeMap<String, String>) -> String {
    listed(values.iter().map(|(name, value)| format!("{name}={value}")))
}

/// Formats any value of the API for people. Null is empty.
pub fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Object(pairs) => {
            let shown = |value: &Value| if value.is_object() { value.to_string() } else { text(value) };
            listed(pairs.iter().map(|(name, value)| format!("{name}={}", shown(value))))
        }
        other => other.to_string(),
    }
}

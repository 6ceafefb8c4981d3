//! Errors in schedules. Each one names the part, the column, the text that was found, and what is allowed.

use std::borrow::Cow;
use std::fmt;

use crate::text::is_deceptive;

use super::field::Field;

/// The maximum length of the text that an error repeats.
const FOUND_CHARS_MAX: usize = 40;

/// The part of a schedule with the error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The whole expression: its length, its number of fields, or an unknown `@` word.
    Expression,
    /// One of the five or six fields.
    Field(Field),
    /// The period of `@every`.
    Period,
    /// The `CRON_TZ=` or `TZ=` prefix.
    Prefix,
    /// The job's `time_zone`. This is a separate text, with its own columns.
    TimeZone,
}

impl Part {
    pub const fn name(self) -> &'static str {
        match self {
            Part::Expression => "schedule",
            Part::Field(field) => field.name(),
            Part::Period => "period",
            Part::Prefix => "time zone prefix",
            Part::TimeZone => "time_zone",
        }
    }
}

/// The reason why an expression or a time zone was refused. `Display` returns a sentence for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleError {
    part: Part,
    column: usize,
    length: usize,
    found: Box<str>,
    allowed: Cow<'static, str>,
    /// Sentences that explain the cause, or say what to write instead.
    advice: Option<Box<str>>,
}

impl ScheduleError {
    /// The part with the error.
    pub fn part(&self) -> Part {
        self.part
    }

    /// The name of the part with the error: `second`, `minute`, `hour`, `day-of-month`, `month`, `day-of-week`, `period`, `time zone
    /// prefix`, `schedule` (the whole expression) or `time_zone` (the field of the job).
    pub fn field(&self) -> &'static str {
        self.part.name()
    }

    /// The field of the job with the error: `schedule` or `time_zone`.
    pub fn property(&self) -> &'static str {
        if self.part == Part::TimeZone { "time_zone" } else { "schedule" }
    }

    /// The position of the error in the text of [`Self::property`], in characters, from 1.
    pub fn column(&self) -> usize {
        self.column
    }

    /// The length of the error in characters. 0 if something is missing.
    pub fn length(&self) -> usize {
        self.length
    }

    /// The wrong text, cut to 40 characters.
    pub fn found(&self) -> &str {
        &self.found
    }

    /// The allowed text.
    pub fn allowed(&self) -> &str {
        &self.allowed
    }

    pub(super) fn advise(self, advice: String) -> ScheduleError {
        ScheduleError { advice: Some(advice.into()), ..self }
    }
}

impl fmt::Display for ScheduleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, column {}: found ", self.part.name(), self.column)?;
        if self.found.is_empty() {
            f.write_str("nothing")?
        } else {
            write!(f, "`{}`", self.found)?
        }
        write!(f, "; allowed: {}", self.allowed)?;
        self.advice.iter().try_for_each(|advice| write!(f, ". {advice}"))
    }
}

impl std::error::Error for ScheduleError {}

/// The error for the first character that a user can't see, or can't tell from a space.
pub(super) fn invisible(text: &str, part: Part) -> Option<ScheduleError> {
    let (at, c, name) = text.char_indices().find_map(|(at, c)| Some((at, c, invisible_name(c)?)))?;
    let error = Piece { full: text, start: at, end: at + c.len_utf8() }.error(part, "visible characters and ordinary spaces");
    let advice = format!("This is {name} (U+{:04X}). Delete it, or type the text again", u32::from(c));
    Some(ScheduleError { found: c.escape_unicode().to_string().into(), ..error }.advise(advice))
}

fn invisible_name(c: char) -> Option<&'static str> {
    Some(match c {
        ' '..='~' | '\t' | '\n' | '\x0c' | '\r' => return None,
        '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
        '\u{ad}' => "a soft hyphen",
        '\u{200b}' => "a zero-width space",
        '\u{feff}' => "a byte order mark",
        _ if c.is_control() => "a control character",
        _ if c.is_whitespace() => "a special space",
        // Fillers, the empty Braille pattern and variation selectors.
        '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{ffa0}' => "an invisible character",
        _ => return is_deceptive(c).then_some("an invisible character"),
    })
}

/// A part of the user's text with its position, for error messages.
#[derive(Clone, Copy)]
pub(super) struct Piece<'a> {
    full: &'a str,
    start: usize,
    end: usize,
}

impl<'a> Piece<'a> {
    pub(super) fn whole(full: &'a str) -> Piece<'a> {
        Piece { full, start: 0, end: full.len() }
    }

    pub(super) fn text(self) -> &'a str {
        &self.full[self.start..self.end]
    }

    pub(super) fn bytes(self) -> &'a [u8] {
        self.text().as_bytes()
    }

    pub(super) fn is_empty(self) -> bool {
        self.start == self.end
    }

    /// Splits off the first `length` bytes. `length` must be at a character boundary.
    pub(super) fn split_at(self, length: usize) -> (Piece<'a>, Piece<'a>) {
        let middle = self.start + length;
        (Piece { end: middle, ..self }, Piece { start: middle, ..self })
    }

    /// Splits at the first `separator` (an ASCII character).
    pub(super) fn split_once(self, separator: u8) -> Option<(Piece<'a>, Piece<'a>)> {
        let at = self.bytes().iter().position(|byte| *byte == separator)?;
        let (before, rest) = self.split_at(at);
        Some((before, rest.split_at(1).1))
    }

    /// Removes blanks (spaces, tabs, line ends) at both ends.
    pub(super) fn trim(self) -> Piece<'a> {
        let text = self.text();
        let start = self.start + (text.len() - text.trim_ascii_start().len());
        let end = start + text.trim_ascii().len();
        Piece { start, end, ..self }
    }

    /// Splits off the first word and the blanks after it. Both parts are empty if there is none.
    pub(super) fn split_word(self) -> (Piece<'a>, Piece<'a>) {
        let piece = self.trim();
        let length = piece.bytes().iter().position(u8::is_ascii_whitespace).unwrap_or(piece.end - piece.start);
        let (word, rest) = piece.split_at(length);
        (word, rest.trim())
    }

    /// This piece, extended to the end of `other`.
    pub(super) fn through(self, other: Piece<'a>) -> Piece<'a> {
        Piece { end: other.end.max(self.end), ..self }
    }

    pub(super) fn error(self, part: Part, allowed: impl Into<Cow<'static, str>>) -> ScheduleError {
        let visible = |c: char| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c };
        ScheduleError {
            part,
            column: self.full[..self.start].chars().count() + 1,
            length: self.text().chars().count(),
            found: self.text().chars().take(FOUND_CHARS_MAX).map(visible).collect(),
            allowed: allowed.into(),
            advice: None,
        }
    }
}

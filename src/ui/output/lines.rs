//! Splits output into numbered lines, and finds a text in a line.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use crate::ansi::{Style, paint};
use chrono_flow_model::limits::SEARCHED_CHARS_MAX;
use chrono_flow_model::text::alike::{folded, places};
use chrono_flow_model::{OutputPart, Stream};

/// A longer line is split into several rows.
pub(super) const LINE_BYTES_MAX: usize = 16 * 1024;

/// The beginning of a line. Its text form is `offset.line.style`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Place {
    /// The bytes of output before it.
    pub offset: u64,
    /// The number of the line.
    pub line: u64,
    style: Style,
}

impl Place {
    pub const START: Place = Place { offset: 0, line: 1, style: Style::PLAIN };
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.offset, self.line, self.style)
    }
}

impl FromStr for Place {
    type Err = ();

    fn from_str(text: &str) -> Result<Place, ()> {
        let mut parts = text.splitn(3, '.');
        let mut number = || parts.next().and_then(|number| number.parse().ok()).ok_or(());
        let (offset, line) = (number()?, number()?);
        Ok(Place { offset, line, style: parts.next().ok_or(())?.parse()? })
    }
}

pub(super) struct Row {
    pub place: Place,
    pub content: Content,
}

pub(super) enum Content {
    Line {
        stream: Stream,
        /// The original bytes. Most lines are skipped and never styled.
        bytes: Vec<u8>,
        /// If a line was split before this row: the end of the previous text.
        before: String,
    },
    /// This number of bytes was not kept.
    Dropped(u64),
}

impl Row {
    pub fn bytes(&self) -> usize {
        if let Content::Line { bytes, .. } = &self.content { bytes.len() } else { 0 }
    }

    pub fn spans(&self) -> Vec<(Style, String)> {
        let Content::Line { bytes, .. } = &self.content else { return Vec::new() };
        paint(&text_of(bytes), &mut { self.place.style })
    }

    /// Whether a match ends in this row. `text` must be folded.
    pub fn has(&self, text: &str) -> bool {
        match &self.content {
            Content::Line { bytes, before, .. } if before.is_empty() && !bytes.iter().any(|byte| *byte < b' ' && *byte != b'\n') => {
                !text.is_empty() && folded(&text_of(bytes)).contains(text)
            }
            _ => folded(&self.plain()).contains(text) && !self.places(text).is_empty(),
        }
    }

    /// The text that a reader sees. In a split line, it begins with the end of the previous row.
    pub fn plain(&self) -> String {
        self.spans().iter().fold(self.before().to_owned(), |text, (_, span)| text + span)
    }

    /// The position of this row's own text in `plain`.
    pub fn own_from(&self) -> usize {
        self.before().len()
    }

    /// The matches that end in this row, as positions in `plain`. `text` must be folded.
    pub fn places(&self, text: &str) -> Vec<Range<usize>> {
        if text.is_empty() {
            return Vec::new();
        }
        places(&self.plain(), text).into_iter().filter(|place| place.end > self.own_from()).collect()
    }

    fn before(&self) -> &str {
        if let Content::Line { before, .. } = &self.content { before } else { "" }
    }
}

/// A line without its line end.
fn text_of(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes.strip_suffix(b"\n").unwrap_or(bytes))
}

/// Turns parts into rows. The rows don't depend on where the parts end.
pub(super) struct Lines {
    /// The beginning of the current line, its text so far, and the end of the output so far.
    place: Place,
    open: Option<(Stream, Vec<u8>)>,
    offset: u64,
    /// If the previous row was split off: the end of its text.
    before: String,
}

impl Lines {
    pub fn new(from: Place) -> Lines {
        Lines { place: from, open: None, offset: from.offset, before: String::new() }
    }

    pub fn place(&self) -> Place {
        self.place
    }

    /// Adds the next part of the output. Gives the rows that it completes to `take`.
    pub fn push(&mut self, part: &OutputPart, mut take: impl FnMut(Row)) {
        if part.offset > self.offset || self.open.as_ref().is_some_and(|(stream, _)| *stream != part.stream) {
            self.close().into_iter().for_each(&mut take);
        }
        if part.offset > self.offset {
            take(Row { place: self.place, content: Content::Dropped(part.offset - self.offset) });
            self.place.offset = part.offset;
            self.before.clear();
        }
        self.offset = part.end();
        for mut piece in part.bytes.split_inclusive(|byte| *byte == b'\n') {
            while !piece.is_empty() {
                let (_, line) = self.open.get_or_insert_with(|| (part.stream, Vec::new()));
                let (now, later) = piece.split_at(piece.len().min(LINE_BYTES_MAX - line.len()));
                line.extend_from_slice(now);
                if line.ends_with(b"\n") || line.len() == LINE_BYTES_MAX {
                    self.close().into_iter().for_each(&mut take);
                }
                piece = later;
            }
        }
    }

    /// Ends the current line.
    pub fn close(&mut self) -> Option<Row> {
        let (stream, mut bytes) = self.open.take()?;
        let is_split = bytes.len() == LINE_BYTES_MAX && !bytes.ends_with(b"\n");
        // If a line is split inside a character, the character moves to the next line.
        let rest = if is_split { bytes.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len()) } else { 0 };
        if rest > 0 {
            self.open = Some((stream, bytes.split_off(LINE_BYTES_MAX - rest)));
        }
        let place = self.place;
        if bytes.contains(&b'\x1b') {
            paint(&text_of(&bytes), &mut self.place.style);
        }
        self.place.offset += bytes.len() as u64;
        self.place.line = place.line.saturating_add(1);
        let row = Row { place, content: Content::Line { stream, bytes, before: std::mem::take(&mut self.before) } };
        if is_split {
            let plain = row.plain();
            self.before = plain[plain.char_indices().nth_back(SEARCHED_CHARS_MAX).map_or(0, |(at, _)| at)..].to_owned();
        }
        Some(row)
    }
}

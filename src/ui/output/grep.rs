//! Finds all lines with a text in an output, and holds the findings of many outputs.

use chrono_flow_model::text::alike::folded;
use chrono_flow_model::{OutputPart, Run, Stream, UnixMs};

use super::lines::{Content, Lines, Place, Row};

/// A longer line is cut to about this length, and begins this far before its first match.
const EXCERPT_CHARS_MAX: usize = 400;
const EXCERPT_BEFORE_CHARS: usize = 100;

/// The result of a search in the output of many runs.
#[derive(Default)]
pub struct Findings {
    pub matches: Vec<RunMatches>,
    /// The amount that was searched.
    pub runs: u64,
    pub bytes: u64,
    /// The number of runs with dropped output, and of those with output that can't be read now.
    pub cut_runs: u64,
    pub unreadable_runs: u64,
    /// Some runs of both kinds.
    pub gaps: Vec<Gap>,
    /// If the search stopped early: the instant at which it stopped, and the cursor from which it goes on.
    pub stop: Option<(UnixMs, String)>,
    /// The database was down, so older runs are missing.
    pub is_from_ledger: bool,
}

pub struct RunMatches {
    pub run: Run,
    pub lines: Vec<Match>,
    /// More lines match, but only these were requested.
    pub has_more: bool,
}

#[derive(PartialEq, Debug)]
pub struct Match {
    pub line: u64,
    pub stream: Stream,
    /// Without terminal codes.
    pub text: String,
}

pub struct Gap {
    pub run: Run,
    /// Why the output can't be read. None if a part of it was dropped.
    pub error: Option<String>,
}

/// Searches one output that arrives in parts.
pub struct Grep {
    lines: Lines,
    found: Found,
}

struct Found {
    text: String,
    lines_max: usize,
    matches: Vec<Match>,
    /// The last row that was searched.
    last: Option<Place>,
    is_full: bool,
    has_dropped: bool,
}

impl Grep {
    /// Searches the rows after the one at `after`, until a match has no room among `lines_max`. It needs the output from that place on,
    /// because a match may begin in that row.
    pub fn new(text: &str, after: Option<Place>, lines_max: usize) -> Grep {
        let found = Found { text: folded(text), lines_max, matches: Vec::new(), last: after, is_full: false, has_dropped: false };
        Grep { lines: Lines::new(after.unwrap_or(Place::START)), found }
    }

    pub fn push(&mut self, part: &OutputPart) {
        self.lines.push(part, |row| self.found.add(&row));
    }

    /// Searches the last line, which has no line end.
    pub fn close(&mut self) {
        self.lines.close().iter().for_each(|row| self.found.add(row));
    }

    /// The place of the last row that was searched.
    pub fn last(&self) -> Option<Place> {
        self.found.last
    }

    /// Whether it has stopped before a match that had no room.
    pub fn is_full(&self) -> bool {
        self.found.is_full
    }

    pub fn has_dropped(&self) -> bool {
        self.found.has_dropped
    }

    pub fn into_matches(self) -> Vec<Match> {
        self.found.matches
    }
}

impl Found {
    fn add(&mut self, row: &Row) {
        if self.is_full || self.last.is_some_and(|last| row.place.line <= last.line) {
            return;
        }
        let Content::Line { stream, .. } = row.content else {
            self.has_dropped = true;
            return;
        };
        if row.has(&self.text) {
            if self.matches.len() == self.lines_max {
                self.is_full = true;
                return;
            }
            self.matches.push(Match { line: row.place.line, stream, text: excerpt(row, &self.text) });
        }
        self.last = Some(row.place);
    }
}

fn excerpt(row: &Row, text: &str) -> String {
    let plain = row.plain();
    if row.own_from() == 0 && plain.chars().nth(EXCERPT_CHARS_MAX).is_none() {
        return plain;
    }
    let first = row.places(text).first().map_or(0, |place| place.start);
    let begin = plain[..first].char_indices().nth_back(EXCERPT_BEFORE_CHARS - 1).map_or(0, |(at, _)| at);
    let end = plain[begin..].char_indices().nth(EXCERPT_CHARS_MAX).map_or(plain.len(), |(at, _)| begin + at);
    let dots = |is_cut: bool| if is_cut { "…" } else { "" };
    format!("{}{}{}", dots(begin > 0 || row.own_from() > 0), &plain[begin..end], dots(end < plain.len()))
}

//! The lines of an output that a page shows (a sheet). They are few, so the page stays small.
//!
//! A [`Search`] reads the output in order, and keeps the requested sheet. The beginning and the end of a sheet are [`Place`]s, from which
//! the next search can continue.

use std::collections::VecDeque;

use maud::{Markup, html};

use crate::ansi::Style;
use crate::widgets::plural;
use chrono_flow_model::text::alike::folded;
use chrono_flow_model::{OutputPart, Stream};

use super::lines::{Content, Lines, Place, Row};

/// Maximum number of lines in a sheet, and maximum size of their text.
const SHEET_LINES: usize = 500;
const SHEET_BYTES: usize = 48 * 1024;
/// How many lines are shown before the requested one.
const CONTEXT_LINES: usize = 8;
const LAST_LINES: usize = 16;

/// The requested lines.
#[derive(Clone, PartialEq, Debug)]
pub enum Goal {
    /// From the first place on.
    Here,
    /// The lines around this one.
    Line(u64),
    /// The lines before this one. If it does not exist, the last lines.
    Before(u64),
    /// The first line after `after` with this text. Ignores case and Unicode form.
    Text { text: String, after: u64 },
}

/// Searches for a sheet in output that arrives in parts.
pub struct Search {
    lines: Lines,
    kept: Kept,
}

/// The rows that may become the sheet.
struct Kept {
    goal: Goal,
    rows: VecDeque<Row>,
    /// The size of their text.
    bytes: usize,
    /// Whether the sheet has the requested line. From then on, lines are added until it is full.
    is_met: bool,
    /// The beginning of the first line after the sheet.
    next: Option<Place>,
    /// The matching line, and its number among all matches.
    found: Option<(u64, u64)>,
    matches: u64,
}

impl Search {
    pub fn new(from: Place, mut goal: Goal) -> Search {
        if let Goal::Text { text, .. } = &mut goal {
            *text = folded(text);
        }
        let kept = Kept { is_met: goal == Goal::Here, goal, rows: VecDeque::new(), bytes: 0, next: None, found: None, matches: 0 };
        Search { lines: Lines::new(from), kept }
    }

    /// Adds the next part of the output.
    pub fn push(&mut self, part: &OutputPart) {
        self.lines.push(part, |row| self.kept.add(row));
    }

    /// Whether the rest of the output is not needed. A search for text needs all of it, to count the matches.
    pub fn is_done(&self) -> bool {
        self.kept.next.is_some() && !matches!(self.kept.goal, Goal::Text { .. })
    }

    /// Whether there are matches only before the starting place.
    pub fn must_begin_anew(&self) -> bool {
        self.kept.found.is_none() && self.kept.matches > 0
    }

    /// `is_complete`: there will be no more output.
    pub fn finish(self, is_complete: bool) -> Sheet {
        let Search { mut lines, mut kept } = self;
        // While the run continues, the incomplete line is shown, and read again later.
        let end = lines.place();
        lines.close().into_iter().for_each(|row| kept.add(row));
        let end = if is_complete { lines.place() } else { end };
        let Kept { goal, rows, next, found, matches, .. } = kept;
        let text = if let Goal::Text { text, .. } = goal { text } else { String::new() };
        let begin = rows.front().map_or(lines.place(), |row| row.place);
        Sheet { begin, next, end: next.unwrap_or(end), rows: rows.into(), is_complete, text, found, matches }
    }
}

impl Kept {
    fn add(&mut self, row: Row) {
        let (line, was_met) = (row.place.line, self.is_met);
        match &self.goal {
            Goal::Line(wanted) => self.is_met |= line >= *wanted,
            Goal::Text { text, after } if row.has(text) => {
                self.matches += 1;
                if self.found.is_none() && line > *after {
                    self.found = Some((line, self.matches));
                    self.is_met = true;
                }
            }
            _ => {}
        }
        let is_full = self.rows.len() >= SHEET_LINES || self.bytes + row.bytes() > SHEET_BYTES && !self.rows.is_empty();
        let is_behind = was_met && is_full || matches!(self.goal, Goal::Before(end) if line >= end);
        if self.next.is_some() || is_behind {
            self.next.get_or_insert(row.place);
            return;
        }
        self.bytes += row.bytes();
        self.rows.push_back(row);
        // Until the requested line is found, keeps only as many lines as can be shown before it.
        let lines_max = if matches!(self.goal, Goal::Before(_)) { SHEET_LINES } else { CONTEXT_LINES };
        while !self.is_met && (self.rows.len() > lines_max || self.bytes > SHEET_BYTES && self.rows.len() > 1) {
            self.bytes -= self.rows.pop_front().map_or(0, |row| row.bytes());
        }
    }
}

/// Some consecutive lines.
pub struct Sheet {
    begin: Place,
    next: Option<Place>,
    /// The place from which new output is read.
    end: Place,
    rows: Vec<Row>,
    is_complete: bool,
    /// The searched text, the matching line, and its number among all matches.
    text: String,
    found: Option<(u64, u64)>,
    matches: u64,
}

impl Sheet {
    /// For example `1 of 12`, and the line from which the next search begins.
    pub fn found(&self) -> Option<(String, u64)> {
        let told = match self.found {
            _ if self.text.is_empty() => return None,
            None => "Not found".to_owned(),
            Some((_, index)) => format!("{index} of {}", self.matches),
        };
        Some((told, self.found.map_or(0, |(line, _)| line)))
    }
}

pub fn lines(sheet: &Sheet) -> Markup {
    html! {
        @if sheet.begin != Place::START { p.more { a.earlier href={ "?before=" (sheet.begin.line) } { "Earlier lines" } } }
        ol data-at=(sheet.begin) data-end=(sheet.end) {
            @for row in &sheet.rows {
                @let number = row.place.line;
                @match &row.content {
                    Content::Dropped(bytes) => { li.dropped { b { (bytes) (plural(*bytes, " byte is missing here", " bytes are missing here")) } } }
                    Content::Line { stream, .. } => {
                        li id={ "L" (number) } class=[class(*stream == Stream::Stderr, sheet.found.is_some_and(|(line, _)| line == number))] {
                            a href={ "#L" (number) } { (number) }
                            (marked(row, &sheet.text))
                        }
                    }
                }
            }
        }
        @if let Some(next) = sheet.next {
            p.more { a.later href={ "?at=" (next) } { "Later lines" } }
        } @else if !sheet.is_complete {
            p.more { "Waiting for more output" }
        } @else if sheet.rows.is_empty() {
            p.more { "The run has no output." }
        }
    }
}

/// The last lines of a sheet, without their numbers, and without blank ones at the end. None if all are blank.
pub fn last_lines(sheet: &Sheet) -> Option<Markup> {
    let end = sheet.rows.iter().rposition(|row| !row.plain().trim().is_empty())? + 1;
    Some(html! {
        pre {
            @for row in &sheet.rows[end.saturating_sub(LAST_LINES)..end] {
                @if let Content::Dropped(_) = row.content { "…" } @else { (marked(row, "")) } "\n"
            }
        }
    })
}

fn class(is_err: bool, is_found: bool) -> Option<&'static str> {
    match (is_err, is_found) {
        (false, false) => None,
        (true, false) => Some("err"),
        (false, true) => Some("now"),
        (true, true) => Some("err now"),
    }
}

/// The parts of a line, split where the searched text begins and ends.
fn marked(row: &Row, text: &str) -> Markup {
    let (spans, places) = (row.spans(), row.places(text));
    let is_marked = |at: usize| places.iter().any(|place| place.contains(&at));
    let (mut begin, mut pieces) = (row.own_from(), Vec::new());
    for (style, span) in &spans {
        let edges = places.iter().flat_map(|place| [place.start, place.end]);
        let inner = edges.filter(|edge| (begin + 1..begin + span.len()).contains(edge)).map(|edge| edge - begin);
        let mut cuts: Vec<usize> = inner.chain([0, span.len()]).collect();
        cuts.sort_unstable();
        cuts.dedup();
        pieces.extend(cuts.windows(2).map(|cut| (*style, &span[cut[0]..cut[1]], is_marked(begin + cut[0]))));
        begin += span.len();
    }
    html! { @for (style, text, is_marked) in pieces { (piece(style, text, is_marked)) } }
}

fn piece(style: Style, text: &str, is_marked: bool) -> Markup {
    html! {
        @if is_marked { mark class=[(style != Style::PLAIN).then(|| style.classes())] { (text) } }
        @else if style == Style::PLAIN { (text) }
        @else { span class=(style.classes()) { (text) } }
    }
}

#[cfg(test)]
mod tests {
    use super::super::lines::LINE_BYTES_MAX;
    use super::*;

    fn part(offset: u64, stream: Stream, text: &str) -> OutputPart {
        OutputPart { stream, bytes: text.as_bytes().to_vec(), offset }
    }

    fn look(parts: &[OutputPart], from: Place, goal: Goal) -> Sheet {
        let mut search = Search::new(from, goal);
        for part in parts.iter().filter(|part| part.end() > from.offset) {
            let cut = from.offset.saturating_sub(part.offset);
            search.push(&OutputPart { offset: part.offset + cut, bytes: part.bytes[cut as usize..].to_vec(), ..part.clone() });
        }
        search.finish(true)
    }

    fn numbers(sheet: &Sheet) -> (u64, u64) {
        (sheet.rows[0].place.line, sheet.rows[sheet.rows.len() - 1].place.line)
    }

    /// The lines `1\n2\n…`, split at arbitrary positions.
    fn counted(lines: u64) -> Vec<OutputPart> {
        let text: String = (1..=lines).map(|line| format!("line {line}\n")).collect();
        let cut = |(index, bytes): (usize, &[u8])| OutputPart { stream: Stream::Stdout, bytes: bytes.to_vec(), offset: index as u64 * 777 };
        text.as_bytes().chunks(777).enumerate().map(cut).collect()
    }

    #[test]
    fn colours_become_classes_text_stays_text_and_gaps_are_named() {
        let parts = [
            part(0, Stream::Stdout, "a\x1b[32mgood\x1b[0m <b>\nopen"),
            part(27, Stream::Stderr, "err\x1b[2J\x1b"),
            part(99, Stream::Stdout, "end\n"),
        ];
        let text = lines(&look(&parts, Place::START, Goal::Here)).into_string();
        assert!(text.contains("a<span class=\"a32\">good</span> &lt;b&gt;"), "{text}");
        assert!(text.contains("id=\"L3\" class=\"err\"") && text.contains("64 bytes are missing here"), "{text}");
        assert!(text.contains("id=\"L4\"") && !text.contains('\x1b'), "{text}");
        assert!(lines(&look(&[], Place::START, Goal::Here)).into_string().contains("has no output"));
    }

    #[test]
    fn every_line_of_a_long_output_is_reached_from_both_ends() {
        let parts = counted(3_000);
        let (mut from, mut expected) = (Place::START, 1);
        loop {
            let sheet = look(&parts, from, Goal::Here);
            assert_eq!(numbers(&sheet).0, expected);
            assert!(sheet.rows.len() <= SHEET_LINES);
            expected = numbers(&sheet).1 + 1;
            let Some(next) = sheet.next else { break };
            from = next.to_string().parse().unwrap();
        }
        assert_eq!(expected, 3_001);
        let mut before = u64::MAX;
        while before > 1 {
            let sheet = look(&parts, Place::START, Goal::Before(before));
            assert_eq!(numbers(&sheet).1, before.min(3_001) - 1);
            before = numbers(&sheet).0;
        }
    }

    #[test]
    fn a_line_or_a_text_is_found_with_its_context() {
        let parts = counted(3_000);
        assert_eq!(numbers(&look(&parts, Place::START, Goal::Line(1_234))).0, 1_226);
        assert_eq!(numbers(&look(&parts, Place::START, Goal::Line(9_999))).1, 3_000);
        let find = |after| look(&parts, Place::START, Goal::Text { text: "LINE 299".into(), after });
        assert_eq!(find(0).found(), Some(("1 of 11".into(), 299)));
        assert_eq!(find(299).found(), Some(("2 of 11".into(), 2_990)));
        assert_eq!(find(2_999).found(), Some(("Not found".into(), 0)));
        assert!(lines(&find(0)).into_string().contains("class=\"now\"><a href=\"#L299\">299</a><mark>line 299</mark></li>"));
        let coloured = [part(0, Stream::Stdout, "a \x1b[31mred\x1b[0m fox")];
        let text = lines(&look(&coloured, Place::START, Goal::Text { text: "ed f".into(), after: 0 })).into_string();
        assert!(text.contains("a <span class=\"a31\">r</span><mark class=\"a31\">ed</mark><mark> f</mark>ox"), "{text}");
    }

    #[test]
    fn an_endless_line_is_split_the_same_for_any_chunks_and_keeps_its_characters() {
        let text = "€".repeat(2 * LINE_BYTES_MAX);
        let cut = |size: usize| -> Vec<OutputPart> {
            let chunks = text.as_bytes().chunks(size).enumerate();
            chunks
                .map(|(index, bytes)| OutputPart { stream: Stream::Stdout, bytes: bytes.to_vec(), offset: (index * size) as u64 })
                .collect()
        };
        let shown = |size| lines(&look(&cut(size), Place::START, Goal::Here)).into_string();
        assert!(shown(text.len()) == shown(1_000) && shown(777) == shown(50_000));
        assert!(!shown(777).contains('\u{fffd}'));
        assert!(look(&cut(777), Place::START, Goal::Here).next.is_some(), "a sheet is full after some bytes, too");
    }

    #[test]
    fn an_incomplete_line_is_read_again_while_the_run_continues() {
        let mut search = Search::new(Place::START, Goal::Before(u64::MAX));
        search.push(&part(0, Stream::Stdout, "one\ntw"));
        let sheet = search.finish(false);
        assert_eq!((sheet.rows.len(), sheet.end.offset, sheet.end.line), (2, 4, 2));
        assert!(lines(&sheet).into_string().contains("Waiting for more"));
        for bad in ["", "1", "1.2", "1.2.0.0", "-1.2.0.0.0", "1.2.77.0.0", "99999999999999999999.1.0.0.0"] {
            assert_eq!(bad.parse::<Place>(), Err(()), "{bad}");
        }
    }
}

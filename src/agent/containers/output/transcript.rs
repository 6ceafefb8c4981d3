//! Joins several readings of one log, so that each byte appears once, and each loss has a mark. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::containers::plan::FIRST_LINE;
use crate::containers::service::Entry;
use crate::output::mask::{Mask, MaskState, Secrets};
use chrono_flow_model::{Stream, UnixMs};

const SECOND_NS: i64 = 1_000_000_000;
const ROTATED: &str = "the log of the container was rotated";

/// A place in one stream: a time, and the number of bytes with that time.
type Cursor = (i64, u64);

/// The part of a log that is stored. A format.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Position {
    cursors: [Cursor; 2],
    is_within_line: [bool; 2],
    /// The size of the masked output up to there.
    bytes: u64,
    pub has_gap: bool,
}

/// The sign that a log still has its beginning.
#[derive(Clone, Copy, PartialEq)]
pub enum Beginning {
    Assumed,
    FirstLine,
    /// Its first entry is no later than this.
    By {
        at_ns: i64,
    },
}

/// The files of a rotated log, each by the time of its first entry. The last entries of the file before can have later times.
#[derive(Default)]
struct Files {
    newest: Option<i64>,
    /// No entry has reached their time.
    ahead: Vec<i64>,
    /// No entry has had exactly their time. That stays so if a file was skipped, or begins within a line.
    unmet: BTreeSet<i64>,
}

impl Files {
    /// Whether this entry may be the first of a file.
    fn cross(&mut self, at_ns: i64) -> bool {
        let reached = self.ahead.extract_if(.., |file_ns| *file_ns <= at_ns).count();
        self.unmet.remove(&at_ns) || reached > 0
    }

    /// Whether a file has begun before this entry, and without an entry of its own.
    fn pass(&mut self, at_ns: i64) -> bool {
        self.ahead.extract_if(.., |file_ns| *file_ns < at_ns).count() > 0
    }
}

pub struct Transcript {
    files: Files,
    /// The latest entry while a file is ahead. A kubelet joins the open line of one file to the first line of the next, under the
    /// older time. Only the following entry shows that, and the mark belongs before such a line.
    held: Option<Entry>,
    position: Position,
    beginning: Beginning,
    /// The text that ends a whole log, until it has come.
    last_line: Option<String>,
    /// Those of the current reading. None before its first entry.
    cursors: Option<[Cursor; 2]>,
    /// Those of the position, before the current reading.
    known_end: [Cursor; 2],
    mask: Option<Mask>,
    /// The last process has stored so many bytes beyond its position.
    surplus: u64,
    parts: Vec<(Stream, Vec<u8>)>,
}

impl Transcript {
    pub fn new(position: Position, stored_bytes: u64, beginning: Beginning, secrets: Arc<Secrets>) -> Transcript {
        let mask = Mask::resume(secrets, MaskState::default());
        let surplus = stored_bytes.saturating_sub(position.bytes);
        let mut transcript = Transcript {
            files: Files::default(),
            held: None,
            position,
            beginning,
            last_line: None,
            cursors: None,
            known_end: position.cursors,
            mask,
            surplus,
            parts: Vec::new(),
        };
        if stored_bytes < position.bytes {
            transcript.position.bytes = stored_bytes;
            transcript.gap("the worker has lost it in a restart");
        }
        transcript
    }

    fn latest_ns(&self) -> Option<i64> {
        self.position.cursors.iter().map(|(at_ns, _)| *at_ns).max().filter(|at_ns| *at_ns > 0)
    }

    /// Begins a reading, and returns its Unix time. It overlaps the last one, which proves that nothing lies between them.
    pub fn reopen(&mut self) -> Option<i64> {
        self.cursors = None;
        self.known_end = self.position.cursors;
        // Docker gives all pieces of a long line the time of the first.
        let open_lines = self.position.cursors.iter().zip(self.position.is_within_line).filter(|(_, is_within)| *is_within);
        open_lines.map(|((at_ns, _), _)| *at_ns).min().or(self.latest_ns()).map(|at_ns| at_ns / SECOND_NS - 1)
    }

    /// A log without a first line gets a mark, unless it has an entry by this time.
    pub fn doubt_beginning(&mut self, unless_by: UnixMs) {
        if self.beginning == Beginning::Assumed {
            self.beginning = Beginning::By { at_ns: unless_by.0 * 1_000_000 };
        }
    }

    pub fn expect_last_line(&mut self, text: String) {
        self.last_line = Some(text);
    }

    pub fn lacks_last_line(&self) -> bool {
        self.last_line.is_some()
    }

    pub fn bytes(&self) -> u64 {
        self.position.bytes
    }

    /// Takes the time of the first entry in the newest file, before any entry of that file.
    pub fn see_file(&mut self, at_ns: i64) {
        let is_new = self.files.newest.replace(at_ns).map_or(Some(at_ns) > self.latest_ns(), |known_ns| at_ns != known_ns);
        if is_new {
            self.files.ahead.push(at_ns);
            self.files.unmet.insert(at_ns);
        }
    }

    pub fn push(&mut self, entry: Entry) {
        if self.held.is_some() && self.files.pass(entry.at_ns) {
            self.gap(ROTATED);
        }
        self.append_held();
        if self.files.ahead.iter().any(|file_ns| *file_ns > entry.at_ns) {
            self.held = Some(entry);
        } else {
            self.append(entry);
        }
    }

    /// No later entry can clear the held one now.
    pub fn end_reading(&mut self) {
        if self.held.is_some() {
            self.gap(ROTATED);
            self.append_held();
        }
    }

    fn append_held(&mut self) {
        if let Some(entry) = self.held.take() {
            self.append(entry);
        }
    }

    fn append(&mut self, entry: Entry) {
        let is_first = self.latest_ns().is_none();
        let is_first_line = is_first && self.beginning == Beginning::FirstLine && entry.bytes.trim_ascii_end() == FIRST_LINE.as_bytes();
        let connects = match (self.latest_ns(), self.beginning) {
            _ if self.cursors.is_some() => true,
            (Some(at_ns), _) | (None, Beginning::By { at_ns }) => entry.at_ns <= at_ns,
            (None, Beginning::FirstLine) => is_first_line,
            (None, Beginning::Assumed) => true,
        };
        if self.files.cross(entry.at_ns) || !connects {
            self.gap(self.rotation());
        }
        // The output before it may lack a line break.
        let own_bytes = self.last_line.take_if(|text| entry.bytes.ends_with(text.as_bytes())).map_or(0, |text| text.len());
        let index = usize::from(entry.stream == Stream::Stderr);
        let cursor = &mut self.cursors.get_or_insert_default()[index];
        // If the clock was set back, the latest time goes on counting.
        let (at_ns, before) = (*cursor).max((entry.at_ns, 0));
        *cursor = (at_ns, before + entry.bytes.len() as u64);
        let stored = &mut self.position.cursors[index];
        if *cursor <= *stored {
            return;
        }
        let known = if stored.0 == at_ns { stored.1.saturating_sub(before) } else { 0 };
        *stored = *cursor;
        self.position.is_within_line[index] = !entry.bytes.ends_with(b"\n");
        let new = entry.bytes.get(known as usize..entry.bytes.len() - own_bytes).unwrap_or_default();
        match &mut self.mask {
            _ if is_first_line => {}
            None => self.keep(entry.stream, new),
            Some(mask) => {
                let shown = mask.push(entry.stream, new);
                self.keep(entry.stream, &shown);
            }
        }
    }

    /// Whether this reading has ended where the earlier ones did. None if it was empty. For a log with one stream.
    pub fn has_same_end(&self) -> Option<bool> {
        self.cursors.map(|cursors| cursors == self.known_end)
    }

    /// Ends the last reading. `was_followed`: the one before it lasted to the end of the container.
    pub fn finish(&mut self, was_followed: bool) {
        let expects_entries = if self.latest_ns().is_some() { !was_followed } else { self.beginning != Beginning::Assumed };
        if self.cursors.is_none() && expects_entries {
            self.gap(self.rotation());
        }
        for stream in [Stream::Stdout, Stream::Stderr] {
            let rest = self.mask.as_mut().map(|mask| mask.finish(stream)).unwrap_or_default();
            self.keep(stream, &rest);
        }
    }

    fn rotation(&self) -> &'static str {
        let is_guess = self.latest_ns().is_none() && matches!(self.beginning, Beginning::By { .. });
        if is_guess { "the worker has not seen the log begin, and a kubelet keeps only the newest 10 MiB" } else { ROTATED }
    }

    pub fn gap(&mut self, why: &str) {
        self.position.bytes += std::mem::take(&mut self.surplus);
        self.position.has_gap = true;
        if let Some(mask) = &mut self.mask {
            mask.set_state(MaskState::AFTER_GAP);
        }
        self.keep(Stream::Stderr, format!("\n[chrono-flow: output may be missing here: {why}]\n").as_bytes());
    }

    fn keep(&mut self, stream: Stream, bytes: &[u8]) {
        self.position.bytes += bytes.len() as u64;
        let known = self.surplus.min(bytes.len() as u64);
        self.surplus -= known;
        match (&bytes[known as usize..], self.parts.last_mut()) {
            ([], _) => {}
            (new, Some((last, part))) if *last == stream => part.extend_from_slice(new),
            (new, _) => self.parts.push((stream, new.to_vec())),
        }
    }

    /// The new output, and whether any output has had a gap.
    pub fn take(&mut self) -> (Vec<(Stream, Vec<u8>)>, bool) {
        (std::mem::take(&mut self.parts), self.position.has_gap)
    }

    /// None in the middle of a possible secret, which must not be written to disk.
    pub fn position(&self) -> Option<Position> {
        self.mask.as_ref().is_none_or(Mask::holds_nothing).then_some(self.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: [(i64, &str); 6] = [(5, "one\n"), (5, "one\n"), (6, "a sec"), (6, "ret\n"), (4, "set back\n"), (9, "end")];

    fn transcript(position: Position, stored: &str, beginning: Beginning) -> Transcript {
        Transcript::new(position, stored.len() as u64, beginning, Secrets::of(vec!["secret".into()]))
    }

    fn read(transcript: &mut Transcript, log: &[(i64, &'static str)]) -> String {
        transcript.reopen();
        for (at_ns, text) in log {
            transcript.push(Entry { at_ns: *at_ns, stream: Stream::Stdout, bytes: (*text).into() });
        }
        transcript.end_reading();
        transcript.take().0.into_iter().map(|(_, bytes)| String::from_utf8(bytes).unwrap()).collect()
    }

    #[test]
    fn no_reconnection_and_no_crash_doubles_or_loses_a_byte() {
        for crash in 0..=LOG.len() {
            for saved in 0..=crash {
                let mut first = transcript(Position::default(), "", Beginning::Assumed);
                let mut stored = read(&mut first, &LOG[..saved]);
                let position = first.position().unwrap_or_default();
                stored += &read(&mut first, &LOG[..crash]);
                stored += &read(&mut transcript(position, &stored, Beginning::Assumed), &LOG);
                assert_eq!(stored, "one\none\na ***\nset back\nend", "{saved}, {crash}");
            }
        }
    }

    #[test]
    fn only_two_readings_that_agree_show_the_end() {
        let mut transcript = transcript(Position::default(), "", Beginning::Assumed);
        for (part, is_same) in [(0..2, Some(false)), (0..1, Some(false)), (0..6, Some(false)), (0..0, None), (2..6, Some(true))] {
            read(&mut transcript, &LOG[part]);
            assert_eq!(transcript.has_same_end(), is_same);
        }
    }

    #[test]
    fn the_last_line_is_hidden_and_counts_also_after_a_restart() {
        let mut position = Position::default();
        for (stored, new) in [("", "open"), ("open", "")] {
            let mut transcript = transcript(position, stored, Beginning::Assumed);
            transcript.expect_last_line("END\n".into());
            assert!(transcript.lacks_last_line());
            assert_eq!(read(&mut transcript, &[(1, "openEND\n")]), new);
            assert!(!transcript.lacks_last_line());
            position = transcript.position().unwrap();
        }
    }

    #[test]
    fn a_reading_begins_before_a_line_that_has_not_ended() {
        let mut transcript = transcript(Position::default(), "", Beginning::Assumed);
        read(&mut transcript, &[(10 * SECOND_NS, "50 %\r")]);
        transcript.push(Entry { at_ns: 60 * SECOND_NS, stream: Stream::Stderr, bytes: "warning\n".into() });
        assert_eq!(transcript.reopen(), Some(9));
    }

    #[test]
    fn a_new_file_is_marked_also_if_its_times_overlap_or_it_is_skipped() {
        let mark = format!("\n[chrono-flow: output may be missing here: {ROTATED}]\n");
        let mut transcript = Transcript::new(Position::default(), 0, Beginning::Assumed, Secrets::of(Vec::new()));
        read(&mut transcript, &[(1, "a")]);
        for (file_ns, log, expected) in [
            (1, &[(1, "a"), (2, "b")][..], "b"),
            (4, &[(2, "b"), (3, "c"), (4, "d")], "c|d"),
            (4, &[(4, "d"), (7, "e")], "e"),
            (6, &[(6, "unseen"), (8, "f")], "|f"),
            (9, &[(8, "f"), (20, "g"), (21, "h")], "|gh"),
        ] {
            transcript.see_file(file_ns);
            assert_eq!(read(&mut transcript, log).replace(&mark, "|"), expected);
        }
    }

    #[test]
    fn a_line_that_is_joined_from_two_files_comes_after_the_mark() {
        let mark = format!("\n[chrono-flow: output may be missing here: {ROTATED}]\n");
        for (log, expected) in [
            (&[(2, "b"), (3, "joined"), (6, "c")][..], "b|joinedc"),
            (&[(2, "b"), (3, "whole"), (5, "c")], "bwhole|c"),
            (&[(2, "b"), (3, "last")], "b|last"),
        ] {
            let mut transcript = Transcript::new(Position::default(), 0, Beginning::Assumed, Secrets::of(Vec::new()));
            read(&mut transcript, &[(1, "a")]);
            transcript.see_file(5);
            assert_eq!(read(&mut transcript, &[&[(1, "a")], log].concat()).replace(&mark, "|"), expected);
        }
    }

    #[test]
    fn a_rotation_is_marked_also_before_the_first_reading() {
        let mut whole = transcript(Position::default(), "", Beginning::FirstLine);
        assert_eq!(read(&mut whole, &[(1, FIRST_LINE), LOG[0]]), "one\n");
        assert!(read(&mut whole, &LOG[3..4]).ends_with("was rotated]\n***\n"));
        assert!(read(&mut transcript(Position::default(), "", Beginning::FirstLine), &LOG).contains("may be missing"));
    }
}

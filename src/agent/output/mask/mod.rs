//! Removes secrets from the output of a command before it is stored, logged or sent.
//!
//! - `forms`: the texts that give a secret away. `parts` finds the credentials inside of one.
//! - `finder` searches for them. `secrets` shares a finder between runs, and builds a large one aside.
//! - `values` checks the file `$CHRONO_FLOW_VALUES`.
//!
//! Invariants:
//! - The result does not depend on how the output is cut: a possible beginning of a secret is held back until the next bytes or the end.
//! - The work for a byte has a limit that no secret can raise. The output is searched as it is, and once for each kind of escape in it.
//! - Matches that overlap become one `***`.
//!
//! Does not find other forms of a secret, such as base64.

mod finder;
mod forms;
mod parts;
mod secrets;
#[cfg(test)]
mod tests;
mod values;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use chrono_flow_model::Stream;
use chrono_flow_model::secrets::escapes::{Escaping, MASK};

use finder::Finder;
pub use parts::is_credential;
pub use secrets::Secrets;
pub use values::read_values;

/// The secrets of a run. Set before its command starts.
pub type SecretsSlot = Arc<OnceLock<Arc<Secrets>>>;

pub struct Mask {
    secrets: SecretsSlot,
    streams: [Held; 2],
}

/// The state of a mask for each stream. It moves with the pipes between worker and guardian, so it is a frozen format.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct MaskState {
    /// The bytes that may be the beginning of a secret.
    held: [Vec<u8>; 2],
    /// Output was lost, so the next bytes may be the end of a secret.
    is_after_gap: [bool; 2],
}

impl MaskState {
    pub const AFTER_GAP: MaskState = MaskState { held: [Vec::new(), Vec::new()], is_after_gap: [true; 2] };
}

/// The output of one stream that can't be shown yet. All numbers are places in `bytes`.
#[derive(Default)]
struct Held {
    bytes: Vec<u8>,
    is_after_gap: bool,
    /// The search of the bytes as they are goes on here.
    plain_from: usize,
    /// The same for each escaping. Each has its own place, because a search must not begin within an escape.
    escaped_from: [usize; Escaping::ALL.len()],
    matches: Vec<Range<usize>>,
    /// The last `***` stands for the bytes up to here, too.
    covered: usize,
}

impl Mask {
    pub fn new(secrets: SecretsSlot) -> Mask {
        Mask { secrets, streams: Default::default() }
    }

    /// Continues the work of another process. None if there is nothing to mask.
    pub fn resume(secrets: Arc<Secrets>, state: MaskState) -> Option<Mask> {
        if secrets.texts().is_empty() {
            return None;
        }
        let mut mask = Mask::new(Arc::new(secrets.into()));
        mask.set_state(state);
        Some(mask)
    }

    pub fn secrets(&self) -> Option<&Secrets> {
        self.secrets.get().map(Arc::as_ref)
    }

    /// The state for another process.
    pub fn state(&self) -> MaskState {
        // The format has no place for matches. So if the bytes begin within one, they count as the end of a secret.
        let begins_in_match = |held: &Held| held.covered > 0 || held.matches.iter().any(|found| found.start == 0);
        MaskState {
            held: self.streams.each_ref().map(|held| held.bytes.clone()),
            is_after_gap: self.streams.each_ref().map(|held| held.is_after_gap || begins_in_match(held)),
        }
    }

    pub fn set_state(&mut self, state: MaskState) {
        for ((held, bytes), is_after_gap) in self.streams.iter_mut().zip(state.held).zip(state.is_after_gap) {
            *held = Held { bytes, is_after_gap, ..Held::default() };
        }
    }

    pub fn holds_nothing(&self) -> bool {
        self.streams.iter().all(|held| held.bytes.is_empty())
    }

    /// Adds output. Returns the part that can be shown now.
    pub fn push(&mut self, stream: Stream, bytes: &[u8]) -> Vec<u8> {
        self.take(stream, bytes, false)
    }

    /// Ends the output. Returns the rest of it.
    pub fn finish(&mut self, stream: Stream) -> Vec<u8> {
        self.take(stream, &[], true)
    }

    fn take(&mut self, stream: Stream, bytes: &[u8], is_end: bool) -> Vec<u8> {
        let held = &mut self.streams[usize::from(stream == Stream::Stderr)];
        held.bytes.extend_from_slice(bytes);
        if held.bytes.is_empty() {
            return Vec::new();
        }
        let Some(finder) = self.secrets.get().and_then(|secrets| secrets.finder()) else { return std::mem::take(&mut held.bytes) };
        if held.is_after_gap && !held.search_after_gap(finder, is_end) {
            return Vec::new();
        }
        let undecided_from = held.search(finder, is_end);
        held.release(if is_end { held.bytes.len() } else { undecided_from })
    }
}

impl Held {
    /// Notes the end of a secret at the beginning of the bytes. Returns false if that needs more bytes.
    fn search_after_gap(&mut self, finder: &Finder, is_end: bool) -> bool {
        let Some(mut length) = finder.leading_end(&self.bytes, is_end) else { return false };
        for plain in Escaping::ALL.iter().filter_map(|escaping| escaping.undo(&self.bytes, is_end)) {
            let Some(plain_length) = finder.leading_end(&plain.bytes, is_end) else { return false };
            length = length.max(plain.origin(plain_length));
        }
        if length > 0 {
            self.matches.push(0..length);
        }
        self.is_after_gap = false;
        true
    }

    /// Notes the new matches. Returns the first place at which a further one may begin.
    fn search(&mut self, finder: &Finder, is_end: bool) -> usize {
        let from = self.plain_from;
        let found = finder.search(&self.bytes[from..]);
        self.matches.extend(found.matches.iter().map(|found| from + found.start..from + found.end));
        self.plain_from += found.undecided_from;

        for (escaping, from) in Escaping::ALL.iter().zip(&mut self.escaped_from) {
            let Some(plain) = escaping.undo(&self.bytes[*from..], is_end) else {
                // Without an escape, the search above has seen the same bytes.
                *from = self.plain_from.max(*from);
                continue;
            };
            let found = finder.search(&plain.bytes);
            self.matches.extend(found.matches.iter().map(|found| *from + plain.origin(found.start)..*from + plain.origin(found.end)));
            *from += plain.origin(found.undecided_from);
        }
        self.escaped_from.into_iter().fold(self.plain_from, usize::min)
    }

    /// Removes the bytes before `until`, and returns them with their matches replaced.
    fn release(&mut self, until: usize) -> Vec<u8> {
        self.matches.sort_by_key(|found| found.start);
        self.matches.dedup();
        let begun = self.matches.partition_point(|found| found.start < until);
        let (mut shown, mut at) = (Vec::with_capacity(until), self.covered);
        for found in self.matches.drain(..begun) {
            if found.start >= at {
                shown.extend_from_slice(&self.bytes[at..found.start]);
                shown.extend_from_slice(MASK.as_bytes());
            }
            at = at.max(found.end);
        }
        shown.extend_from_slice(&self.bytes[at.min(until)..until]);

        // The places count from the new beginning.
        self.bytes.drain(..until);
        self.covered = at.saturating_sub(until);
        self.plain_from = self.plain_from.saturating_sub(until);
        self.escaped_from = self.escaped_from.map(|from| from.saturating_sub(until));
        for found in &mut self.matches {
            *found = found.start - until..found.end - until;
        }
        shown
    }
}

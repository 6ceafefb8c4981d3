//! Removes secrets from the output of a command before it is stored, logged or sent. Finds a secret even if it arrives in several pieces: a
//! possible beginning of a secret is held back until the next piece or the end.
//!
//! Does not find other forms of a secret, such as base64.

use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use chrono_flow_model::Stream;

const MASK: &[u8] = b"***";
/// If a secret has several lines, such as a key, each line of at least this length is masked separately, too.
const LINE_BYTES_MIN: usize = 8;

/// The secrets of a run, longest first. Set before its command starts.
pub type Secrets = Arc<OnceLock<Vec<Vec<u8>>>>;

/// Sorts the texts to mask into the order of the search.
pub fn in_order(secrets: &[String]) -> Vec<Vec<u8>> {
    let lines = secrets.iter().flat_map(|secret| secret.lines()).map(str::trim).filter(|line| line.len() >= LINE_BYTES_MIN);
    let whole = secrets.iter().map(String::as_str).chain(lines);
    // Without quotes, a shell drops the blanks around a value, and joins its words by one blank.
    let forms =
        whole.flat_map(|text| [text.to_owned(), text.trim().to_owned(), text.split_ascii_whitespace().collect::<Vec<_>>().join(" ")]);
    let mut all: Vec<Vec<u8>> = forms.flat_map(as_shells_quote).filter(|text| !text.is_empty()).map(String::into_bytes).collect();
    all.sort_by(|one, other| other.len().cmp(&one.len()).then(one.cmp(other)));
    all.dedup();
    all
}

/// A text, and its forms between the quotes of `set -x`, `set` and `export -p`.
fn as_shells_quote(text: String) -> [String; 4] {
    let in_double_quotes =
        ['\\', '"', '$', '`'].into_iter().fold(text.clone(), |text, special| text.replace(special, &format!("\\{special}")));
    [text.replace('\'', r"'\''"), text.replace('\'', r#"'"'"'"#), in_double_quotes, text]
}

pub struct Mask {
    secrets: Secrets,
    pub state: MaskState,
}

/// The state of a mask for each stream. It moves with the pipes between worker and guardian.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct MaskState {
    /// The bytes that may be the beginning of a secret.
    held: [Vec<u8>; 2],
    /// Output was lost, so the next bytes may be the end of a secret.
    is_after_gap: [bool; 2],
}

impl MaskState {
    pub const AFTER_GAP: MaskState = MaskState { held: [Vec::new(), Vec::new()], is_after_gap: [true; 2] };

    pub fn holds_nothing(&self) -> bool {
        self.held.iter().all(Vec::is_empty)
    }
}

impl Mask {
    pub fn new(secrets: Secrets) -> Mask {
        Mask { secrets, state: MaskState::default() }
    }

    /// Continues the work of another process. None if there is nothing to mask.
    pub fn resume(secrets: Vec<Vec<u8>>, state: MaskState) -> Option<Mask> {
        (!secrets.is_empty()).then(|| Mask { secrets: Arc::new(secrets.into()), state })
    }

    pub fn secrets(&self) -> Vec<Vec<u8>> {
        self.secrets.get().cloned().unwrap_or_default()
    }

    /// Adds output. Returns the part that can be shown now.
    pub fn push(&mut self, stream: Stream, bytes: &[u8]) -> Vec<u8> {
        self.state.held[index(stream)].extend_from_slice(bytes);
        self.take(stream, false)
    }

    /// Ends the output. Returns the rest of it.
    pub fn finish(&mut self, stream: Stream) -> Vec<u8> {
        self.take(stream, true)
    }

    fn take(&mut self, stream: Stream, is_end: bool) -> Vec<u8> {
        let secrets = self.secrets.get().map_or(&[][..], Vec::as_slice);
        let held = &mut self.state.held[index(stream)];
        if secrets.is_empty() {
            return std::mem::take(held);
        }
        let (mut shown, mut at) = (Vec::with_capacity(held.len()), 0);
        if self.state.is_after_gap[index(stream)] {
            let ends = secrets.iter().flat_map(|secret| (0..secret.len()).map(|cut| &secret[cut..]));
            if !is_end && ends.clone().any(|end| end.len() > held.len() && end.starts_with(held)) {
                return shown;
            }
            self.state.is_after_gap[index(stream)] = false;
            if let Some(length) = ends.filter(|end| held.starts_with(end)).map(<[u8]>::len).max() {
                shown.extend_from_slice(MASK);
                at = length;
            }
        }
        while let Some(rest) = held.get(at..).filter(|rest| !rest.is_empty()) {
            let mut alike = secrets.iter().filter(|secret| secret.first() == rest.first());
            if !is_end && alike.clone().any(|secret| secret.len() > rest.len() && secret.starts_with(rest)) {
                break;
            }
            match alike.find(|secret| rest.starts_with(secret)) {
                Some(secret) => {
                    shown.extend_from_slice(MASK);
                    at += secret.len();
                }
                None => {
                    shown.push(rest[0]);
                    at += 1;
                }
            }
        }
        held.drain(..at);
        shown
    }
}

fn index(stream: Stream) -> usize {
    usize::from(stream == Stream::Stderr)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(secrets: &[&str]) -> Mask {
        let secrets: Vec<String> = secrets.iter().map(|secret| (*secret).to_owned()).collect();
        Mask::new(Arc::new(OnceLock::from(in_order(&secrets))))
    }

    #[test]
    fn a_secret_is_masked_however_its_output_is_cut() {
        let text = "a hunter2 b hunter22 hunt hunter2hunter2 hunte";
        for size in 1..=text.len() {
            let mut mask = mask(&["hunter2", "hunter22"]);
            let mut shown: Vec<u8> = text.as_bytes().chunks(size).flat_map(|piece| mask.push(Stream::Stdout, piece)).collect();
            shown.extend(mask.finish(Stream::Stdout));
            assert_eq!(String::from_utf8(shown).unwrap(), "a *** b *** hunt ****** hunte", "in pieces of {size}");
        }
    }

    #[test]
    fn the_end_of_a_secret_is_masked_after_a_gap() {
        for (cut, size) in (0..7).flat_map(|cut| (1..9).map(move |size| (cut, size))) {
            let mut mask = Mask { state: MaskState::AFTER_GAP, ..mask(&["hunter2"]) };
            let shown: Vec<u8> = b"hunter2 er2 hunter2"[cut..].chunks(size).flat_map(|piece| mask.push(Stream::Stdout, piece)).collect();
            assert_eq!(shown, b"*** er2 ***");
        }
    }

    #[test]
    fn streams_are_masked_separately_and_other_text_is_not_delayed() {
        let mut mask = mask(&["secret"]);
        assert_eq!(mask.push(Stream::Stdout, b"x sec"), b"x ");
        assert_eq!(mask.push(Stream::Stderr, b"ret y"), b"ret y");
        assert_eq!(mask.push(Stream::Stdout, b"ret"), b"***");
    }

    #[test]
    fn a_secret_is_masked_with_and_without_its_blanks() {
        let mut mask = mask(&[" open  sesame "]);
        assert_eq!(mask.push(Stream::Stdout, b"[ open  sesame ][open  sesame][open sesame]"), b"[***][***][***]");
    }

    #[test]
    fn each_line_of_a_key_is_masked_by_itself() {
        let mut mask = mask(&["-----BEGIN-----\nabcdefghijk\nxyz"]);
        assert_eq!(mask.push(Stream::Stdout, b"abcdefghijk\nxyz\n"), b"***\nxyz\n");
    }
}

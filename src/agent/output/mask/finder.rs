//! Finds any number of texts in one pass, with an Aho-Corasick automaton. Pure.
//!
//! It looks for the pieces of a long text one by one. They overlap, so their matches join. No state of the automaton is deeper than a
//! piece, which limits the bytes that a mask holds back and reads again, and the matches that a state lists.

use std::ops::Range;

use aho_corasick::automaton::{Automaton, StateID};
use aho_corasick::nfa::{contiguous, noncontiguous};
use aho_corasick::{Anchored, BuildError};

pub(super) const PIECE_BYTES_MAX: usize = 64;
/// A bit beside the depth of a state: more bytes can lead to a deeper one.
const GOES_ON: u8 = 0x80;
/// The bytes of one sample.
const WORD_BYTES: usize = 8;
/// With this many bits, about 1 of 500 samples passes the filter by chance.
const FILTER_BITS_PER_PIECE: usize = 512;
const FILTER_BITS_MAX: usize = 1 << 23;
/// The automaton hands back to the filter only from a state of at most this depth, because those bytes are read again.
const SHALLOW: usize = 2;

pub(super) struct Finder {
    pieces: Vec<Vec<u8>>,
    automaton: contiguous::NFA,
    start: StateID,
    /// By state: how many of the last bytes are the beginning of a piece, and `GOES_ON`.
    depths: Vec<u8>,
    filter: Filter,
}

pub(super) struct Found {
    pub matches: Vec<Range<usize>>,
    /// The bytes from here to the end may be the beginning of a further match.
    pub undecided_from: usize,
}

/// Skips the output in which no piece begins, several times as fast as the automaton reads it. It takes a sample every few bytes, and has
/// two bits for each sample that the beginning of a piece can give (a Bloom filter).
struct Filter {
    bits: Vec<u64>,
    stride: usize,
    /// The bytes of a word that belong to its sample.
    sample_mask: u64,
    hash_shift: u32,
}

impl Finder {
    /// None without a text.
    pub fn new(texts: &[Vec<u8>]) -> Option<Finder> {
        let folded = |piece: &[u8]| Vec::from_iter(piece.iter().copied().map(fold));
        let mut pieces = Vec::from_iter(texts.iter().flat_map(|text| pieces_of(text)).map(folded));
        // The automaton would list each duplicate in every state that ends with it.
        pieces.sort_unstable();
        pieces.dedup();
        let filter = Filter::new(&pieces)?;
        // The limits are 2^31 states and words. The secrets of a run are smaller by orders of magnitude.
        let (automaton, start) = build(&pieces).expect("the automaton is within its limits");
        let mut depths = vec![0; start.as_usize() + 1];
        for piece in &pieces {
            let mut state = start;
            for (depth, byte) in (1..).zip(piece) {
                depths[state.as_usize()] |= GOES_ON;
                state = automaton.next_state(Anchored::No, state, *byte);
                depths.resize(depths.len().max(state.as_usize() + 1), 0);
                depths[state.as_usize()] |= depth;
            }
        }
        Some(Finder { pieces, automaton, start, depths, filter })
    }

    pub fn search(&self, bytes: &[u8]) -> Found {
        let mut matches: Vec<Range<usize>> = Vec::new();
        let mut at = 0;
        loop {
            let sampled_at = self.filter.next_hit(bytes, at);
            at = bytes.len().min(sampled_at + 1 - self.filter.stride);
            let mut state = self.start;
            // The next sample may pass too, so a change back to the filter pays only after some bytes.
            while at <= sampled_at + WORD_BYTES || self.depth(state) > SHALLOW {
                let Some(byte) = bytes.get(at) else { return Found { matches, undecided_from: self.undecided_from(bytes, state) } };
                state = self.automaton.next_state(Anchored::No, state, fold(*byte));
                at += 1;
                if self.automaton.is_match(state) {
                    // A state lists its longest match first, and that covers the others.
                    let start = at - self.automaton.pattern_len(self.automaton.match_pattern(state, 0));
                    match matches.last_mut() {
                        Some(last) if start < last.end && last.start < at => *last = last.start.min(start)..last.end.max(at),
                        _ => matches.push(start..at),
                    }
                }
            }
            at -= self.depth(state);
        }
    }

    fn depth(&self, state: StateID) -> usize {
        usize::from(self.depths[state.as_usize()] & !GOES_ON)
    }

    /// `state` is the one after `bytes`. A complete piece that no other continues needs no more bytes, but its end may begin another.
    fn undecided_from(&self, bytes: &[u8], mut state: StateID) -> usize {
        while self.depths[state.as_usize()] & GOES_ON == 0 {
            let shorter = &bytes[bytes.len() - self.depth(state) + 1..];
            state = shorter.iter().fold(self.start, |state, byte| self.automaton.next_state(Anchored::No, state, fold(*byte)));
        }
        bytes.len() - self.depth(state)
    }

    /// The length of the longest end of a piece with which `bytes` begin. None if more bytes could give a longer one.
    ///
    /// This reads all pieces, but only the first bytes after a gap need it.
    pub fn leading_end(&self, bytes: &[u8], is_end: bool) -> Option<usize> {
        let head = Vec::from_iter(bytes.iter().take(PIECE_BYTES_MAX).copied().map(fold));
        let Some(first) = head.first() else { return is_end.then_some(0) };
        let mut longest = 0;
        for piece in &self.pieces {
            for cut in memchr::memchr_iter(*first, piece) {
                let end = &piece[cut..];
                if head.starts_with(end) {
                    longest = longest.max(end.len());
                    break;
                }
                if !is_end && end.starts_with(&head) {
                    return None;
                }
            }
        }
        Some(longest)
    }
}

fn build(pieces: &[Vec<u8>]) -> Result<(contiguous::NFA, StateID), BuildError> {
    // A dense state is fast, but has a word for each possible byte. There are few of them only near the start.
    let trie = noncontiguous::NFA::builder().prefilter(false).dense_depth(1).build(pieces)?;
    let automaton = contiguous::NFA::builder().dense_depth(1).build_from_noncontiguous(&trie)?;
    let start = automaton.start_state(Anchored::No).expect("an NFA has both kinds of start");
    Ok((automaton, start))
}

/// Each piece begins with the last character of the one before. The last piece reaches further back, because a short one would match other
/// text. No character is cut, because its escape has no place between its bytes.
fn pieces_of(text: &[u8]) -> Vec<&[u8]> {
    // A character has at most four bytes. The text may be invalid.
    let begins_char = |at: &usize| text.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    let char_start = |at: usize| (at - 3..=at).rev().find(begins_char).unwrap_or(at);
    let (mut pieces, mut start) = (Vec::new(), 0);
    while text.len() - start > PIECE_BYTES_MAX {
        let end = char_start(start + PIECE_BYTES_MAX);
        pieces.push(&text[start..end]);
        start = char_start(end - 1);
    }
    let last = (text.len().saturating_sub(PIECE_BYTES_MAX)..start).find(begins_char).unwrap_or(start);
    if !text.is_empty() {
        pieces.push(&text[last..]);
    }
    pieces
}

/// A form has `+` for a blank, so the two count as the same byte.
fn fold(byte: u8) -> u8 {
    if byte == b'+' { b' ' } else { byte }
}

/// [`fold`] for all bytes of a word.
fn fold_word(word: u64) -> u64 {
    const ONES: u64 = u64::MAX / 0xff;
    let zero_at_plus = word ^ (ONES * b'+' as u64);
    // The sum carries into the high bit of each byte that has another bit set.
    let is_other = (((zero_at_plus & (ONES * 0x7f)) + ONES * 0x7f) | zero_at_plus) >> 7;
    word ^ ((!is_other & ONES) * (b'+' ^ b' ') as u64)
}

impl Filter {
    /// None without a piece.
    fn new(pieces: &[Vec<u8>]) -> Option<Filter> {
        // The shortest piece must contain a whole sample, wherever it begins. Samples of less than 5 bytes pass too often.
        let shortest = pieces.iter().map(Vec::len).min()?;
        let sample_bytes = (shortest / 2).clamp(5, WORD_BYTES).min(shortest);
        let stride = (shortest - sample_bytes + 1).min(WORD_BYTES);
        let bit_count = (pieces.len() * FILTER_BITS_PER_PIECE).next_power_of_two().min(FILTER_BITS_MAX);
        let mut filter = Filter {
            bits: vec![0; bit_count / 64],
            stride,
            sample_mask: u64::MAX >> (8 * (WORD_BYTES - sample_bytes)),
            hash_shift: 64 - (bit_count / 64).ilog2(),
        };
        for sample in pieces.iter().flat_map(|piece| piece.windows(sample_bytes).take(stride)) {
            let mut word = [0; WORD_BYTES];
            word[..sample_bytes].copy_from_slice(sample);
            let (index, own) = filter.bits_of(word);
            filter.bits[index] |= own;
        }
        Some(filter)
    }

    /// The place of the next sample that passes, or that the end of `bytes` cuts. No piece begins between `from` and its stride.
    fn next_hit(&self, bytes: &[u8], from: usize) -> usize {
        // This loop sees all output. It calls no method of a slice, because a build that is optimised for size would not inline it.
        let bits: &[u64] = &self.bits;
        let mut at = from + self.stride - 1;
        while at < bytes.len() && bytes.len() - at >= WORD_BYTES {
            let word = [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3], bytes[at + 4], bytes[at + 5], bytes[at + 6], bytes[at + 7]];
            let (index, own) = self.bits_of(word);
            if bits[index] & own == own {
                break;
            }
            at += self.stride;
        }
        at
    }

    /// An index of `bits`, and the two bits there.
    #[inline]
    fn bits_of(&self, word: [u8; WORD_BYTES]) -> (usize, u64) {
        // Fibonacci hashing.
        let sample = fold_word(u64::from_le_bytes(word)) & self.sample_mask;
        let hash = sample.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((hash >> self.hash_shift) as usize, 1 << ((hash >> 32) % 64) | 1 << ((hash >> 38) % 64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_differ_only_in_blanks_and_plus_signs_are_one_piece() {
        assert_eq!(Finder::new(&[b"a+b+c".to_vec(), b"a b+c".to_vec(), b"a+b c".to_vec()]).unwrap().pieces, [b"a b c"]);
    }
}

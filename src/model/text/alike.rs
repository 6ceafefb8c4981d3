//! Compares text as people read it. `é` can be one character or two (Unicode's forms NFC and NFD), and both look the same.

use std::ops::Range;

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// The spelling that all forms of a text share: NFC.
pub fn composed(text: &str) -> String {
    text.nfc().collect()
}

/// Whether two texts differ at most in their form. Text in ASCII counts as having only one form, so that it needs no index or search.
pub fn same(one: &str, other: &str) -> bool {
    one == other || !one.is_ascii() && !other.is_ascii() && one.nfc().eq(other.nfc())
}

/// The stored name that a user means: exactly the typed one, or otherwise the first in another form. Without a match, the typed one.
pub fn meant<'a>(typed: &'a str, stored: impl IntoIterator<Item = &'a str>) -> &'a str {
    stored.into_iter().filter(|name| same(name, typed)).min_by_key(|name| *name != typed).unwrap_or(typed)
}

/// A text without its case and form, for searches.
pub fn folded(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::with_capacity(text.len());
    letters(text).for_each(|letter| fold(&text[letter], &mut folded));
    folded
}

/// The places in `text` that match `wanted`, in bytes. `wanted` must be [`folded`].
pub fn places(text: &str, wanted: &str) -> Vec<Range<usize>> {
    if wanted.is_empty() {
        return Vec::new();
    }
    // Folding changes lengths, so each folded byte remembers its letter.
    let (mut folded, mut origins) = (String::new(), Vec::new());
    for letter in letters(text) {
        fold(&text[letter.clone()], &mut folded);
        origins.resize(folded.len(), letter);
    }
    folded.match_indices(wanted).map(|(at, _)| origins[at].start..origins[at + wanted.len() - 1].end).collect()
}

/// The place of each character together with its accents.
fn letters(text: &str) -> impl Iterator<Item = Range<usize>> {
    // In NFD, the vowel and the last consonant of a Korean syllable are characters of their own.
    let is_attached = |c: char| !c.is_ascii() && (is_combining_mark(c) || ('\u{1160}'..='\u{11ff}').contains(&c));
    let ends = text.char_indices().skip(1).filter(move |(_, c)| !is_attached(*c)).map(|(at, _)| at).chain([text.len()]);
    ends.scan(0, |start, end| Some(std::mem::replace(start, end)..end))
}

fn fold(letter: &str, folded: &mut String) {
    match letter.as_bytes() {
        [ascii] => folded.push(char::from(ascii.to_ascii_lowercase())),
        // The way through upper case joins `ß` with `ss`, and `ς` with `σ`.
        _ => folded.extend(letter.nfd().flat_map(char::to_lowercase).flat_map(char::to_uppercase).flat_map(char::to_lowercase).nfc()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NFC: &str = "caf\u{e9}";
    const NFD: &str = "cafe\u{301}";

    #[test]
    fn the_exact_name_wins_over_another_form() {
        assert_eq!([NFC, NFD].map(|typed| meant(typed, [NFC, NFD])), [NFC, NFD]);
        assert_eq!(meant(NFC, ["cafe", "CAF\u{c9}", NFD]), NFD);
        assert_eq!(meant(NFD, ["cafe", "CAF\u{c9}"]), NFD);
    }

    #[test]
    fn a_search_ignores_case_and_form_but_not_accents() {
        for (text, wanted, found) in [
            ("Herr Müller", "MÜLLER", "Müller"),
            ("Herr Mu\u{308}ller!", "müller", "Mu\u{308}ller"),
            ("Herr Müller", "U\u{308}", "ü"),
            ("Große Straße 1", "STRASSE", "Straße"),
            ("ΟΔΟΣ", "οδος", "ΟΔΟΣ"),
            ("a\u{1112}\u{1161}\u{11ab}b", "\u{d55c}", "\u{1112}\u{1161}\u{11ab}"),
            ("Mu\u{308}ller", "mu", ""),
            ("Müller", "muller", ""),
        ] {
            let places = places(text, &folded(wanted));
            assert_eq!(places.into_iter().map(|place| &text[place]).collect::<String>(), found, "{wanted}");
            assert_eq!(folded(text).contains(&folded(wanted)), !found.is_empty(), "{wanted}");
        }
    }

    #[test]
    fn all_forms_and_cases_of_a_letter_fold_alike() {
        for c in ('\0'..'\u{2200}').chain('\u{ac00}'..'\u{ad00}') {
            let text = format!("a{c}b");
            for other in [text.nfd().collect(), composed(&text), text.to_uppercase(), text.to_lowercase()] {
                assert_eq!(folded(&other), folded(&text), "{c:?}");
            }
        }
    }
}

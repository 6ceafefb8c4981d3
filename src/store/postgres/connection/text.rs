//! Escapes texts for PostgreSQL, which can't store NUL. NUL and the escape character each become two characters.

use std::borrow::Cow;

const MARK: char = '\u{1A}';
const NUL: char = '\u{E000}';
const MARK_ITSELF: char = '\u{E001}';

pub fn escape(text: &str) -> Cow<'_, str> {
    if !text.contains(['\0', MARK]) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match character {
            '\0' => escaped.extend([MARK, NUL]),
            MARK => escaped.extend([MARK, MARK_ITSELF]),
            other => escaped.push(other),
        }
    }
    Cow::Owned(escaped)
}

/// Reverses `escape`. Any other text does not change.
pub(crate) fn unescape(text: String) -> String {
    if !text.contains(MARK) {
        return text;
    }
    text.replace("\u{1A}\u{E000}", "\0").replace("\u{1A}\u{E001}", "\u{1A}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_read_back_and_hold_no_nul() {
        for text in ["", "plain", "\0", "a\0b\u{1A}c", "\u{1A}\u{E000}", "\u{1A}\0\u{E001}", "\u{E000}\u{1A}\u{1A}"] {
            let escaped = escape(text);
            assert!(!escaped.contains('\0'));
            assert_eq!(unescape(escaped.into_owned()), text);
        }
    }
}

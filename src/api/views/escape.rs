//! Text in the path or the query of a URL.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};

/// Escapes all characters except the unreserved ones of RFC 3986.
pub fn encode(text: &str) -> PercentEncode<'_> {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unreserved_characters_are_not_escaped() {
        assert_eq!(encode("aZ9-._~ /%+*?#ä").to_string(), "aZ9-._~%20%2F%25%2B%2A%3F%23%C3%A4");
    }
}

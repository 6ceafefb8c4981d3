//! Quotes, escapes and specifiers in the values of systemd units. See systemd.syntax(7) and systemd.unit(5).

use crate::client::import::carried::Carried;

const ESCAPES: &[(char, u8)] = &[
    ('a', 0x07),
    ('b', 0x08),
    ('f', 0x0c),
    ('n', b'\n'),
    ('r', b'\r'),
    ('t', b'\t'),
    ('v', 0x0b),
    ('s', b' '),
    ('\\', b'\\'),
    ('"', b'"'),
    ('\'', b'\''),
];

/// Splits a value into words. Returns each word as it is written, and without its quotes and escapes.
pub fn words(value: &str) -> Result<Vec<(&str, String)>, String> {
    let (mut words, mut rest) = (Vec::new(), value.trim_ascii_start());
    while !rest.is_empty() {
        let (start, mut word, mut quote) = (rest, Vec::new(), None);
        while let Some(c) = rest.chars().next().filter(|c| quote.is_some() || !c.is_ascii_whitespace()) {
            rest = &rest[c.len_utf8()..];
            match (c, quote) {
                ('\\', _) => rest = unescape(rest, &mut word),
                (c, Some(open)) if c == open => quote = None,
                ('"' | '\'', None) => quote = Some(c),
                _ => push(&mut word, c),
            }
        }
        if quote.is_some() {
            return Err(format!("the quotes in `{value}` don't match"));
        }
        let word = String::from_utf8(word).map_err(|_| format!("the escapes in `{value}` are not valid UTF-8"))?;
        words.push((&start[..start.len() - rest.len()], word));
        rest = rest.trim_ascii_start();
    }
    Ok(words)
}

fn push(word: &mut Vec<u8>, c: char) {
    word.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Decodes the escape after a backslash, and returns the text after it. An unknown escape stays as it is.
fn unescape<'a>(text: &'a str, word: &mut Vec<u8>) -> &'a str {
    let Some(first) = text.chars().next() else {
        word.push(b'\\');
        return text;
    };
    let (from, to, radix) = match first {
        'x' => (1, 3, 16),
        'u' => (1, 5, 16),
        'U' => (1, 9, 16),
        _ => (0, 3, 8),
    };
    let digits = text.get(from..to).filter(|digits| digits.chars().all(|c| c.is_digit(radix)));
    let number = digits.and_then(|digits| u32::from_str_radix(digits, radix).ok()).filter(|number| *number > 0);
    if let Some(c) = number.filter(|_| matches!(first, 'u' | 'U')).and_then(char::from_u32) {
        push(word, c);
        return &text[to..];
    }
    if let Some(byte) = number.and_then(|number| u8::try_from(number).ok()) {
        word.push(byte);
        return &text[to..];
    }
    if let Some((_, byte)) = ESCAPES.iter().find(|(name, _)| *name == first) {
        word.push(*byte);
    } else {
        word.push(b'\\');
        push(word, first);
    }
    &text[first.len_utf8()..]
}

/// Replaces the specifiers that depend only on the name of the unit. Also returns the other specifiers, which stay in the text.
pub fn resolve(text: &str, unit: &str) -> (String, Vec<char>) {
    let stem = unit.rsplit_once('.').map_or(unit, |(stem, _)| stem);
    let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
    let (mut resolved, mut unknown, mut chars) = (String::new(), Vec::new(), text.chars());
    while let Some(c) = chars.next() {
        match if c == '%' { chars.next() } else { None } {
            None | Some('%') => resolved.push(c),
            Some('n') => resolved.push_str(unit),
            Some('N') => resolved.push_str(stem),
            Some('p') => resolved.push_str(prefix),
            Some('i') => resolved.push_str(instance),
            Some('I') => resolved.extend(words(&instance.replace('-', "/")).into_iter().flatten().map(|(_, word)| word)),
            Some(other) => {
                resolved.extend([c, other]);
                unknown.extend(Some(other).filter(char::is_ascii_alphanumeric));
            }
        }
    }
    (resolved, unknown)
}

impl Carried {
    /// Like `resolve`, with a note for each specifier that stays.
    pub(crate) fn resolve(&mut self, text: &str, unit: &str) -> String {
        let (resolved, unknown) = resolve(text, unit);
        for letter in unknown {
            self.note(format!("`%{letter}` is a specifier of systemd. Replace it by its value."));
        }
        resolved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_decoded_in_all_quotes() {
        let found = words(r#"'a\tb' "a\.b\n" a\ b a"b c"d '' \x41\101\u00e4\xc3\xa4\s\\ \x00"#).unwrap();
        let found: Vec<String> = found.into_iter().map(|(_, word)| word).collect();
        assert_eq!(found, ["a\tb", "a\\.b\n", r"a\ b", "ab cd", "", r"AAää \", r"\x00"]);
        assert!(words("a 'b").is_err() && words(r"\xff").is_err());
    }

    #[test]
    fn the_name_of_the_unit_replaces_its_specifiers() {
        let resolved = resolve("%p %i %I %N %%i %h 5%", r"a@b-c\x2dd.service");
        assert_eq!(resolved, (r"a b-c\x2dd b/c-d a@b-c\x2dd %i %h 5%".to_owned(), vec!['h']));
    }
}

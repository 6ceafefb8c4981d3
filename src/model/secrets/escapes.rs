//! The escapes in which programs repeat a secret. To find it, undo them and search the result. That covers every choice of a program:
//! which characters it escapes, and the case of its hex digits.

use std::ops::Range;

/// The text in place of a secret.
pub const MASK: &str = "***";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Escaping {
    /// JSON, the bytes of Python, and the double quotes and `$'…'` of a shell.
    Backslash,
    /// URLs and forms.
    Percent,
    /// The single quotes of a shell.
    Quote,
}

/// A text without its escapes.
pub struct Unescaped {
    pub bytes: Vec<u8>,
    /// The end of each escape: in `bytes`, and in the original.
    ends: Vec<(usize, usize)>,
    /// The original ends within a possible escape, which `bytes` lack.
    is_cut: bool,
}

enum Escape {
    /// With the length of the escape.
    Char(char, usize),
    Byte(u8, usize),
    None,
    /// The next bytes decide.
    Cut,
}

impl Escaping {
    pub const ALL: [Escaping; 3] = [Escaping::Backslash, Escaping::Percent, Escaping::Quote];

    /// None if that changes nothing. Unless `is_whole`, more text may follow.
    pub fn undo(self, text: &[u8], is_whole: bool) -> Option<Unescaped> {
        let mut plain = Unescaped { bytes: Vec::new(), ends: Vec::new(), is_cut: false };
        let (mut copied, mut end) = (0, text.len());
        for at in memchr::memchr_iter(self.first_byte(), text) {
            if at < copied {
                continue;
            }
            let mut buffer = [0; 4];
            let (bytes, length): (&[u8], _) = match self.read(&text[at..]) {
                Escape::Char(character, length) => (character.encode_utf8(&mut buffer).as_bytes(), length),
                Escape::Byte(byte, length) => (&[byte], length),
                Escape::Cut if !is_whole => {
                    (plain.is_cut, end) = (true, at);
                    break;
                }
                Escape::Cut | Escape::None => continue,
            };
            plain.bytes.extend_from_slice(&text[copied..at]);
            plain.bytes.extend_from_slice(bytes);
            copied = at + length;
            plain.ends.push((plain.bytes.len(), copied));
        }
        if plain.ends.is_empty() && !plain.is_cut {
            return None;
        }
        plain.bytes.extend_from_slice(&text[copied..end]);
        Some(plain)
    }

    fn first_byte(self) -> u8 {
        match self {
            Escaping::Backslash => b'\\',
            Escaping::Percent => b'%',
            Escaping::Quote => b'\'',
        }
    }

    /// `text` begins with the first byte of an escape.
    fn read(self, text: &[u8]) -> Escape {
        match self {
            Escaping::Backslash => read_backslash(text),
            Escaping::Percent => read_byte(text, b"%", 2, 16),
            Escaping::Quote => read_quote(text),
        }
    }
}

impl Unescaped {
    /// The place in the original for a place between two characters of `bytes`.
    pub fn origin(&self, at: usize) -> usize {
        let before = &self.ends[..self.ends.partition_point(|(end, _)| *end <= at)];
        before.last().map_or(at, |(end, original_end)| original_end + (at - end))
    }
}

fn read_backslash(text: &[u8]) -> Escape {
    let byte = match text.get(1) {
        None => return Escape::Cut,
        Some(b'u') => return read_unicode(text).unwrap_or_else(|other| other),
        Some(b'x') => return read_byte(text, br"\x", 2, 16),
        Some(b'0'..=b'3') => return read_byte(text, br"\", 3, 8),
        Some(b'b') => 0x08,
        Some(b'f') => 0x0c,
        Some(b'n') => b'\n',
        Some(b'r') => b'\r',
        Some(b't') => b'\t',
        Some(same) if same.is_ascii_punctuation() || *same == b' ' => *same,
        Some(_) => return Escape::None,
    };
    Escape::Byte(byte, 2)
}

/// `\uXXXX`, or two of them for a character beyond 16 bits.
fn read_unicode(text: &[u8]) -> Result<Escape, Escape> {
    let first = read_number(text, br"\u", 4, 16)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Ok(Escape::Char(character, 6));
    }
    let second = read_number(&text[6..], br"\u", 4, 16)?;
    match char::decode_utf16([first, second]).next() {
        Some(Ok(character)) => Ok(Escape::Char(character, 12)),
        _ => Err(Escape::None),
    }
}

fn read_byte(text: &[u8], prefix: &[u8], digits: usize, radix: u16) -> Escape {
    match read_number(text, prefix, digits, radix) {
        Ok(byte) => Escape::Byte(byte as u8, prefix.len() + digits),
        Err(other) => other,
    }
}

fn read_number(text: &[u8], prefix: &[u8], digits: usize, radix: u16) -> Result<u16, Escape> {
    let Some(rest) = text.strip_prefix(prefix) else {
        return Err(if prefix.starts_with(text) { Escape::Cut } else { Escape::None });
    };
    let mut number = 0;
    for index in 0..digits {
        let byte = *rest.get(index).ok_or(Escape::Cut)?;
        number = number * radix + char::from(byte).to_digit(radix.into()).ok_or(Escape::None)? as u16;
    }
    Ok(number)
}

fn read_quote(text: &[u8]) -> Escape {
    for form in [&br"'\''"[..], br#"'"'"'"#] {
        if text.starts_with(form) {
            return Escape::Byte(b'\'', form.len());
        }
        if form.starts_with(text) {
            return Escape::Cut;
        }
    }
    Escape::None
}

/// Masks a few secrets in a short message, also in their escaped forms. The output of commands has a faster mask in the agent.
pub fn hide(message: &str, secrets: &[&str]) -> String {
    let mut hidden = Vec::from_iter(places_of(secrets, message.as_bytes()));
    for plain in Escaping::ALL.iter().filter_map(|escaping| escaping.undo(message.as_bytes(), true)) {
        hidden.extend(places_of(secrets, &plain.bytes).map(|place| plain.origin(place.start)..plain.origin(place.end)));
    }
    hidden.sort_by_key(|place| place.start);
    let (mut shown, mut at) = (String::new(), 0);
    for place in hidden {
        if place.start >= at {
            shown.push_str(message.get(at..place.start).unwrap_or_default());
            shown.push_str(MASK);
        }
        at = at.max(place.end);
    }
    shown + message.get(at..).unwrap_or_default()
}

fn places_of<'a>(secrets: &'a [&str], text: &'a [u8]) -> impl Iterator<Item = Range<usize>> + 'a {
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    secrets.flat_map(move |secret| memchr::memmem::find_iter(text, secret.as_bytes()).map(|at| at..at + secret.len()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_message_hides_a_secret_in_each_escaping() {
        let message = r"k/ü+'😀 | k\/\u00FC+'\ud83d\ude00 | k%2f%C3%BC%2B%27%F0%9F%98%80 | k/ü+'\''😀 | 5% \d \ud83d k/";
        assert_eq!(hide(message, &["k/ü+'😀", "ü+", ""]), r"*** | *** | *** | *** | 5% \d \ud83d k/");
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn json_and_percent_are_undone(text in "(\\PC|[\\x00-\\x1f%\\\\u0-9])*") {
            let json = serde_json::to_string(&text).unwrap();
            let percent = String::from_iter(text.bytes().map(|byte| format!("%{byte:02x}")));
            for (escaping, escaped) in [(Escaping::Backslash, &json[1..json.len() - 1]), (Escaping::Percent, &percent)] {
                match escaping.undo(escaped.as_bytes(), false) {
                    None => prop_assert_eq!(escaped, &text),
                    Some(plain) => prop_assert_eq!((&plain.bytes[..], plain.origin(text.len())), (text.as_bytes(), escaped.len())),
                }
            }
        }

        #[test]
        fn a_cut_text_gives_the_beginning_of_the_whole(text in r#"(\\|\\u|d83d|de00|%|4|'|"|n){0,12}"#, cut in 0..40_usize) {
            let cut = &text.as_bytes()[..cut.min(text.len())];
            for escaping in Escaping::ALL {
                let undo = |text: &[u8], is_whole| escaping.undo(text, is_whole).map_or(text.to_vec(), |plain| plain.bytes);
                prop_assert!(undo(text.as_bytes(), true).starts_with(&undo(cut, false)));
            }
        }
    }
}

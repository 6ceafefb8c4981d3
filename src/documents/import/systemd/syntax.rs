//! Quotes, escapes and specifiers in the values of systemd units. See systemd.syntax(7) and systemd.unit(5).

use crate::import::shell_words::quoted;

/// Encloses a part of a text that only a shell on the worker can know, such as `${HOME}`. No input has this character.
pub const MARK: char = '\0';
/// The specifiers that depend on whose systemd runs the unit: their values for the system, and for a user (empty: it depends on
/// the version). `User=` doesn't change them.
const OF_OWNER: &[(char, &str, &str)] = &[
    ('h', "/root", "\0${HOME}\0"),
    ('u', "root", "\0${USER}\0"),
    ('U', "0", "\0$(id -u)\0"),
    ('g', "root", "\0$(id -gn)\0"),
    ('G', "0", "\0$(id -g)\0"),
    ('t', "/run", "/run/user/\0$(id -u)\0"),
    ('E', "/etc", "\0${HOME}\0/.config"),
    ('C', "/var/cache", "\0${HOME}\0/.cache"),
    ('S', "/var/lib", ""),
    ('L', "/var/log", ""),
    ('T', "/tmp", "/tmp"),
    ('V', "/var/tmp", "/var/tmp"),
    ('H', "\0$(uname -n)\0", "\0$(uname -n)\0"),
];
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

/// The words of a value, each as it is written, and without its quotes and escapes. They end after an error. An unknown escape is an error
/// if `is_strict`, and otherwise stays as it is.
pub fn words(value: &str, is_strict: bool) -> impl Iterator<Item = Result<(&str, String), &'static str>> {
    let mut rest = value;
    std::iter::from_fn(move || {
        let start = Some(std::mem::take(&mut rest).trim_ascii_start()).filter(|start| !start.is_empty())?;
        Some(word(start, is_strict).map(|(word, behind)| {
            rest = behind;
            (&start[..start.len() - behind.len()], word)
        }))
    })
}

/// The first word, and the text after it.
fn word(mut rest: &str, is_strict: bool) -> Result<(String, &str), &'static str> {
    let (mut word, mut quote, mut is_literal) = (Vec::new(), None, false);
    while let Some(c) = rest.chars().next().filter(|c| quote.is_some() || is_literal || !c.is_ascii_whitespace()) {
        rest = &rest[c.len_utf8()..];
        match (c, quote) {
            _ if std::mem::take(&mut is_literal) => push(&mut word, c),
            ('\\', _) => match unescape(rest, &mut word) {
                Some(behind) => rest = behind,
                None if is_strict => return Err("it has an unknown escape. Write a backslash as `\\\\`"),
                None => {
                    word.push(b'\\');
                    is_literal = true;
                }
            },
            (c, Some(open)) if c == open => quote = None,
            ('"' | '\'', None) => quote = Some(c),
            _ => push(&mut word, c),
        }
    }
    if quote.is_some() {
        return Err("its quotes don't match");
    }
    Ok((String::from_utf8(word).map_err(|_| "its escapes are not valid UTF-8")?, rest))
}

fn push(word: &mut Vec<u8>, c: char) {
    word.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Decodes the escape after a backslash, and returns the text after it. None if the escape is unknown.
fn unescape<'a>(text: &'a str, word: &mut Vec<u8>) -> Option<&'a str> {
    let first = text.chars().next()?;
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
        return Some(&text[to..]);
    }
    if let Some(byte) = number.and_then(|number| u8::try_from(number).ok()) {
        word.push(byte);
        return Some(&text[to..]);
    }
    word.push(ESCAPES.iter().find(|(name, _)| *name == first)?.1);
    Some(&text[1..])
}

/// Replaces the specifiers. Also returns the unknown ones, which stay in the text. Without `is_of_user`, only the unit's name is known.
pub fn resolve(text: &str, unit: &str, is_of_user: Option<bool>) -> (String, Vec<char>) {
    let stem = unit.rsplit_once('.').map_or(unit, |(stem, _)| stem);
    let (prefix, instance) = stem.split_once('@').unwrap_or((stem, ""));
    let last = prefix.rsplit('-').next().unwrap_or_default();
    let unescaped = |name: &str| word(&name.replace('-', "/"), false).map(|(word, _)| word).unwrap_or_default();
    let (mut resolved, mut unknown, mut chars) = (String::new(), Vec::new(), text.chars());
    while let Some(c) = chars.next() {
        match if c == '%' { chars.next() } else { None } {
            None | Some('%') => resolved.push(c),
            Some('n') => resolved.push_str(unit),
            Some('N') => resolved.push_str(stem),
            Some('p') => resolved.push_str(prefix),
            Some('P') => resolved.push_str(&unescaped(prefix)),
            Some('i') => resolved.push_str(instance),
            Some('I') => resolved.push_str(&unescaped(instance)),
            Some('j') => resolved.push_str(last),
            Some('J') => resolved.push_str(&unescaped(last)),
            Some('f') => resolved.extend(["/", unescaped(if instance.is_empty() { prefix } else { instance }).trim_start_matches('/')]),
            Some(other) => match OF_OWNER.iter().find(|(letter, ..)| *letter == other).zip(is_of_user) {
                Some(((_, value, _), false)) => resolved.push_str(value),
                Some(((_, _, value), true)) if !value.is_empty() => resolved.push_str(value),
                _ => {
                    resolved.extend([c, other]);
                    unknown.extend(Some(other).filter(char::is_ascii_alphanumeric));
                }
            },
        }
    }
    (resolved, unknown)
}

/// A word for a shell, in which it replaces only the marked parts.
pub fn for_shell(word: &str) -> String {
    let parts = word.split(MARK).enumerate().filter(|(_, part)| !part.is_empty() || word.is_empty());
    parts.map(|(index, part)| if index % 2 == 1 { format!("\"{part}\"") } else { quoted(part) }).collect()
}

pub fn is_variable_name(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(value: &str, is_strict: bool) -> Result<Vec<String>, &'static str> {
        words(value, is_strict).map(|word| Ok(word?.1)).collect()
    }

    #[test]
    fn escapes_are_decoded_in_all_quotes() {
        let found = all(r#"'a\tb' "a\.b\n" a\ b a"b c"d '' \x41\101\u00e4\xc3\xa4\s\\ \x00"#, false).unwrap();
        assert_eq!(found, ["a\tb", "a\\.b\n", r"a\ b", "ab cd", "", r"AAää \", r"\x00"]);
        assert!(all("a 'b", false).is_err() && all(r"\xff", false).is_err() && all(r"a\.b", true).is_err());
    }

    #[test]
    fn the_name_and_the_owner_of_the_unit_replace_its_specifiers() {
        let resolved = resolve("%p %j %i %I %f %N %%i %h %m 5%", r"x-a@b-c\x2dd.service", Some(false));
        assert_eq!(resolved, (r"x-a a b-c\x2dd b/c-d /b/c-d x-a@b-c\x2dd %i /root %m 5%".to_owned(), vec!['m']));
        assert_eq!(for_shell(&resolve("%h/a b", "a.service", Some(true)).0), r#""${HOME}"'/a b'"#);
    }
}

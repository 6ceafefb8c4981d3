//! The texts that give a secret away. Pure.

use super::parts::credentials_in;

/// If a secret has several lines, such as a key, each line of at least this length is masked separately, too.
const LINE_BYTES_MIN: usize = 8;

/// The texts to search for. The mask finds their escaped forms by itself.
pub(super) fn to_mask(secrets: &[String]) -> Vec<Vec<u8>> {
    let parts = Vec::from_iter(secrets.iter().flat_map(|secret| credentials_in(secret)));
    let mut all = Vec::new();
    for text in secrets.iter().chain(&parts) {
        each_spelling(text, |spelling| all.push(spelling.as_bytes().to_vec()));
        if text.contains('\\') {
            each_spelling(text, |spelling| all.extend(as_echo_prints(spelling)));
            // A `\n` has become a line break, and the command may go on line by line.
            if let Some(Ok(printed)) = as_echo_prints(text).map(String::from_utf8) {
                all.extend(long_lines(&printed).map(|line| line.as_bytes().to_vec()));
            }
        }
    }
    all
}

/// The list of release 4: no parts, and no escapes but those of a shell. A value that contains one of these fails its run, so it must not
/// grow. A worker of that release masks exactly these.
pub(super) fn each_of_release_4(secrets: &[String], mut take: impl FnMut(&str)) {
    const SPECIAL_IN_DOUBLE_QUOTES: [char; 4] = ['\\', '"', '$', '`'];
    for secret in secrets {
        each_spelling(secret, |text| {
            take(text);
            if text.contains('\'') {
                take(&text.replace('\'', r"'\''"));
                take(&text.replace('\'', r#"'"'"'"#));
            }
            if text.contains(SPECIAL_IN_DOUBLE_QUOTES) {
                let escape = |text: String, special: char| text.replace(special, &format!("\\{special}"));
                take(&SPECIAL_IN_DOUBLE_QUOTES.into_iter().fold(text.to_owned(), escape));
            }
        });
    }
}

/// A secret and its long lines. Without quotes, a shell drops the blanks around each of them, and joins its words by one blank.
fn each_spelling(secret: &str, mut take: impl FnMut(&str)) {
    for text in [secret].into_iter().chain(long_lines(secret).filter(|line| *line != secret)) {
        let has_blanks = text.bytes().any(|byte| byte.is_ascii_whitespace());
        let joined = if has_blanks { Vec::from_iter(text.split_ascii_whitespace()).join(" ") } else { String::new() };
        let others = [text.trim(), &joined].into_iter().filter(|other| *other != text);
        for spelling in others.chain([text]).filter(|spelling| !spelling.is_empty()) {
            take(spelling);
        }
    }
}

fn long_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| line.len() >= LINE_BYTES_MIN)
}

/// The `echo` of dash, which is `/bin/sh` on Debian, replaces escapes. None if it prints nothing new that is worth a mask.
fn as_echo_prints(text: &str) -> Option<Vec<u8>> {
    let (mut printed, mut rest) = (Vec::new(), text.as_bytes());
    while let Some((&byte, behind)) = rest.split_first() {
        let (byte, length) = match (byte, behind.first()) {
            // It prints nothing after this. A short beginning would be found in other text.
            (b'\\', Some(b'c')) => return Some(printed).filter(|printed| printed.len() >= LINE_BYTES_MIN),
            (b'\\', Some(b'0'..=b'7')) => read_octal(behind),
            (b'\\', Some(letter)) => match b"abefnrtv\\".iter().position(|known| known == letter) {
                Some(index) => (b"\x07\x08\x1b\x0c\n\r\t\x0b\\"[index], 1),
                None => (byte, 0),
            },
            _ => (byte, 0),
        };
        printed.push(byte);
        rest = &behind[length..];
    }
    Some(printed).filter(|printed| printed != text.as_bytes() && !printed.trim_ascii().is_empty())
}

/// Up to three digits, after an optional 0. Returns the byte, and the length of its text.
fn read_octal(text: &[u8]) -> (u8, usize) {
    let length_max = if text.starts_with(b"0") { 4 } else { 3 };
    let digits = text.iter().take(length_max).take_while(|digit| (b'0'..=b'7').contains(digit));
    digits.fold((0, 0), |(byte, length), digit| (byte << 3 | (digit - b'0'), length + 1))
}

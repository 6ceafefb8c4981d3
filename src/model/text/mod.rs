//! Prepares text for messages: cuts it, gives it a capital, and makes text from other sources safe to display.
//!
//! - `alike` compares and searches text as people read it. `lists` joins names. `shell` quotes text for a shell.

pub mod alike;
pub mod lists;
pub mod shell;

use std::borrow::Cow;

/// The characters of Unicode's category Cf (format), which are invisible or change the direction of text, and the separators of lines and
/// paragraphs.
const FORMAT: &[(char, char)] = &[
    ('\u{ad}', '\u{ad}'),
    ('\u{600}', '\u{605}'),
    ('\u{61c}', '\u{61c}'),
    ('\u{6dd}', '\u{6dd}'),
    ('\u{70f}', '\u{70f}'),
    ('\u{890}', '\u{891}'),
    ('\u{8e2}', '\u{8e2}'),
    ('\u{180e}', '\u{180e}'),
    ('\u{200b}', '\u{200f}'),
    ('\u{2028}', '\u{202e}'),
    ('\u{2060}', '\u{206f}'),
    ('\u{feff}', '\u{feff}'),
    ('\u{fff9}', '\u{fffb}'),
    ('\u{110bd}', '\u{110bd}'),
    ('\u{110cd}', '\u{110cd}'),
    ('\u{13430}', '\u{1343f}'),
    ('\u{1bca0}', '\u{1bca3}'),
    ('\u{1d173}', '\u{1d17a}'),
    ('\u{e0001}', '\u{e007f}'),
];

/// The first `chars_max` characters of a text, with `…` if it has more.
pub fn cut(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Makes a clause the beginning of a sentence.
pub fn capital(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_uppercase().chain(chars).collect(),
        None => String::new(),
    }
}

/// Makes a sentence of a message: with a capital, and with exactly one full stop at its end.
pub fn sentence(text: &str) -> String {
    capital(text.trim_end_matches('.')) + "."
}

/// Whether a character can control a terminal, break a line, or make text look different. A tab is allowed.
pub fn is_deceptive(c: char) -> bool {
    c.is_control() && c != '\t' || !c.is_ascii() && FORMAT.iter().any(|(first, last)| (*first..=*last).contains(&c))
}

/// Replaces each deceptive character by an escape, such as `\n` or `\u{202e}`.
pub fn visible(text: &str) -> Cow<'_, str> {
    if !text.contains(is_deceptive) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if is_deceptive(c) { shown.extend(c.escape_default()) } else { shown.push(c) }
    }
    Cow::Owned(shown)
}

/// Like [`is_deceptive`], for long text such as output. It may have lines, and the joiners that emoji and Persian need.
pub fn deceives_after(previous: Option<char>, c: char) -> bool {
    let is_joining =
        matches!(c, '\u{200c}' | '\u{200d}') && previous.is_some_and(|previous| !previous.is_ascii() && !is_deceptive(previous));
    c != '\n' && is_deceptive(c) && !is_joining
}

/// Output as a terminal would show it, without colours and other control sequences (ECMA-48). Escapes the other deceptive characters.
pub fn without_terminal_codes(text: &str) -> String {
    // No sequence continues in the next line, so output can't hide the lines after it.
    text.lines().map(line_without_codes).collect::<Vec<_>>().join("\n")
}

fn line_without_codes(line: &str) -> String {
    let (mut shown, mut rest, mut has_returned) = (String::new(), line, false);
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match c {
            '\x1b' => rest = after_sequence(rest),
            '\r' => has_returned = true,
            '\x08' => drop(shown.pop()),
            _ if c.is_control() && c != '\t' => {}
            _ => {
                // Text after a carriage return overwrites the line, as in progress bars.
                if std::mem::take(&mut has_returned) {
                    shown.clear();
                }
                if deceives_after(shown.chars().next_back(), c) { shown.extend(c.escape_default()) } else { shown.push(c) }
            }
        }
    }
    shown
}

/// The text after the control sequence that follows an ESC.
fn after_sequence(text: &str) -> &str {
    // A text for the terminal itself, such as a title or a link. If it has no end, it is shown.
    if let Some(rest) = text.strip_prefix([']', 'P', 'X', '^', '_']) {
        return rest.find(['\x07', '\x1b', '\u{9c}']).map_or(rest, |end| &rest[end..]);
    }
    let (rest, last_parameter) = text.strip_prefix('[').map_or((text, '/'), |rest| (rest, '?'));
    let rest = rest.trim_start_matches(|c| (' '..=last_parameter).contains(&c));
    rest.strip_prefix(|c: char| c.is_ascii_graphic()).unwrap_or(rest)
}

/// Escapes the deceptive characters in a JSON text. It has the same value afterwards.
pub fn visible_json(json: &str) -> Cow<'_, str> {
    escaped(json, |c| c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect())
}

/// Like [`visible_json`], for YAML that has these characters only in double quotes.
pub(crate) fn visible_yaml(yaml: &str) -> Cow<'_, str> {
    escaped(yaml, |c| if c > '\u{ffff}' { format!("\\U{:08x}", u32::from(c)) } else { format!("\\u{:04x}", u32::from(c)) })
}

/// Keeps the lines of a document.
fn escaped(document: &str, escape: impl Fn(char) -> String) -> Cow<'_, str> {
    let needs_escape = |c: char| !matches!(c, ' '..='~' | '\n' | '\r') && is_deceptive(c);
    if !document.contains(needs_escape) {
        return Cow::Borrowed(document);
    }
    let mut shown = String::with_capacity(document.len());
    for c in document.chars() {
        if needs_escape(c) { shown.push_str(&escape(c)) } else { shown.push(c) }
    }
    Cow::Owned(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_cut_by_characters_and_only_if_it_is_too_long() {
        assert_eq!(cut("äöü", 3), "äöü");
        assert_eq!(cut("äöü", 2), "äö…");
        assert_eq!(cut("", 0), "");
    }

    #[test]
    fn a_sentence_has_a_capital_and_one_full_stop() {
        assert_eq!(capital(""), "");
        assert_eq!(sentence("élan is `low`"), "Élan is `low`.");
        assert_eq!(sentence("it waits..."), "It waits.");
    }

    #[test]
    fn terminal_codes_are_removed_and_hide_no_text() {
        for (output, shown) in [
            ("\x1b[1;38:5:9mred\x1b(B\x1b[m\tok\r\nnext\x07", "red\tok\nnext"),
            ("\x1b]0;title\x07a\x1b]8;;http://x\x1b\\link\x1b]8;;\x1b\\b\x1b[?25l", "alinkb"),
            ("10 %\r\x1b[K20 %\r\x1b[0m\nb\x08bold", "20 %\nbold"),
            ("\x1b]0;no end\n\x1b[31\n\x1b€\x1b", "0;no end\n\n€"),
            ("exe.\u{202e}txt \u{1f469}\u{200d}\u{1f4bb}", "exe.\\u{202e}txt \u{1f469}\u{200d}\u{1f4bb}"),
        ] {
            assert_eq!(without_terminal_codes(output), shown);
        }
    }

    #[test]
    fn control_characters_and_deceptive_ones_are_escaped_and_other_text_stays() {
        for (text, shown) in [
            ("\u{1b}[2J\u{1b}]0;x\u{7}", "\\u{1b}[2J\\u{1b}]0;x\\u{7}"),
            ("a\nERROR b\r", "a\\nERROR b\\r"),
            ("\u{9b}31m\u{7f}\0", "\\u{9b}31m\\u{7f}\\u{0}"),
            ("exe.\u{202e}txt", "exe.\\u{202e}txt"),
            ("ad\u{200b}min\u{2066}\u{feff}\u{2028}\u{e0041}", "ad\\u{200b}min\\u{2066}\\u{feff}\\u{2028}\\u{e0041}"),
        ] {
            assert_eq!(visible(text), shown);
        }
        for plain in ["", "caf\u{e9} e\u{301} \u{5d0}\u{5d1} \u{930}\u{93f} \u{1f600}\u{fe0f}", "back\\slash \"quoted\" 'it'", "a\tb"] {
            assert!(matches!(visible(plain), Cow::Borrowed(text) if text == plain), "{plain}");
        }
    }
}

//! Converts terminal output to pieces of text with a style. Keeps colours and text styles (ECMA-48, SGR), and removes all other control
//! sequences.
//!
//! It handles one line at a time. No sequence continues in the next line, so output can't hide the lines after it.

use std::fmt;
use std::str::FromStr;

/// The style of a text, as classes of `styles/runs.css`. Its text form has three numbers, such as `31.0.5`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Style {
    /// 31 to 36 as in SGR, 90 for grey, 0 for the normal colour.
    ink: u8,
    /// 41 to 46 as in SGR, 100 for a grey background, 0 for none.
    ground: u8,
    /// One bit for each of `MARKS`.
    marks: u8,
}

/// The numbers of SGR, which are also the classes: bold, dim, italic, underlined, reversed, struck through.
const MARKS: [u8; 6] = [1, 2, 3, 4, 7, 9];
/// The first number for red, green, yellow, blue, magenta and cyan.
const INK: u8 = 30;
const GREY: u8 = 90;

impl Style {
    pub const PLAIN: Style = Style { ink: 0, ground: 0, marks: 0 };

    /// The classes, such as `a1 a31`. Empty for plain text.
    pub fn classes(self) -> String {
        let marks = MARKS.iter().enumerate().filter(|(bit, _)| self.marks & 1 << bit != 0).map(|(_, mark)| *mark);
        let numbers = marks.chain([self.ink, self.ground].into_iter().filter(|number| *number != 0));
        numbers.map(|number| format!("a{number}")).collect::<Vec<_>>().join(" ")
    }

    fn mark(&mut self, number: u8, is_on: bool) {
        if let Some(bit) = MARKS.iter().position(|mark| *mark == number) {
            self.marks = self.marks & !(1 << bit) | u8::from(is_on) << bit;
        }
    }

    /// Applies a "Select Graphic Rendition" sequence: numbers separated by semicolons. Some of them have parameters.
    fn select(&mut self, parameters: &str) {
        let mut numbers = parameters.split(';');
        while let Some(text) = numbers.next() {
            // In `4:3` and `38:2::255:0:0`, colons separate the parameters.
            let mut own = text.split(':');
            let number = read(own.next().unwrap_or_default());
            let own: Vec<u8> = own.map(read).collect();
            match number {
                0 => *self = Style::PLAIN,
                4 => self.mark(4, own.first() != Some(&0)),
                1..=9 => self.mark(number, true),
                21 => self.mark(4, true),
                22 => [1, 2].into_iter().for_each(|mark| self.mark(mark, false)),
                23..=29 => self.mark(number - 20, false),
                30..=37 => self.ink = named(number - 30),
                39 => self.ink = 0,
                40..=47 => self.ground = under(named(number - 40)),
                49 => self.ground = 0,
                90..=97 => self.ink = named(number - 90 + 8),
                100..=107 => self.ground = under(named(number - 100 + 8)),
                38 | 48 | 58 => {
                    let colour = match own.as_slice() {
                        [] => match numbers.next().map(read) {
                            Some(5) => indexed(numbers.next().map_or(0, read)),
                            Some(2) => mixed([(); 3].map(|()| numbers.next().map_or(0, read))),
                            _ => 0,
                        },
                        [5, index, ..] => indexed(*index),
                        [2, red, green, blue] | [2, _, red, green, blue, ..] => mixed([*red, *green, *blue]),
                        _ => 0,
                    };
                    match number {
                        38 => self.ink = colour,
                        48 => self.ground = under(colour),
                        _ => {} // The colour of the underline.
                    }
                }
                _ => {}
            }
        }
    }
}

impl fmt::Display for Style {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.ink, self.ground, self.marks)
    }
}

impl FromStr for Style {
    type Err = ();

    fn from_str(text: &str) -> Result<Style, ()> {
        let numbers: Vec<u8> = text.split('.').map(|number| number.parse().map_err(drop)).collect::<Result<_, _>>()?;
        let &[ink, ground, marks] = numbers.as_slice() else { return Err(()) };
        let is_known = matches!(ink, 0 | 31..=36 | GREY) && matches!(ground, 0 | 41..=46 | 100) && marks < 1 << MARKS.len();
        is_known.then_some(Style { ink, ground, marks }).ok_or(())
    }
}

/// A missing number means 0. A number that is too large has no meaning here.
fn read(number: &str) -> u8 {
    if number.is_empty() { 0 } else { number.parse().unwrap_or(u8::MAX) }
}

/// One of the 16 named colours. Black becomes grey and white becomes the normal colour, so that both are readable on any background.
fn named(index: u8) -> u8 {
    match index {
        0 | 8 => GREY,
        1..=6 => INK + index,
        9..=14 => INK + index - 8,
        _ => 0,
    }
}

/// One of 256 colours: the named ones, a cube of 6 × 6 × 6, and greys.
fn indexed(index: u8) -> u8 {
    match index {
        0..=15 => named(index),
        16..=231 => {
            let level = |step: u8| if step == 0 { 0 } else { 55 + step * 40 };
            let index = index - 16;
            mixed([level(index / 36), level(index / 6 % 6), level(index % 6)])
        }
        232..=255 => mixed([8 + (index - 232) * 10; 3]),
    }
}

/// The named colour with the most similar hue.
fn mixed([red, green, blue]: [u8; 3]) -> u8 {
    let (most, least) = (red.max(green).max(blue), red.min(green).min(blue));
    if most - least < most / 4 || most < 40 {
        return if most < 170 { GREY } else { 0 };
    }
    let middle = least + (most - least) / 2;
    let bits = u8::from(red > middle) | u8::from(green > middle) << 1 | u8::from(blue > middle) << 2;
    INK + bits
}

/// The background of the same colour.
fn under(ink: u8) -> u8 {
    if ink == 0 { 0 } else { ink + 10 }
}

/// Parses a line. Leaves in `style` the style for the next one.
pub fn paint(line: &str, style: &mut Style) -> Vec<(Style, String)> {
    let mut spans: Vec<(Style, String)> = Vec::new();
    let (mut rest, mut returned) = (line, false);
    while let Some(first) = rest.chars().next() {
        let plain = rest.find(char::is_control).unwrap_or(rest.len());
        if plain > 0 {
            // Text after a carriage return overwrites the line, as in progress bars.
            if std::mem::take(&mut returned) {
                spans.clear();
            }
            push(&mut spans, *style, &rest[..plain]);
            rest = &rest[plain..];
            continue;
        }
        rest = &rest[first.len_utf8()..];
        match first {
            '\x1b' => rest = escape(rest, style),
            '\t' => push(&mut spans, *style, "\t"),
            '\r' => returned = true,
            '\x08' => drop(spans.last_mut().and_then(|(_, text)| text.pop())),
            _ => {}
        }
    }
    spans.retain(|(_, text)| !text.is_empty());
    spans
}

fn push(spans: &mut Vec<(Style, String)>, style: Style, text: &str) {
    match spans.last_mut() {
        Some((last, before)) if *last == style => before.push_str(text),
        _ => spans.push((style, text.to_owned())),
    }
}

/// Handles an escape sequence, and returns the text after it. An invalid sequence ends at its first wrong character.
fn escape<'a>(text: &'a str, style: &mut Style) -> &'a str {
    let Some(kind) = text.chars().next().filter(char::is_ascii) else { return text };
    let rest = &text[1..];
    match kind {
        '[' => {
            let end = rest.find(|c: char| !(' '..='?').contains(&c)).unwrap_or(rest.len());
            let (parameters, behind) = rest.split_at(end);
            match behind.chars().next() {
                Some('m') => {
                    if parameters.bytes().all(|byte| byte.is_ascii_digit() || byte == b';' || byte == b':') {
                        style.select(parameters);
                    }
                    &behind[1..]
                }
                Some('@'..='~') => &behind[1..],
                _ => behind,
            }
        }
        // Sequences with a text for the terminal itself, such as titles and links. Without an end, the text is shown.
        ']' | 'P' | 'X' | '^' | '_' => match rest.find(['\x07', '\x1b', '\u{9c}']) {
            Some(end) => {
                rest[end..].strip_prefix("\x1b\\").or_else(|| rest[end..].strip_prefix(['\x07', '\u{9c}'])).unwrap_or(&rest[end..])
            }
            None => rest,
        },
        ' '..='/' => rest.strip_prefix(|c: char| ('0'..='~').contains(&c)).unwrap_or(rest),
        '0'..='~' => rest,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The styled text, with its classes in braces.
    fn shown(line: &str) -> String {
        let spans = paint(line, &mut { Style::PLAIN });
        spans
            .iter()
            .map(|(style, text)| if *style == Style::PLAIN { text.clone() } else { format!("{{{}|{text}}}", style.classes()) })
            .collect()
    }

    #[test]
    fn every_way_to_name_a_colour_becomes_a_class() {
        for (code, classes) in [
            ("31", "a31"),
            ("96", "a36"),
            ("30", "a90"),
            ("90", "a90"),
            ("41", "a41"),
            ("100", "a100"),
            ("1;32", "a1 a32"),
            ("2;3;4;7;9", "a2 a3 a4 a7 a9"),
            ("21", "a4"),
            ("4:3", "a4"),
            ("38;5;1", "a31"),
            ("38;5;9", "a31"),
            ("38;5;196", "a31"),
            ("38;5;46", "a32"),
            ("38;5;226", "a33"),
            ("38;5;21", "a34"),
            ("38;5;201", "a35"),
            ("38;5;51", "a36"),
            ("38;5;208", "a33"),
            ("38;5;240", "a90"),
            ("48;5;21", "a44"),
            ("38;2;250;20;30", "a31"),
            ("38;2;20;30;250;1", "a1 a34"),
            ("38:2:250:20:30", "a31"),
            ("38:2::20:250:30", "a32"),
            ("38:5:21", "a34"),
            ("48;2;0;200;0;31", "a31 a42"),
            ("58;5;1;32", "a32"),
        ] {
            assert_eq!(shown(&format!("\x1b[{code}mx")), format!("{{{classes}|x}}"), "{code}");
        }
        for plain in [
            "", "0", "37", "97", "38;5;255", "38;5;15", "999", "31;0", "31;39", "1;22", "4;24", "4:0", "7;27", "41;49", "38", "38;7", "?25",
        ] {
            assert_eq!(shown(&format!("\x1b[{plain}mx")), "x", "{plain}");
        }
    }

    #[test]
    fn all_256_and_all_mixtures_have_a_class_that_exists() {
        for index in 0..=255 {
            assert!(matches!(indexed(index), 0 | 31..=36 | GREY), "{index}");
        }
        let steps = || (0..=255).step_by(15);
        for (red, green, blue) in steps().flat_map(|red| steps().flat_map(move |green| steps().map(move |blue| (red, green, blue)))) {
            assert!(matches!(mixed([red, green, blue]), 0 | 31..=36 | GREY), "{red} {green} {blue}");
        }
    }

    #[test]
    fn other_control_sequences_are_dropped_and_the_text_is_kept() {
        for (line, text) in [
            ("a\x1b[2Jb\x1b[Kc\x1b[10;20Hd\x1b[?25le", "abcde"),
            ("\x1b]0;title\x07a\x1b]8;;http://x\x1b\\link\x1b]8;;\x1b\\b", "alinkb"),
            ("\x1bPsixel\x1b\\a\x1b_b\x1b\\", "a"),
            ("a\x1b(Bb\x1b7c\x1b=d\x1bce", "abcde"),
            ("10 %\r20 %\r30 %", "30 %"),
            ("done\r", "done"),
            ("b\x08bold_\x08x", "boldx"),
            ("a\tb\0\x07\u{85}\u{9b}c", "a\tbc"),
            // Invalid sequences hide nothing after them.
            ("\x1b]0;no end", "0;no end"),
            ("\x1b[31", ""),
            ("\x1b[31€uro", "€uro"),
            ("\x1b€", "€"),
            ("\x1b", ""),
            ("\x1b\x1b[32mx", "{a32|x}"),
            ("\x1b[\x1b[32mx", "{a32|x}"),
        ] {
            assert_eq!(shown(line), text, "{line:?}");
        }
    }

    #[test]
    fn a_style_continues_on_the_next_line_and_survives_serialization() {
        let mut style = Style::PLAIN;
        paint("\x1b[1;38;5;196;44mred", &mut style);
        assert_eq!(paint("more", &mut style)[0].0.classes(), "a1 a31 a44");
        assert_eq!(style.to_string().parse(), Ok(style));
        for bad in ["", "1.2", "31.0.0.0", "30.0.0", "0.31.0", "0.0.64", "x.0.0", "-1.0.0", "999.0.0"] {
            assert_eq!(bad.parse::<Style>(), Err(()), "{bad}");
        }
    }

    #[test]
    fn any_text_can_be_painted_and_leaves_no_control_character() {
        let pieces =
            ["\x1b", "[", "]", "3", "8", ";", ":", "m", "\x07", "\\", "x", "é", "\r", "\x08", "\u{9c}", "255", "(", "K", "?", "\t"];
        let mut state = 7_u64;
        for _ in 0..50_000 {
            let mut line = String::new();
            for _ in 0..12 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                line.push_str(pieces[(state >> 33) as usize % pieces.len()]);
            }
            let mut style = Style::PLAIN;
            for (_, text) in paint(&line, &mut style) {
                assert!(!text.chars().any(|c| c.is_control() && c != '\t'), "{line:?}");
            }
            assert_eq!(style.to_string().parse(), Ok(style), "{line:?}");
        }
    }
}

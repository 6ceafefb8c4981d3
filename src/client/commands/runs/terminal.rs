//! Prints the output of a run. A pipe or a file gets the bytes unchanged. A terminal gets only the control sequences that style the text or
//! redraw the current line, so a command can't set the title, write to the clipboard, or clear the screen.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

use rustix::fs::fstat;

use crate::failure::Failure;
use crate::progress;
use crate::screen::Screen;
use chrono_flow_model::text::deceives_after;

/// Maximum length of the parameters in a control sequence. Real ones are much shorter.
const PARAMETERS_BYTES_MAX: usize = 128;

/// The two streams of a run on their way to the user.
pub struct Printer<'a> {
    screen: &'a Screen,
    out: Option<Filter>,
    err: Option<Filter>,
    /// Both streams go to the same terminal or file.
    is_shared: bool,
}

impl Printer<'_> {
    pub fn new(screen: &Screen) -> Printer<'_> {
        let (out, err) = (io::stdout().is_terminal().then(Filter::default), io::stderr().is_terminal().then(Filter::default));
        let [out_file, err_file] = [fstat(io::stdout()), fstat(io::stderr())].map(|file| file.ok().map(|file| (file.st_dev, file.st_ino)));
        Printer { screen, is_shared: out.is_some() && err.is_some() || out_file == err_file, out, err }
    }

    pub fn out(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let bytes = passed(&mut self.out, bytes);
        let print = || self.screen.raw(&bytes).and_then(|()| self.screen.flush());
        if self.is_shared { progress::beside(&bytes, print) } else { print() }
    }

    pub fn err(&mut self, bytes: &[u8]) {
        let bytes = passed(&mut self.err, bytes);
        let _ = progress::beside(&bytes, || io::stderr().write_all(&bytes));
    }
}

impl Drop for Printer<'_> {
    fn drop(&mut self) {
        let [out, err] = [self.out.take(), self.err.take()].map(|filter| filter.map(Filter::end).unwrap_or_default());
        let _ = self.out(out.as_bytes());
        self.err(err.as_bytes());
    }
}

fn passed<'a>(filter: &mut Option<Filter>, bytes: &'a [u8]) -> Cow<'a, [u8]> {
    filter.as_mut().map_or(Cow::Borrowed(bytes), |filter| Cow::Owned(filter.push(bytes).into_bytes()))
}

/// Removes control sequences (ECMA-48) from output that arrives in parts, and shows other control characters as escapes.
#[derive(Default)]
struct Filter {
    state: State,
    /// The first bytes of a character whose rest is in the next part.
    partial: Vec<u8>,
    previous: Option<char>,
    is_styled: bool,
}

#[derive(Default)]
enum State {
    #[default]
    Text,
    /// After ESC.
    Escape,
    /// After ESC and an intermediate character, as in `ESC ( B`.
    Intermediate,
    /// After `ESC [`, with the parameters so far.
    Control(String),
    /// In a text for the terminal itself, such as a title.
    Message,
}

impl Filter {
    fn push(&mut self, bytes: &[u8]) -> String {
        let bytes = [&std::mem::take(&mut self.partial)[..], bytes].concat();
        let mut shown = String::with_capacity(bytes.len());
        let mut chunks = bytes.utf8_chunks().peekable();
        while let Some(chunk) = chunks.next() {
            chunk.valid().chars().for_each(|c| self.take(c, &mut shown));
            match chunks.peek() {
                Some(_) => self.take(char::REPLACEMENT_CHARACTER, &mut shown),
                None => self.partial = chunk.invalid().to_vec(),
            }
        }
        shown
    }

    fn take(&mut self, c: char, shown: &mut String) {
        self.state = match (std::mem::take(&mut self.state), c) {
            (_, '\x1b') => State::Escape,
            (State::Escape, '[') => State::Control(String::new()),
            (State::Escape, ']' | 'P' | 'X' | '^' | '_') => State::Message,
            (State::Escape | State::Intermediate, ' '..='/') => State::Intermediate,
            (State::Escape | State::Intermediate, '0'..='~') | (State::Message, '\x07' | '\u{9c}') => State::Text,
            (State::Control(mut parameters), ' '..='?') if parameters.len() < PARAMETERS_BYTES_MAX => {
                parameters.push(c);
                State::Control(parameters)
            }
            (State::Control(parameters), '@'..='~') => {
                // `m` sets the style, `K` erases in the line, and `G` goes to a column.
                if matches!(c, 'm' | 'K' | 'G') && parameters.bytes().all(|byte| matches!(byte, b'0'..=b';')) {
                    self.is_styled |= c == 'm';
                    shown.push_str(&format!("\x1b[{parameters}{c}"));
                }
                State::Text
            }
            // No sequence continues in the next line, so output can't hide the lines after it.
            (State::Message, _) if c != '\n' => State::Message,
            _ => {
                match deceives_after(self.previous.replace(c), c) && !matches!(c, '\r' | '\x08') {
                    true => shown.extend(c.escape_default()),
                    false => shown.push(c),
                }
                State::Text
            }
        };
    }

    /// The rest of the output. Resets the style, so that it does not apply to the user's prompt.
    fn end(self) -> String {
        format!("{}{}", String::from_utf8_lossy(&self.partial), if self.is_styled { "\x1b[0m" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8], part_bytes: usize) -> String {
        let mut filter = Filter::default();
        bytes.chunks(part_bytes).map(|part| filter.push(part)).collect::<String>() + &filter.end()
    }

    #[test]
    fn styles_and_progress_lines_stay_and_other_sequences_go_wherever_a_part_ends() {
        for (output, expected) in [
            (&b"\x1b[1;38:5:9mred\x1b(B\x1b[m\tok\r\n"[..], "\x1b[1;38:5:9mred\x1b[m\tok\r\n\x1b[0m"),
            (b"1%\r\x1b[K2%\x1b[1G|\x08/", "1%\r\x1b[K2%\x1b[1G|\x08/"),
            (b"a\x1b]0;title\x07b\x1b]52;c;eA==\x1b\\c\x1bP$q\x1b\\d", "abcd"),
            (b"a\x1b[2J\x1b[H\x1bc\x1b[6n\x1b[?1049h\x1b[>4;2mb", "ab"),
            (b"a\x1b]0;never ends\nb", "a\nb"),
            (b"\x07\x0e\xc2\x9b2J\x9b2J\xe2\x80\xae\xc3\xbc\xc3", "\\u{7}\\u{e}\\u{9b}2J\u{fffd}2J\\u{202e}\u{fc}\u{fffd}"),
        ] {
            for part_bytes in 1..=output.len() {
                assert_eq!(shown(output, part_bytes), expected, "parts of {part_bytes}");
            }
        }
    }

    #[test]
    fn no_mix_of_bytes_gets_another_sequence_through() {
        const BYTES: &[u8] = b"\x1b\x1b\x1b[[]P(;2?mKJ\\\x07\n\xc2\x9b";
        let mut random = 25_u64;
        for _ in 0..3_000 {
            let mut next = || {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                BYTES[(random >> 33) as usize % BYTES.len()]
            };
            let output: Vec<u8> = (0..16).map(|_| next()).collect();
            let text = shown(&output, 3);
            assert!(!text.contains(|c: char| c.is_control() && !"\x1b\n".contains(c)), "{output:?}");
            for sequence in text.split('\x1b').skip(1) {
                let end = sequence.strip_prefix('[').map(|rest| rest.trim_start_matches(['0', '2', ';']));
                assert!(end.is_some_and(|end| end.starts_with(['m', 'K'])), "{output:?}");
            }
        }
    }
}

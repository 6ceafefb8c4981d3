//! Reads JSON (RFC 8259). serde_json can't do this job: it tells neither how a number was typed, nor the line of a value.

use serde_json::Value;

use crate::input::encoding::Text;

use super::node::{Budget, DEPTH_MAX, Field, Flaw, Node, Position, Within, as_typed, guessed};

/// Maximum number of values in the body of a request. A short value needs about thirty times the memory of its text.
pub const BODY_VALUES_MAX: usize = 32 * 1024;

/// Reads the body of a request: exactly one value, without comments.
pub fn body(text: &Text) -> Result<Value, Flaw> {
    let mut budget = Budget::of(BODY_VALUES_MAX);
    let mut reader = Json::new(text, text, 1, &mut budget);
    let node = reader.node(0, Within::List)?;
    if reader.peek().is_some() {
        return Err(reader.expected("the end of the text"));
    }
    node.flaw.map_or(Ok(node.value), |flaw| Err(*flaw))
}

/// The text from the first character that is not a blank or part of a comment.
pub fn content(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches([' ', '\t', '\n']);
        if !text.starts_with('#') {
            return text;
        }
        text = &text[text.find(['\n', '\r']).unwrap_or(text.len())..];
    }
}

pub struct Json<'a> {
    text: &'a Text,
    piece: &'a str,
    offset: usize,
    line: usize,
    line_offset: usize,
    budget: &'a mut Budget,
}

impl<'a> Json<'a> {
    /// `piece` is a part of `text` that begins in this line.
    pub fn new(text: &'a Text, piece: &'a str, line: usize, budget: &'a mut Budget) -> Json<'a> {
        Json { text, piece, offset: 0, line, line_offset: 0, budget }
    }

    /// The next of several values in a row, or its items if it is a list. Comments may stand between the values, as in YAML.
    pub fn documents(&mut self) -> Result<Option<Vec<Node>>, Flaw> {
        while self.peek() == Some(b'#') {
            let rest = &self.piece[self.offset..];
            self.offset += rest.find(['\n', '\r']).unwrap_or(rest.len());
        }
        match self.peek() {
            None => Ok(None),
            Some(b'[') => self.items(1).map(Some),
            Some(_) => Ok(Some(vec![self.node(0, Within::List)?])),
        }
    }

    fn node(&mut self, depth: usize, within: Within) -> Result<Node, Flaw> {
        let (first, at) = (self.peek(), self.position());
        self.budget.spend(1, 0, at)?;
        match first {
            Some(b'[' | b'{') if depth >= DEPTH_MAX => Err(at.too_deep()),
            Some(b'[') => Ok(Node::list(self.items(depth + 1)?, at)),
            Some(b'{') => Ok(Node::object(self.fields(depth + 1)?, Vec::new(), within, at)),
            Some(b'"') => {
                let (text, flaw) = self.string()?;
                Ok(Node { flaw: flaw.map(Box::new), ..Node::new(Value::String(text), at) })
            }
            _ => Ok(Node::new(self.word()?, at)),
        }
    }

    fn items(&mut self, depth: usize) -> Result<Vec<Node>, Flaw> {
        self.sequence(b']', |reader| reader.node(depth, Within::List))
    }

    fn fields(&mut self, depth: usize) -> Result<Vec<Field>, Flaw> {
        self.sequence(b'}', |reader| {
            if reader.peek() != Some(b'"') {
                return Err(reader.expected("a key in double quotes"));
            }
            let at = reader.position();
            let (key, flaw) = reader.string()?;
            if !reader.take(b':') {
                return Err(reader.expected("`:` after the key"));
            }
            let mut node = reader.node(depth, Within::Field)?;
            node.spoil(flaw);
            Ok(Field { key, at, node })
        })
    }

    /// Reads from an opening bracket to the closing one.
    fn sequence<T>(&mut self, close: u8, mut item: impl FnMut(&mut Self) -> Result<T, Flaw>) -> Result<Vec<T>, Flaw> {
        self.offset += 1;
        let mut items = Vec::new();
        while !self.take(close) {
            if !items.is_empty() && !self.take(b',') {
                return Err(self.expected(&format!("`,` or `{}`", char::from(close))));
            }
            self.position().check_room(items.len())?;
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn string(&mut self) -> Result<(String, Option<Flaw>), Flaw> {
        let (at, start, bytes) = (self.position(), self.offset, self.piece.as_bytes());
        let (mut end, mut has_escape) = (start + 1, false);
        loop {
            match bytes.get(end) {
                Some(b'"') => break,
                Some(b'\\') => (end, has_escape) = (end + 2, true),
                Some(b' '..) => end += 1,
                found => {
                    self.offset = end.min(bytes.len());
                    let what = if found.is_some() { "`\"`. In a text, write `\\n` for a line break and `\\t` for a tab" } else { "`\"`" };
                    return Err(self.expected(what));
                }
            }
        }
        self.offset = end + 1;
        let source = &self.piece[start..self.offset];
        self.budget.spend(0, end - start - 1, at)?;
        let text = match has_escape {
            true => serde_json::from_str(source).map_err(|_| at.flaw("a text has an invalid escape. For a backslash, write `\\\\`"))?,
            false => self.piece[start + 1..end].to_owned(),
        };
        Ok((text, guessed(self.text, source, at)))
    }

    /// A number, `true`, `false` or `null`.
    fn word(&mut self) -> Result<Value, Flaw> {
        let rest = &self.piece[self.offset..];
        let word = &rest[..rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.')).count()];
        let value = match word {
            "null" => Value::Null,
            _ if matches!(word, "true" | "false") || is_number(word) => as_typed(word),
            _ => return Err(self.expected("a value, such as a text in double quotes")),
        };
        self.offset += word.len();
        Ok(value)
    }

    /// The next byte that is not a blank.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.piece.as_bytes().get(self.offset)? {
                b'\n' => (self.line, self.line_offset) = (self.line + 1, self.offset + 1),
                b' ' | b'\t' | b'\r' => {}
                byte => return Some(byte),
            }
            self.offset += 1;
        }
    }

    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.offset += usize::from(is_next);
        is_next
    }

    fn position(&self) -> Position {
        Position { line: self.line, column: self.offset - self.line_offset + 1 }
    }

    fn expected(&self, what: &str) -> Flaw {
        let start = if self.offset < self.piece.len() { "expected" } else { "it is cut off; expected" };
        self.position().flaw(format!("{start} {what}"))
    }
}

fn is_number(word: &str) -> bool {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let word = word.strip_prefix('-').unwrap_or(word);
    let (word, exponent) = word.split_once(['e', 'E']).unwrap_or((word, "0"));
    let (whole, fraction) = word.split_once('.').unwrap_or((word, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    is_digits(whole) && (whole == "0" || !whole.starts_with('0')) && is_digits(fraction) && is_digits(exponent)
}

//! A value with its lines, and the rules that YAML and JSON share: scalars, keys and limits.

use serde_json::map::Entry;
use serde_json::{Map, Number, Value};

use crate::input::encoding::Text;
use crate::limits::FILES_BYTES_MAX;

/// Maximum depth of nested lists and objects.
pub const DEPTH_MAX: usize = 128;
/// Maximum number of items in a list, of fields in an object, and of documents.
pub const ITEMS_MAX: usize = 1_000_000;
/// Maximum number of values in all files. Each needs about 230 bytes of memory.
const VALUES_MAX: usize = 6_000_000;
/// How much of a key a message repeats.
const KEY_CHARS_MAX: usize = 64;
/// Fields that only people read, so that a guessed encoding does no harm. Cronicle calls its descriptions `notes`.
const PROSE: &[&str] = &["description", "notes"];

/// A position in a file. Both numbers count from 1.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

/// A mistake in a text.
#[derive(Clone, PartialEq, Debug)]
pub struct Flaw {
    pub at: Position,
    pub why: String,
    /// A limit is reached, so another syntax would not help.
    pub is_limit: bool,
}

impl Position {
    pub fn flaw(self, why: impl Into<String>) -> Flaw {
        Flaw { at: self, why: why.into(), is_limit: false }
    }

    pub fn limit(self, why: String) -> Flaw {
        Flaw { at: self, why, is_limit: true }
    }

    pub fn too_deep(self) -> Flaw {
        self.limit(format!("it has more than {DEPTH_MAX} levels of lists and objects, which is the limit"))
    }

    /// Checks that a list or an object of this length can take another item.
    pub fn check_room(self, length: usize) -> Result<(), Flaw> {
        match length < ITEMS_MAX {
            true => Ok(()),
            false => Err(self.limit(format!("a list or an object has more than {ITEMS_MAX} items, which is the limit"))),
        }
    }
}

/// How much was read so far. Each alias counts as the values that it stands for.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub values: usize,
    pub bytes: usize,
    values_max: usize,
    bytes_max: usize,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget::of(VALUES_MAX)
    }
}

impl Budget {
    pub fn of(values_max: usize) -> Budget {
        Budget { values: 0, bytes: 0, values_max, bytes_max: FILES_BYTES_MAX }
    }

    /// Lowers both limits of files by the same factor.
    pub fn within(bytes_max: usize) -> Budget {
        let values_max = VALUES_MAX.min(bytes_max / (FILES_BYTES_MAX / VALUES_MAX));
        Budget { bytes_max: bytes_max.min(FILES_BYTES_MAX), ..Budget::of(values_max) }
    }

    pub fn spend(&mut self, values: usize, bytes: usize, at: Position) -> Result<(), Flaw> {
        (self.values, self.bytes) = (self.values + values, self.bytes + bytes);
        if !self.is_spent() {
            return Ok(());
        }
        let what = match self.values > self.values_max {
            true => format!("{} values", self.values_max),
            false => format!("{} bytes of text after its aliases are expanded", self.bytes_max),
        };
        Err(at.limit(format!("the input has more than {what}, which is the limit")))
    }

    pub fn is_spent(&self) -> bool {
        self.values > self.values_max || self.bytes > self.bytes_max
    }
}

/// The line of a value, and the lines of the values in it.
#[derive(Clone, Debug, Default)]
pub struct Lines {
    /// A checksum of its key, which is much smaller than the key. If two keys have the same one, a message names a wrong line.
    key: u32,
    line: u32,
    inner: Box<[Lines]>,
}

impl Lines {
    pub fn line(&self) -> usize {
        self.line as usize
    }

    /// The line of a path such as `items[3].spec`, or else of its longest beginning that exists.
    pub fn find(&self, path: &str) -> usize {
        let field = |name: &str| {
            let key = crc32fast::hash(name.as_bytes());
            self.inner.iter().find(|inner| inner.key == key).filter(|_| !name.is_empty())
        };
        let path = path.strip_prefix('.').unwrap_or(path);
        let step = match path.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            Some((index, rest)) => index.parse().ok().and_then(|index: usize| self.inner.get(index)).zip(Some(rest)),
            // A key can contain dots.
            None => field(path).zip(Some("")).or_else(|| {
                let (name, rest) = path.split_at(path.find(['.', '['])?);
                field(name).zip(Some(rest))
            }),
        };
        match step {
            Some((inner, "")) => inner.line(),
            Some((inner, rest)) => inner.find(rest),
            None => self.line(),
        }
    }

    pub fn height(&self) -> usize {
        self.inner.iter().map(|inner| inner.height() + 1).max().unwrap_or(0)
    }
}

/// A value that was read.
#[derive(Clone, Debug)]
pub struct Node {
    pub value: Value,
    pub lines: Lines,
    /// The first mistake in it that is not one of syntax. Reading goes on after it, so that it spoils only its own document.
    pub flaw: Option<Box<Flaw>>,
}

/// A field of an object.
pub struct Field {
    pub key: String,
    pub at: Position,
    pub node: Node,
}

/// Where an object is.
#[derive(Clone, Copy, PartialEq)]
pub enum Within {
    /// A YAML document without braces.
    Document,
    /// A list, or nothing.
    List,
    Field,
}

impl Node {
    pub fn new(value: Value, at: Position) -> Node {
        Node { value, lines: Lines::default(), flaw: None }.placed(at)
    }

    pub fn placed(mut self, at: Position) -> Node {
        self.lines.line = u32::try_from(at.line).unwrap_or(u32::MAX);
        self
    }

    /// Keeps the first mistake.
    pub fn spoil(&mut self, flaw: Option<Flaw>) {
        if self.flaw.is_none() {
            self.flaw = flaw.map(Box::new);
        }
    }

    pub fn list(items: Vec<Node>, at: Position) -> Node {
        let (mut values, mut inner, mut flaw) = (Vec::with_capacity(items.len()), Vec::with_capacity(items.len()), None);
        for item in items {
            values.push(item.value);
            inner.push(item.lines);
            flaw = flaw.or(item.flaw);
        }
        Node { value: Value::Array(values), lines: Lines { inner: inner.into(), ..Lines::default() }, flaw }.placed(at)
    }

    /// An object with its own fields, and then those of the `merged` objects that it does not have yet.
    pub fn object(fields: Vec<Field>, merged: Vec<Node>, within: Within, at: Position) -> Node {
        // The exact size matters: most objects are small, and room to grow would double the memory.
        let count = fields.len() + merged.iter().map(|node| node.lines.inner.len()).sum::<usize>();
        let (mut object, mut inner, mut whole) = (Map::with_capacity(count), Vec::with_capacity(count), Node::new(Value::Null, at));
        for Field { key, at, node } in fields {
            let Node { value, lines, flaw } = node.placed(at);
            let is_harmless =
                |flaw: &Flaw| flaw.why == Text::GUESSED && within != Within::Field && value.is_string() && PROSE.contains(&key.as_str());
            whole.spoil(flaw.map(|flaw| *flaw).filter(|flaw| !is_harmless(flaw)));
            let lines = Lines { key: crc32fast::hash(key.as_bytes()), ..lines };
            match object.entry(key) {
                Entry::Vacant(entry) => {
                    entry.insert(value);
                    inner.push(lines);
                }
                Entry::Occupied(entry) => whole.spoil(Some(at.flaw(twice(entry.key(), within)))),
            }
        }
        for Node { value, lines, flaw } in merged {
            whole.spoil(flaw.map(|flaw| *flaw));
            let Value::Object(fields) = value else {
                whole.spoil(Some(at.flaw("`<<` merges objects, so it needs an alias of one, such as `*defaults`, or a list of them")));
                continue;
            };
            for ((key, value), lines) in fields.into_iter().zip(lines.inner) {
                if let Entry::Vacant(entry) = object.entry(key) {
                    entry.insert(value);
                    inner.push(lines);
                }
            }
        }
        (whole.value, whole.lines.inner) = (Value::Object(object), inner.into());
        whole
    }

    /// The items of a list, or else the node itself.
    pub fn into_items(self) -> Vec<Node> {
        let Value::Array(values) = self.value else { return vec![self] };
        values.into_iter().zip(self.lines.inner).map(|(value, lines)| Node { value, lines, flaw: self.flaw.clone() }).collect()
    }
}

fn twice(key: &str, within: Within) -> String {
    let advice = if within == Within::Document { "Remove one, or separate two documents by a line with `---`" } else { "Remove one" };
    format!("the key `{}` occurs twice. {advice}", key.chars().take(KEY_CHARS_MAX).collect::<String>())
}

/// The value of a scalar without quotes that is not null.
pub fn as_typed(typed: &str) -> Value {
    let number = || typed.parse::<Number>().ok().filter(|number| number.to_string() == typed);
    match typed.as_bytes() {
        b"true" => Value::Bool(true),
        b"false" => Value::Bool(false),
        [b'-' | b'0'..=b'9', ..] => number().map_or_else(|| typed.into(), Value::Number),
        _ => typed.into(),
    }
}

/// The mistake of a scalar whose `source` begins here, if the encoding of one of its characters was guessed.
pub fn guessed(text: &Text, source: &str, at: Position) -> Option<Flaw> {
    if source.is_ascii() {
        return None;
    }
    let (line, _) = (at.line..).zip(source.split('\n')).find(|(line, part)| !part.is_ascii() && text.is_guessed(*line))?;
    Some(Position { line, ..at }.flaw(Text::GUESSED))
}

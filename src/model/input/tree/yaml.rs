//! Builds the values of one YAML document from the events of the parser.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use serde_saphyr::granit_parser::{Event, Marker, Options, Parser, ScalarStyle, Span, StrInput, StructureStyle, Tag};

use crate::input::encoding::Text;

use super::advice;
use super::node::{Budget, DEPTH_MAX, Field, Flaw, Node, Position, Within, as_typed, guessed};

/// Maximum number of values that one alias stands for. That is more than a job has, and stops aliases of aliases before they grow.
const ALIAS_VALUES_MAX: usize = 50_000;
/// The prefix of the standard tags, which are written with `!!`.
const STANDARD_TAGS: &str = "tag:yaml.org,2002:";

/// Reads a piece of `text` that begins in this line. Returns its value, or its items if it is a list.
pub fn documents(text: &Text, piece: &str, line: usize, budget: &mut Budget, warnings: &mut Vec<Flaw>) -> Result<Vec<Node>, Flaw> {
    // The parser would take it for a line end, and so change a value, or begin a field inside a comment.
    if let Some((before, _)) = piece.split_once('\r') {
        return Err(Position { line: line + before.matches('\n').count(), column: 1 }.flaw(advice::CARRIAGE_RETURN));
    }
    let mut options = Options::default();
    options.emit_anchor_events = true;
    let parser = Parser::new_from_str_with_options(piece, options);
    let mut reader = Yaml { text, piece, line, parser, budget, warnings, anchors: HashMap::new(), aliases: OnceCell::new() };
    let mut nodes = None;
    loop {
        let next = reader.next()?;
        match &next.event {
            Event::StreamEnd { .. } => return Ok(nodes.unwrap_or_default()),
            Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {}
            _ if nodes.is_some() => return Err(next.at.flaw(advice::SECOND_DOCUMENT)),
            Event::SequenceStart { tag, .. } if fits(tag.as_deref(), "seq") => nodes = Some(reader.items(1, "")?),
            _ => nodes = Some(vec![reader.node(next, 0, Within::Document, "")?]),
        }
    }
}

struct Yaml<'a> {
    text: &'a Text,
    piece: &'a str,
    line: usize,
    parser: Parser<'a, StrInput<'a>>,
    budget: &'a mut Budget,
    warnings: &'a mut Vec<Flaw>,
    /// By their ids. Those that are too large for an alias are missing.
    anchors: HashMap<usize, Anchored>,
    /// All words after a `*`.
    aliases: OnceCell<HashSet<&'a str>>,
}

struct Anchored {
    node: Node,
    values: usize,
    bytes: usize,
    height: usize,
}

/// An event with its place and the name of its anchor.
struct Next<'a> {
    event: Event<'a>,
    span: Span,
    at: Position,
    anchor: Option<String>,
}

impl<'a> Yaml<'a> {
    fn next(&mut self) -> Result<Next<'a>, Flaw> {
        let (event, span) = self.event()?;
        let anchor = match event.anchor_id().map(|_| self.event()).transpose()? {
            Some((Event::Anchor { name, .. }, _)) => Some(name.into_owned()),
            _ => None,
        };
        Ok(Next { event, span, at: self.position(span.start), anchor })
    }

    fn event(&mut self) -> Result<(Event<'a>, Span), Flaw> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => {
                let line = self.piece.lines().nth(error.marker().line().saturating_sub(1)).unwrap_or_default();
                Err(advice::of_syntax(error.kind(), line, self.position(*error.marker())))
            }
            None => Err(Position { line: self.line, column: 1 }.flaw("the document is cut off")),
        }
    }

    fn position(&self, marker: Marker) -> Position {
        Position { line: self.line + marker.line().saturating_sub(1), column: marker.col() + 1 }
    }

    /// Reads the value that begins with this event. `key` is that of the nearest field around it.
    fn node(&mut self, next: Next<'a>, depth: usize, within: Within, key: &str) -> Result<Node, Flaw> {
        let (before, at) = (*self.budget, next.at);
        self.budget.spend(1, 0, at)?;
        let (mut node, is_tag_known) = match &next.event {
            Event::Alias { anchor_id, .. } => return self.alias(*anchor_id, depth, at),
            Event::Scalar { value, style, tag, .. } => {
                let (mut node, value) = (self.scalar(value, &next, key)?, resolve(value, style, tag.as_deref()));
                let is_tag_known = value.is_some();
                node.value = value.unwrap_or_default();
                (node, is_tag_known)
            }
            _ if depth >= DEPTH_MAX => return Err(at.too_deep()),
            Event::SequenceStart { tag, .. } => (Node::list(self.items(depth + 1, key)?, at), fits(tag.as_deref(), "seq")),
            Event::MappingStart { tag, style, .. } => {
                let within = if within == Within::Document && *style == StructureStyle::Flow { Within::List } else { within };
                (self.object(depth + 1, within, at)?, fits(tag.as_deref(), "map"))
            }
            _ => return Err(at.flaw("the document is cut off")),
        };
        if !is_tag_known {
            node.flaw = Some(Box::new(next.span.tag_start().map_or(at, |start| self.position(start)).flaw(advice::TAG)));
        }
        let (values, bytes) = (self.budget.values - before.values, self.budget.bytes - before.bytes);
        if let Some(id) = next.event.anchor_id().filter(|_| values <= ALIAS_VALUES_MAX) {
            self.budget.spend(values, bytes, at)?;
            self.anchors.insert(id, Anchored { node: node.clone(), values, bytes, height: node.lines.height() });
        }
        Ok(node)
    }

    fn alias(&mut self, id: usize, depth: usize, at: Position) -> Result<Node, Flaw> {
        let Some(anchored) = self.anchors.get(&id) else {
            return Err(at.limit(format!("this alias stands for itself, or for more than {ALIAS_VALUES_MAX} values, which is the limit")));
        };
        if depth + anchored.height > DEPTH_MAX {
            return Err(at.too_deep());
        }
        self.budget.spend(anchored.values - 1, anchored.bytes, at)?;
        Ok(anchored.node.clone().placed(at))
    }

    /// Checks how a scalar is written. The node has no value yet.
    fn scalar(&mut self, value: &str, next: &Next<'a>, key: &str) -> Result<Node, Flaw> {
        self.budget.spend(0, value.len(), next.at)?;
        let mut node = Node::new(Value::Null, next.at);
        if next.event.scalar().is_some_and(|(_, style)| style.is_plain()) {
            let after = next.span.end.byte_offset().and_then(|end| self.piece.get(end..)).unwrap_or_default();
            self.warnings.extend(advice::is_cut_by_comment(value, after).then(|| next.at.flaw(advice::COMMENT)));
            if let Some(name) = next.anchor.as_deref().filter(|name| !self.has_alias(name)) {
                // The anchor may be the first word of the value.
                let is_word = name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c));
                let is_empty = next.event.scalar().is_some_and(|(_, style)| style.is_omitted());
                match is_word && !is_empty && key != "command" {
                    true => self.warnings.push(next.at.flaw(advice::ANCHOR)),
                    false => node.spoil(Some(next.at.flaw(advice::ANCHOR))),
                }
            }
        }
        if !value.is_ascii() {
            node.spoil(guessed(self.text, next.span.slice(self.piece).unwrap_or(value), next.at));
        }
        Ok(node)
    }

    fn has_alias(&self, name: &str) -> bool {
        let words = || self.piece.split([' ', '\t', '\n', ',', '[', ']', '{', '}']).filter_map(|word| word.strip_prefix('*')).collect();
        self.aliases.get_or_init(words).contains(name)
    }

    fn items(&mut self, depth: usize, key: &str) -> Result<Vec<Node>, Flaw> {
        let mut items = Vec::new();
        loop {
            let next = self.next()?;
            if matches!(next.event, Event::SequenceEnd { .. }) {
                return Ok(items);
            }
            next.at.check_room(items.len())?;
            items.push(self.node(next, depth, Within::List, key)?);
        }
    }

    fn object(&mut self, depth: usize, within: Within, start: Position) -> Result<Node, Flaw> {
        let (mut fields, mut merged) = (Vec::new(), Vec::new());
        loop {
            let next = self.next()?;
            if matches!(next.event, Event::MappingEnd { .. }) {
                return Ok(Node::object(fields, merged, within, start));
            }
            let at = next.at;
            at.check_room(fields.len() + merged.len())?;
            let is_plain = next.event.scalar().is_some_and(|(_, style)| style.is_plain());
            let is_merge = is_plain && fits(next.event.tag(), "merge");
            let (key, flaw) = self.key(next, depth)?;
            let is_merge = is_merge && key == "<<";
            let next = self.next()?;
            let mut node = self.node(next, depth, if is_merge { within } else { Within::Field }, &key)?;
            node.spoil(flaw);
            if is_merge { merged.extend(node.into_items()) } else { fields.push(Field { key, at, node }) }
        }
    }

    /// A key as it was typed, and its mistake.
    fn key(&mut self, next: Next<'a>, depth: usize) -> Result<(String, Option<Flaw>), Flaw> {
        let (at, typed) = (next.at, next.event.scalar().map(|(typed, _)| typed.to_owned()));
        let Node { value, flaw, .. } = self.node(next, depth, Within::Field, "")?;
        // The limit counts values, not keys.
        self.budget.values -= 1;
        let key = match (typed, value) {
            (_, Value::String(key)) | (Some(key), _) => key,
            (None, value @ (Value::Number(_) | Value::Bool(_))) => value.to_string(),
            (None, _) => return Ok((String::new(), Some(at.flaw(advice::KEY)))),
        };
        Ok((key, flaw.map(|flaw| *flaw)))
    }
}

/// Whether there is no tag, or the standard tag with this name.
fn fits(tag: Option<&Tag>, name: &str) -> bool {
    tag.is_none_or(|tag| tag.suffix_in_namespace(STANDARD_TAGS).is_some_and(|suffix| suffix == name))
}

/// The value of a scalar. None if its tag is not a standard one, or does not fit. `yes` and `no` are texts, as in YAML 1.2.
fn resolve(typed: &str, style: &ScalarStyle, tag: Option<&Tag>) -> Option<Value> {
    let is_null = style.is_omitted() || matches!(typed, "" | "~" | "null" | "Null" | "NULL");
    let Some(tag) = tag else {
        return Some(match (style.is_plain(), is_null) {
            (false, _) => typed.into(),
            (true, true) => Value::Null,
            (true, false) => as_typed(typed),
        });
    };
    let is_number = || typed.trim_start_matches(['+', '-', '.']).starts_with(|c: char| c.is_ascii_digit());
    match &*tag.suffix_in_namespace(STANDARD_TAGS)? {
        "str" | "timestamp" | "merge" => Some(if style.is_omitted() { "" } else { typed }.into()),
        "null" if is_null => Some(Value::Null),
        "bool" => typed.to_ascii_lowercase().parse().ok().map(Value::Bool),
        "int" | "float" if is_number() => Some(as_typed(typed)),
        "binary" => String::from_utf8(STANDARD.decode(typed.split_whitespace().collect::<String>()).ok()?).ok().map(Value::String),
        _ => None,
    }
}

//! Reads a record of another program, and knows which of its values were taken.
//!
//! An importer sees a record only as a [`Node`], so these rules hold without its help:
//! - A value that it did not take or dismiss is a warning with its path, at any depth. Only empty values are dropped.
//! - A value of an unexpected type is converted if it has only one meaning. Otherwise it is an error, because a default in its place could
//!   start something that the other program would not start. The getter then returns nothing, and the importer goes on.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::fmt::Display;

use serde_json::Value;

use chrono_flow_model::form;
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::input::numbers::Unit;

/// Maximum length of a key in a path.
const KEY_CHARS_MAX: usize = 100;

/// The result of reading one record. The value counts only if there are no errors.
pub struct Reading<T> {
    pub value: T,
    pub warnings: Vec<String>,
    pub errors: Vec<String>,
}

/// The reader of the records in one file.
#[derive(Default)]
pub struct Reader {
    /// The characters that stand for bytes of an unknown encoding, outside of comments.
    guessed: BTreeSet<char>,
}

/// A position in a record, with its value. A missing value is like null.
#[derive(Clone)]
pub struct Node<'a> {
    value: &'a Value,
    path: String,
    log: &'a Log<'a>,
    is_cosmetic: bool,
    ignores_case: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Seen {
    /// An object or a list. Each of its members must be taken on its own.
    Opened,
    Taken,
}

struct Log<'a> {
    reader: &'a Reader,
    /// The key is the address of a value, because paths are ambiguous if keys contain dots.
    seen: RefCell<HashMap<*const Value, Seen>>,
    warnings: RefCell<Vec<String>>,
    errors: RefCell<Vec<String>>,
}

impl Reader {
    pub fn of(text: &Text) -> Reader {
        let lines = text.lines().zip(1..).filter(|(line, number)| text.is_guessed(*number) && !line.trim_start().starts_with('#'));
        Reader { guessed: lines.flat_map(|(line, _)| line.chars()).filter(|c| !c.is_ascii()).collect() }
    }

    pub fn read<T>(&self, record: &Value, take: impl FnOnce(&Node) -> T) -> Reading<T> {
        let log = Log { reader: self, seen: RefCell::default(), warnings: RefCell::default(), errors: RefCell::default() };
        let root = Node { value: record, path: String::new(), log: &log, is_cosmetic: false, ignores_case: false };
        root.open(Value::is_object, "an object");
        let value = take(&root);
        root.report_the_rest();
        Reading { value, warnings: log.warnings.take(), errors: log.errors.take() }
    }
}

/// Moving through a record.
impl<'a> Node<'a> {
    pub fn get(&self, key: &str) -> Node<'a> {
        self.open(Value::is_object, "an object");
        let in_any_case = || self.value.as_object()?.iter().find(|(name, _)| name.eq_ignore_ascii_case(key)).map(|(_, value)| value);
        let value = self.value.get(key).or_else(|| self.ignores_case.then(in_any_case)?);
        self.member(key, value.unwrap_or(&Value::Null))
    }

    pub fn entries(&self) -> Vec<(&'a str, Node<'a>)> {
        self.open(Value::is_object, "an object");
        self.value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), self.member(key, value))).collect()
    }

    pub fn items(&self) -> Vec<Node<'a>> {
        self.open(Value::is_array, "a list");
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items.map(|(index, value)| self.child(format!("{}[{index}]", self.path), value)).collect()
    }

    /// Reads this value as a record of its own, with its own paths, warnings and errors.
    pub fn record<T>(&self, take: impl FnOnce(&Node) -> T) -> Reading<T> {
        self.dismiss();
        self.log.reader.read(self.value, take)
    }

    /// This position with a default that the input has in another record.
    pub fn with_value(&self, value: &'a Value) -> Node<'a> {
        self.dismiss();
        self.child(self.path.clone(), value)
    }

    /// For values that can't change what runs, such as descriptions. Their errors are only warnings.
    pub fn cosmetic(&self) -> Node<'a> {
        Node { is_cosmetic: true, ..self.clone() }
    }

    /// For the fields of a struct in Go, whose JSON decoder ignores the case of keys. The members don't inherit this.
    pub fn in_any_case(&self) -> Node<'a> {
        Node { ignores_case: true, ..self.clone() }
    }
}

/// Taking values. Null and the empty text mean that there is no value.
impl Node<'_> {
    pub fn text(&self) -> Option<String> {
        let text = self.parsed("text", |text| Some(text.to_owned()))?;
        match text.chars().find(|c| !self.is_cosmetic && self.log.reader.guessed.contains(c)) {
            Some(c) => self.refuse(format!("found `{c}`, but {}", Text::GUESSED)),
            None => Some(text),
        }
    }

    pub fn flag(&self) -> Option<bool> {
        self.parsed("true or false", flag)
    }

    pub fn count(&self) -> Option<u64> {
        self.parsed("a whole number from 0", count)
    }

    /// A count for which 0 means that it is not set.
    pub fn positive(&self) -> Option<u64> {
        self.count().filter(|count| *count > 0)
    }

    /// One of these words, in any case.
    pub fn word(&self, words: &[&'static str]) -> Option<&'static str> {
        let allowed = words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ");
        self.parsed(&allowed, |text| words.iter().copied().find(|word| word.eq_ignore_ascii_case(text.trim())))
    }

    /// A text, number or boolean in a notation of the other program.
    pub fn parsed<T>(&self, allowed: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        self.dismiss();
        if self.is_absent() {
            return None;
        }
        let parsed = self.peek().and_then(|text| parse(&text));
        parsed.or_else(|| self.refuse(format!("found {}; allowed: {allowed}", form::shown(self.value))))
    }

    /// Takes everything in this value that is not taken yet, as it is written.
    pub fn take_rest(&self) -> Value {
        let rest = self.rest().unwrap_or_default();
        self.dismiss();
        rest
    }

    /// The text of a scalar, without taking it.
    pub fn peek(&self) -> Option<String> {
        match self.value {
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(self.value.to_string()),
            _ => None,
        }
    }

    /// Makes it an error if there is no value.
    pub fn required(&self) -> &Self {
        if self.is_empty() {
            self.refuse::<()>("it is missing or empty");
        }
        self
    }

    /// Whether there is nothing, not even in a list or an object. Like the next three, it takes nothing.
    pub fn is_empty(&self) -> bool {
        self.is_absent() || self.value.as_array().is_some_and(Vec::is_empty) || self.value.as_object().is_some_and(|all| all.is_empty())
    }

    pub fn is_missing(&self) -> bool {
        self.value.is_null()
    }

    pub fn is_object(&self) -> bool {
        self.value.is_object()
    }

    pub fn is_list(&self) -> bool {
        self.value.is_array()
    }
}

/// Values that are not converted.
impl Node<'_> {
    /// The value is known not to matter.
    pub fn dismiss(&self) {
        self.log.seen.borrow_mut().insert(self.value, Seen::Taken);
    }

    pub fn dismiss_keys(&self, keys: &[&str]) {
        keys.iter().for_each(|key| self.get(key).dismiss());
    }

    /// Dismisses the value if it is this default. Returns whether it is.
    pub fn dismiss_if(&self, default: &str) -> bool {
        let is_default = self.peek().is_some_and(|text| text.eq_ignore_ascii_case(default) || text.strip_suffix(".0") == Some(default));
        if is_default {
            self.dismiss();
        }
        is_default
    }

    /// Warns about a setting that we don't have, unless it is empty or switched off. Returns whether it warned.
    pub fn lose(&self, advice: impl Display) -> bool {
        self.dismiss();
        let is_on = !self.is_empty() && self.peek().and_then(|text| flag(&text)) != Some(false);
        if is_on {
            self.warn(format!("it is not converted. {advice}"));
        }
        is_on
    }

    /// Like `lose`, for a setting in which `0` and `false` are texts like any other, such as a pattern.
    pub fn lose_text(&self, advice: &str) {
        if !self.is_empty() {
            self.warn(format!("it is not converted. {advice}"));
        }
    }

    pub fn lose_keys(&self, keys: &[(&str, &str)]) {
        for (key, advice) in keys {
            self.get(key).lose(advice);
        }
    }

    pub fn warn(&self, what: impl Display) {
        self.dismiss();
        self.remark(what);
    }

    /// Warns about a value without taking it.
    pub fn remark(&self, what: impl Display) {
        self.log.warnings.borrow_mut().push(self.message(what));
    }

    /// Fails the record. Always returns None.
    pub fn refuse<T>(&self, why: impl Display) -> Option<T> {
        self.dismiss();
        let list = if self.is_cosmetic { &self.log.warnings } else { &self.log.errors };
        list.borrow_mut().push(self.message(why));
        None
    }
}

impl<'a> Node<'a> {
    fn member(&self, key: &str, value: &'a Value) -> Node<'a> {
        let key: String = key.chars().take(KEY_CHARS_MAX).collect();
        self.child(if self.path.is_empty() { key } else { format!("{}.{key}", self.path) }, value)
    }

    fn child(&self, path: String, value: &'a Value) -> Node<'a> {
        Node { value, path, log: self.log, is_cosmetic: self.is_cosmetic, ignores_case: false }
    }

    fn seen(&self) -> Option<Seen> {
        self.log.seen.borrow().get(&std::ptr::from_ref(self.value)).copied()
    }

    fn open(&self, fits: fn(&Value) -> bool, allowed: &str) {
        if self.is_empty() || self.seen().is_some() {
            return;
        }
        if fits(self.value) {
            self.log.seen.borrow_mut().insert(self.value, Seen::Opened);
        } else {
            // Only the type, because a text in the place of variables or headers can hold a password.
            self.refuse::<()>(format!("found {}; allowed: {allowed}", form::kind(self.value)));
        }
    }

    fn is_absent(&self) -> bool {
        self.value.is_null() || self.value.as_str() == Some("")
    }

    fn message(&self, what: impl Display) -> String {
        if self.path.is_empty() { what.to_string() } else { format!("`{}`: {what}", self.path) }
    }

    /// None if all of the value is taken.
    fn rest(&self) -> Option<Value> {
        match self.seen() {
            None => Some(self.value.clone()),
            Some(Seen::Taken) => None,
            Some(Seen::Opened) if self.is_list() => {
                let items = Vec::from_iter(self.items().iter().filter_map(Node::rest));
                (!items.is_empty()).then(|| items.into())
            }
            Some(Seen::Opened) => {
                let members = Vec::from_iter(self.entries().into_iter().filter_map(|(key, member)| Some((key, member.rest()?))));
                (!members.is_empty()).then(|| Value::from_iter(members))
            }
        }
    }

    /// Warns about each value that is not taken.
    pub fn report_the_rest(&self) {
        match self.seen() {
            Some(Seen::Opened) if self.is_list() => self.items().iter().for_each(Node::report_the_rest),
            Some(Seen::Opened) => self.entries().iter().for_each(|(_, member)| member.report_the_rest()),
            None if !self.is_empty() => self.warn("it is not converted. Check whether the job needs it"),
            _ => {}
        }
    }
}

/// The booleans of YAML 1.1, of Go and of Cronicle, which stores numbers.
pub fn flag(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" => Some(true),
        "false" | "f" | "no" | "n" | "off" => Some(false),
        number => count(number).map(|number| number > 0),
    }
}

fn count(text: &str) -> Option<u64> {
    text.trim().parse().ok().or_else(|| Unit::Count.read(text)?.try_into().ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use chrono_flow_model::input::encoding::document;

    fn read<T>(value: Value, take: impl FnOnce(&Node) -> T) -> Reading<T> {
        Reader::default().read(&json!({"a": value}), |record| take(&record.get("a")))
    }

    #[test]
    fn values_with_one_meaning_are_converted() {
        for yes in [json!(true), json!("yes"), json!("True"), json!("1"), json!(1), json!("ON")] {
            assert_eq!(read(yes, |node| node.flag()).value, Some(true));
        }
        for two in [json!(2), json!(2.0), json!("2"), json!("2.00"), json!(" 02")] {
            assert_eq!(read(two, |node| node.count()).value, Some(2));
        }
        assert_eq!(read(json!(8080), |node| node.text()).value.as_deref(), Some("8080"));
        assert_eq!(read(json!("forbid"), |node| node.word(&["Allow", "Forbid"])).value, Some("Forbid"));
    }

    #[test]
    fn other_values_are_errors_with_their_path() {
        for wrong in [json!(2.5), json!(-1), json!("inf"), json!("2 times"), json!([]), json!(true)] {
            assert!(read(wrong, |node| node.count()).errors[0].starts_with("`a`: found "));
        }
        assert_eq!(read(json!("Never"), |node| node.word(&["A", "B"])).errors, ["`a`: found the text `Never`; allowed: `A`, `B`"]);
        assert_eq!(read(json!("PW=x"), |node| node.dismiss_keys(&["b", "c"])).errors, ["`a`: found text; allowed: an object"]);
        let cosmetic = read(json!({"b": [1]}), |node| node.cosmetic().get("b").text());
        assert_eq!((cosmetic.errors.len(), cosmetic.warnings.len()), (0, 1));
    }

    #[test]
    fn values_that_nobody_took_are_reported_at_any_depth() {
        let record = json!({"b": [{"c": 1, "d": false, "e": "", "f": {}}, 7], "b[0].d": 1, "g": {"h": 1}});
        let reading = read(record, |node| {
            node.dismiss_keys(&["b[0].d", "g"]);
            node.get("b").items()[0].get("c").count()
        });
        let paths: Vec<&str> = reading.warnings.iter().filter_map(|warning| warning.split('`').nth(1)).collect();
        assert_eq!(paths, ["a.b[0].d", "a.b[1]"]);
    }

    #[test]
    fn latin_1_is_accepted_only_where_it_is_harmless() {
        let reader = Reader::of(&document(b"# \xe9\na: M\xfcller\n").unwrap());
        let reading = reader.read(&json!({"a": "Müller", "b": "é"}), |node| (node.get("a").cosmetic().text(), node.get("b").text()));
        assert!(reading.errors.is_empty() && reading.value.0.is_some());
        assert!(reader.read(&json!({"a": "Müller"}), |node| node.get("a").text()).errors[0].contains("UTF-8"));
    }
}

//! Checks and measures the fields of documents.

use serde_json::{Map, Value};

use crate::model::JobSpec;
use crate::views::fields::field;

/// The longest message. A message can repeat a line of the input.
pub const MESSAGE_CHARS_MAX: usize = 1_000;
/// The size of a value without its text.
pub const VALUE_BYTES: usize = 16;

/// A warning with its field, if the command has a CR. That is usually a line end from Windows.
pub fn carriage_return(fields: &Map<String, Value>) -> Option<(&'static str, String)> {
    let path = field!(JobSpec, command);
    let why = "`command` has a carriage return (`\\r`). The shell takes it for a part of the word before it. End lines with `\\n` alone";
    fields.get(path)?.as_str()?.contains('\r').then(|| (path, why.to_owned()))
}

/// The size of the texts, and `VALUE_BYTES` for each value.
pub fn size(fields: &Map<String, Value>) -> usize {
    fn of(value: &Value) -> usize {
        let inner = match value {
            Value::Object(fields) => size(fields),
            Value::Array(items) => items.iter().map(of).sum(),
            other => other.as_str().map_or(0, str::len),
        };
        VALUE_BYTES + inner
    }
    fields.iter().map(|(name, value)| name.len() + of(value)).sum()
}

/// The beginning of a text, with `…` if it has more.
pub fn cut(text: &str, chars_max: usize) -> String {
    text.char_indices().nth(chars_max).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

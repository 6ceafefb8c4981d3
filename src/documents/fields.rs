//! Checks and measures the fields of documents.

use serde_json::{Map, Value};

use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Need, On};

/// The longest message. A message can repeat a line of the input.
pub const MESSAGE_CHARS_MAX: usize = 1_000;
/// The size of a value without its text.
pub const VALUE_BYTES: usize = 16;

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

/// An edge as `--after` takes it: `a` or `b:done`.
pub fn edge_in_words((job, on): (&str, &str)) -> String {
    if on == On::Success.name() { job.to_owned() } else { format!("{job}:{on}") }
}

/// For example `import within 3600 s`.
pub fn need_in_words(need: &Need) -> String {
    if need.is_by_due_time() { format!("{} by due time", need.job) } else { format!("{} within {} s", need.job, need.within_s) }
}

/// For example `after a, b:done`.
pub fn after_in_words<'a>(edges: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    format!("after {}", some_of(edges.map(edge_in_words)))
}

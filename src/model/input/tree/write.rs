//! Formats documents as YAML or JSON. The text reads back unchanged, and has no character that could deceive its reader.

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use crate::text::{is_deceptive, visible_json, visible_yaml};

use super::documents::Documents;
use super::frame;

/// Formats a document as YAML. If that would not read back, writes JSON, which is also valid YAML.
pub fn yaml(document: &Map<String, Value>) -> String {
    let whole = Value::Object(document.clone());
    let text = any_yaml(&whole);
    let text = if text.ends_with('\n') { text } else { text + "\n" };
    if is_safe(&text, document) { text } else { format!("{}\n", visible_json(&whole.to_string())) }
}

/// A value as YAML, with escapes for deceptive characters.
pub fn any_yaml(value: &Value) -> String {
    // JSON is valid YAML, and has all texts in double quotes.
    let text = serde_saphyr::to_string(&Quoted(value)).unwrap_or_else(|_| format!("{value:#}\n"));
    visible_yaml(&text).into_owned()
}

/// Puts text with deceptive characters in double quotes, because only there YAML has escapes. Fails if a key has one.
struct Quoted<'a>(&'a Value);

impl Serialize for Quoted<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let deceives = |text: &str| text.contains(|c| c != '\n' && is_deceptive(c));
        match self.0 {
            Value::String(text) if deceives(text) => serde_saphyr::DoubleQuoted(text).serialize(serializer),
            Value::Array(items) => serializer.collect_seq(items.iter().map(Quoted)),
            Value::Object(pairs) if pairs.keys().any(|key| deceives(key)) => Err(serde::ser::Error::custom("a key needs double quotes")),
            Value::Object(pairs) => serializer.collect_map(pairs.iter().map(|(key, value)| (key, Quoted(value)))),
            other => other.serialize(serializer),
        }
    }
}

fn is_safe(text: &str, document: &Map<String, Value>) -> bool {
    let mut documents = Documents::default();
    documents.add("", &frame::around(text, None));
    let is_same = matches!(documents.read.as_slice(), [only] if only.fields == *document);
    is_same && documents.broken.is_empty() && !text.contains(|c| c != '\n' && is_deceptive(c))
}

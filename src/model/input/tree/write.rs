//! Formats documents as YAML or JSON. The text reads back unchanged, and has no character that could deceive its reader.

use serde_json::{Map, Value};

use crate::model::text::is_deceptive;

use super::documents::Documents;
use super::frame;

/// Formats a document as YAML. A field that needs escapes is written as JSON, which is also valid YAML.
pub fn yaml(document: &Map<String, Value>) -> String {
    let field = |(key, value): (&String, &Value)| {
        let alone = Map::from_iter([(key.clone(), value.clone())]);
        plain(&alone).unwrap_or_else(|| format!("{key}: {}\n", json(&value.to_string())))
    };
    let by_field = || Some(document.iter().map(field).collect::<String>()).filter(|text| is_safe(text, document));
    plain(document).or_else(by_field).unwrap_or_else(|| json(&Value::Object(document.clone()).to_string()) + "\n")
}

/// Escapes the deceptive characters of a JSON text. They can occur only in its strings.
pub fn json(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match must_escape(c) {
            true => escaped.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}"))),
            false => escaped.push(c),
        }
    }
    escaped
}

fn must_escape(c: char) -> bool {
    c != '\n' && is_deceptive(c)
}

fn plain(document: &Map<String, Value>) -> Option<String> {
    let text = serde_saphyr::to_string(document).ok()?;
    Some(if text.ends_with('\n') { text } else { text + "\n" }).filter(|text| is_safe(text, document))
}

fn is_safe(text: &str, document: &Map<String, Value>) -> bool {
    let mut documents = Documents::default();
    documents.add("", &frame::around(text, false));
    let is_same = matches!(documents.read.as_slice(), [only] if only.fields == *document);
    is_same && documents.broken.is_empty() && !text.contains(must_escape)
}

//! YAML in forms: a whole job in the YAML view, and the value of a single field.

use serde_json::{Map, Value};

use chrono_flow_model::input::tree::{Document, Documents, write};
use chrono_flow_model::text::visible_json;

use super::field::fields_of;
use super::mistake::Mistake;
use super::typed::Typed;

/// The only field of the YAML view.
pub const YAML: &str = "yaml";

/// The YAML view of a document, without its defaults.
pub fn fill_yaml(schema: &Value, document: &Map<String, Value>) -> Typed {
    let (mut short, mut typed) = (Map::new(), Typed::default());
    for field in fields_of(schema) {
        if let Some(value) = field.value_in(document) {
            field.put(&mut short, value.clone());
        }
    }
    typed.set(YAML, if short.is_empty() { String::new() } else { write::yaml(&short) });
    typed
}

/// The document in the YAML view. None if the view is empty.
pub fn read_yaml(typed: &Typed) -> Result<Option<Document>, Vec<Mistake>> {
    let text = typed.text(YAML);
    if text.trim().is_empty() { Ok(None) } else { document(text).map(Some) }
}

fn document(text: &str) -> Result<Document, Vec<Mistake>> {
    let mut documents = Documents::of_request();
    documents.add("", text);
    let mut read = documents.read.into_iter();
    let first = read.next();
    let second = read.next().map(|second| (second.place, "a second document begins here, but this page takes one job".to_owned()));
    // A form has no place for a warning, because the next page is that of the saved job.
    let wrong = documents.broken.into_iter().chain(documents.warnings).chain(second);
    let mistakes: Vec<Mistake> = wrong.map(|(place, why)| Mistake { line: Some(place.line.max(1)), ..Mistake::at("", why) }).collect();
    first.filter(|_| mistakes.is_empty()).ok_or(mistakes)
}

/// None if the text is blank.
pub fn read_value(text: &str) -> Result<Option<Value>, String> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    // Only objects are documents.
    let wrapped = text.lines().fold("value:\n".to_owned(), |wrapped, line| wrapped + "  " + line + "\n");
    let explain = |mistake: &Mistake| format!("line {}: {}", mistake.line.unwrap_or_default().saturating_sub(1).max(1), mistake.why);
    let mut document = document(&wrapped).map_err(|mistakes| mistakes.first().map(explain).unwrap_or_default())?;
    Ok(document.fields.shift_remove("value"))
}

/// If YAML would not read back, returns JSON, which is also YAML.
pub fn show_value(value: &Value) -> String {
    let text = write::any_yaml(value);
    let is_same = !text.contains('\r') && read_value(&text).is_ok_and(|read| read.as_ref() == Some(value));
    if is_same { text } else { visible_json(&value.to_string()).into_owned() }
}

//! Writes existing objects as documents. The text changes only if the configuration changes.

use serde_json::{Map, Value};

use chrono_flow_api::views::fields::field;
use chrono_flow_model::input::tree::{frame, write};
use chrono_flow_model::{JobSpec, UnixMs};

use super::kinds::{DELETED_LINKS, KINDS, Kind};

const SEPARATOR: &str = "---\n";

#[derive(Default)]
pub struct Export {
    is_json: bool,
    sees_secrets: bool,
    /// Each with the position of its kind, and its name.
    texts: Vec<(Option<usize>, String, String)>,
    bytes: usize,
    /// The number of jobs with `at` in the past.
    over: usize,
    /// The objects with secrets that nobody can read.
    hidden: Vec<String>,
    notes: Vec<String>,
    /// A job with secrets that the caller may not see.
    refused: Option<String>,
}

/// The text of an export, and what it lacks.
pub struct Exported {
    pub text: String,
    pub count: usize,
    pub notes: Vec<String>,
}

impl Export {
    pub fn new(is_json: bool, sees_secrets: bool) -> Export {
        Export { is_json, sees_secrets, ..Export::default() }
    }

    /// The kinds in the export of a folder, or of everything.
    pub fn kinds(folder: Option<&str>) -> Vec<&'static Kind> {
        KINDS.iter().filter(|kind| folder.is_none() || kind.is_in_folders).collect()
    }

    /// Adds an object in the form of the API.
    pub fn add(&mut self, kind: &Kind, thing: &Value, now: UnixMs) {
        self.over += usize::from(kind.is_job() && is_over(thing, now));
        let (Some(document), name) = (kind.document(thing), kind.name_of(thing)) else { return };
        if !self.sees_secrets && kind.is_job() && hides(&document, kind.schema()) {
            self.refused = Some(name.to_owned());
        }
        if let Some(deleted) = thing[DELETED_LINKS][0].as_str() {
            self.notes.push(format!("`{name}` names the deleted job `{deleted}`. Another server refuses it without a job of that name"));
        }
        self.hidden.extend(kind.hidden_fields(&document).next().map(|_| format!("{} `{name}`", kind.noun)));
        let text = if self.is_json { Value::Object(document).to_string() } else { write::yaml(&document) };
        self.bytes += text.len() + SEPARATOR.len();
        self.texts.push((KINDS.iter().position(|known| known.key == kind.key), name.to_owned(), text));
    }

    /// Notes that the caller may not read this kind.
    pub fn leave_out(&mut self, kind: &Kind) {
        self.notes.push(format!("{} are not exported, because you may not read them", kind.plural()));
    }

    /// The size of the documents so far.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether nothing was found.
    pub fn is_empty(&self) -> bool {
        self.texts.is_empty()
    }

    /// Fails if the text would lack the secrets of a job.
    pub fn finish(self) -> Result<Exported, String> {
        let Export { is_json, mut texts, over, hidden, mut notes, refused, .. } = self;
        if let Some(name) = refused {
            return Err(format!("an export needs the role `editor`, because `{name}` contains secrets"));
        }
        // Sorted by name, because ids differ between servers.
        texts.sort_unstable();
        let texts: Vec<String> = texts.into_iter().map(|(_, _, text)| text).collect();
        let text = if is_json { format!("[{}]", texts.join(",\n")) } else { frame::around(&texts.join(SEPARATOR), None) };
        if !hidden.is_empty() {
            notes.push(format!("nobody can read the secrets of {}. For another server, replace `***` with them", hidden.join(", ")));
        }
        if over > 0 {
            notes.push(format!("one-time jobs whose time has passed: {over}. Another server creates only those that other jobs name"));
        }
        Ok(Exported { text, count: texts.len(), notes })
    }
}

/// A job with `at` in the past can't be created again.
fn is_over(job: &Value, now: UnixMs) -> bool {
    job[field!(JobSpec, at)].as_str().and_then(|at| at.parse::<UnixMs>().ok()).is_some_and(|at| at <= now)
}

/// Whether a secret is hidden as `***`.
fn hides(fields: &Map<String, Value>, schema: &Value) -> bool {
    fields.iter().any(|(name, value)| {
        let schema = &schema["properties"][name.as_str()];
        match value {
            Value::Object(inner) if schema["x-secret"] == true => inner.values().any(|value| value == "***"),
            Value::Object(inner) => hides(inner, schema),
            Value::String(url) if schema["format"] == "http-url" => url.contains("***"),
            value => schema["x-secret"] == true && value == "***",
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hidden_secrets_are_noticed() {
        let hides = |document: Value| hides(document.as_object().unwrap(), JobSpec::schema());
        assert!(
            hides(json!({"env": {"A": "***"}}))
                && hides(json!({"http": {"url": "x", "headers": {"A": "***"}}}))
                && hides(json!({"stdin": "***"}))
        );
        assert!(!hides(json!({"description": "***", "env": {"A": {"secret": "a"}}})));
    }
}

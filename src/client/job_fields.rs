//! Reads and writes the fields of a job as JSON or YAML.

use std::path::Path;

use serde_json::{Map, Value};

use chrono_flow_model::JobSpec;
use chrono_flow_model::form::shorten;
use chrono_flow_model::input::encoding::{self, Text};
use chrono_flow_model::input::tree::{Document, Documents, FilePosition, write};
use chrono_flow_model::jobs::spec;
use chrono_flow_model::limits::FILES_BYTES_MAX;
use chrono_flow_platform::os::files::{self, name_of};

use super::failure::Failure;
use super::screen::note;

/// The name of the editor's file in messages.
const EDITED: &str = "the edited text";

/// Sets a field (such as `retry` or `env.TOKEN`) to null. In a merge patch, this restores the default.
pub fn unset(fields: &mut Map<String, Value>, path: &str) -> Result<(), Failure> {
    let (parents, name) = split_path(path);
    let mut object = fields;
    for parent in parents {
        let inner = object.entry(parent).or_insert_with(|| Value::Object(Map::new())).as_object_mut();
        object = inner.ok_or_else(|| Failure::Usage(format!("--unset {path}: `{parent}` has no inner fields")))?;
    }
    object.insert(name.to_owned(), Value::Null);
    Ok(())
}

/// The objects around a field, and its name. The name of a label, a variable or a header can have dots.
pub fn split_path(path: &str) -> (Vec<&str>, &str) {
    let (mut parents, mut rest, mut schema) = (Vec::new(), path, JobSpec::schema());
    while let Some((parent, inner)) = rest.split_once('.').filter(|_| schema["properties"].is_object()) {
        parents.push(parent);
        (rest, schema) = (inner, &schema["properties"][parent]);
    }
    (parents, rest)
}

/// Applies `change` to `fields`: merges objects, and replaces all other values.
pub fn overlay(fields: &mut Map<String, Value>, change: Map<String, Value>) {
    for (name, value) in change {
        match (fields.get_mut(&name), value) {
            (Some(Value::Object(inner)), Value::Object(change)) => overlay(inner, change),
            (_, value) => drop(fields.insert(name, value)),
        }
    }
}

/// The body of a `PUT` that replaces `stored`. The server removes a container only if the body says so.
pub fn replacing(stored: &Value, mut fields: Map<String, Value>) -> Value {
    if stored["container"].is_object() {
        fields.entry("container").or_insert(Value::Null);
    }
    fields.into()
}

/// Reads a file whose name the user has given. `-` stands for standard input.
pub fn text_of(path: &Path, bytes_max: usize) -> Result<Text, Failure> {
    files::document(path, bytes_max).map_err(|error| match error.kind() {
        std::io::ErrorKind::FileTooLarge => {
            Failure::Failed(format!("{}: the input is too large; allowed: {FILES_BYTES_MAX} bytes in all files together", name_of(path)))
        }
        _ => Failure::Failed(format!("can't read {}: {error}", name_of(path))),
    })
}

/// Reads the only document of a JSON or YAML file, and prints its warnings.
pub fn read_file(path: &Path) -> Result<Map<String, Value>, Failure> {
    let (fields, warnings) = only(&name_of(path), &text_of(path, FILES_BYTES_MAX)?).map_err(Failure::Failed)?;
    warn(&warnings);
    Ok(fields)
}

/// Parses the document from the editor.
pub fn parse(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    edited(bytes).map(|(fields, _)| fields)
}

/// Prints the warnings about the document from the editor.
pub fn warn_about(bytes: &[u8]) {
    edited(bytes).iter().for_each(|(_, warnings)| warn(warnings));
}

type Warned = (Map<String, Value>, Vec<(FilePosition, String)>);

fn edited(bytes: &[u8]) -> Result<Warned, String> {
    only(EDITED, &encoding::document(bytes).map_err(|why| format!("{EDITED}: {why}"))?)
}

fn only(file: &str, text: &Text) -> Result<Warned, String> {
    let mut documents = Documents::default();
    documents.add(file, text);
    if let Some((place, why)) = documents.broken.first() {
        return Err(format!("{place}: {why}"));
    }
    let [document] = <[Document; 1]>::try_from(documents.read).map_err(|all| {
        format!("{file}: it has {} documents, but this command takes one. For several, use `chrono-flow apply -f`", all.len())
    })?;
    Ok((document.fields, documents.warnings))
}

fn warn(warnings: &[(FilePosition, String)]) {
    warnings.iter().for_each(|(place, why)| note(format_args!("warning: {place}: {why}")));
}

/// The document for the editor: the fields that users can set, including those of a newer server, without defaults.
pub fn document(job: &Value) -> Result<String, Failure> {
    let mut document = job.as_object().cloned().unwrap_or_default();
    document.retain(|name, _| !spec::GIVEN.contains(&name.as_str()));
    shorten(&mut document, JobSpec::schema());
    let hint = "# Missing fields have their defaults. `chrono-flow job create --help` lists all fields.\n";
    Ok(format!("{hint}{}", write::yaml(&document)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_document_shows_what_users_write_and_reads_back() {
        let script = "set -e\necho \"100 %\" | sed 's/a/b/'\n";
        let job = json!({
            "id": 1, "name": "a", "schedule": "0 9 * * *", "time_zone": "UTC", "command": script, "env": {"K": "yes"}, "timeout_s": null,
            "next_fire_at": null, "revision": 2, "newer": [1],
        });
        let text = document(&job).unwrap();
        let fields =
            json!({"name": "a", "schedule": "0 9 * * *", "time_zone": "UTC", "command": script, "env": {"K": "yes"}, "newer": [1]});
        assert_eq!(Value::Object(parse(text.as_bytes()).unwrap()), fields, "{text}");
        assert!(text.contains("\nname: a\n") && text.contains("\n  echo \"100 %\" | sed 's/a/b/'\n"), "{text}");
    }

    #[test]
    fn a_file_is_json_or_yaml() {
        for good in [" {\"name\": \"a\"}", "name: a", "{name: a}", "---\nname: a\n---\n", "- name: a", "\u{feff}# c\rname: a\r"] {
            assert_eq!(parse(good.as_bytes()).map(Value::Object), Ok(json!({"name": "a"})), "{good}");
        }
        for bad in ["", "{", "{}x", "[1]", "a", "a: [", "name: a\nname: b", "name: a\n---\nname: b"] {
            assert!(parse(bad.as_bytes()).is_err(), "{bad}");
        }
        assert!(parse(b"\xff").is_err());
    }

    #[test]
    fn unset_fields_become_null() {
        let mut fields = Map::new();
        unset(&mut fields, "retry").unwrap();
        unset(&mut fields, "env.A.B").unwrap();
        assert_eq!(Value::Object(fields.clone()), json!({"retry": null, "env": {"A.B": null}}));
        assert!(unset(&mut fields, "retry.backoff_s").is_err());
    }
}

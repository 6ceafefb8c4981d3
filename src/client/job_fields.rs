//! Reads and writes the fields of a job as JSON or YAML.

use std::fs;
use std::io::Read;
use std::path::Path;

use serde_json::{Map, Value};

use crate::model::JobSpec;
use crate::model::jobs::spec;

use super::failure::Failure;

/// Maximum size of a job's file, as in the API.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Sets a field (such as `retry` or `env.TOKEN`) to null. In a merge patch, this restores the default.
pub fn unset(fields: &mut Map<String, Value>, path: &str) -> Result<(), Failure> {
    match path.split_once('.') {
        None => drop(fields.insert(path.to_owned(), Value::Null)),
        Some((field, name)) => match fields.entry(field).or_insert_with(|| Value::Object(Map::new())) {
            Value::Object(inner) => drop(inner.insert(name.to_owned(), Value::Null)),
            _ => return Err(Failure::Usage(format!("--unset {path}: `{field}` has no inner fields"))),
        },
    }
    Ok(())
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

/// Reads one object from a JSON or YAML file. `-` stands for standard input.
pub fn read_file(path: &Path) -> Result<Map<String, Value>, Failure> {
    let failed = |error: std::io::Error| Failure::Failed(format!("can't read {}: {error}", path.display()));
    let mut bytes = Vec::new();
    if path.as_os_str() == "-" {
        std::io::stdin().take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(failed)?;
    } else {
        fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)).map_err(failed)?;
    }
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(Failure::Failed(format!("{} has more than {FILE_BYTES_MAX} bytes", path.display())));
    }
    parse(&bytes).map_err(|why| Failure::Failed(format!("{}: {why}", path.display())))
}

/// Parses one object. If the text begins with a brace, it is JSON, otherwise YAML.
pub fn parse(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "it is not UTF-8".to_owned())?;
    let value = match text.trim_start().starts_with('{') {
        true => serde_json::from_str(text).map_err(|error| format!("it is not valid JSON: {error}")),
        false => yaml(text, 0).map_err(|(_, why)| why),
    };
    match value? {
        Value::Object(object) => Ok(object),
        _ => Err("it must be one object with the fields of a job".to_owned()),
    }
}

/// Parses YAML that follows after `lines_before` lines. The error has its line, from 0.
pub fn yaml(text: &str, lines_before: usize) -> Result<Value, (usize, String)> {
    // `yes` and `no` are texts, as in YAML 1.2.
    serde_saphyr::from_str_with_options(text, serde_saphyr::options! { strict_booleans: true }).map_err(|error| {
        let line = error.location().map_or(0, |location| location.line().saturating_sub(1) as usize);
        let shown = error.render_with_options(serde_saphyr::render_options! { line_offset: lines_before as u64 });
        (line, format!("it is not valid YAML: {shown}"))
    })
}

/// Removes fields with their default value. Keeps required fields, and the time zone, because its default depends on the server.
pub fn shorten(fields: &mut Map<String, Value>, schema: &Value) {
    fields.retain(|name, value| {
        let is_required = schema["required"].as_array().is_some_and(|required| required.iter().any(|field| field == name));
        let schema = &schema["properties"][name.as_str()];
        if is_required || name == "time_zone" || schema["default"] != *value {
            if let (Value::Object(inner), true) = (&mut *value, schema["properties"].is_object()) {
                shorten(inner, schema);
            }
            return true;
        }
        false
    });
}

/// The document for the editor: the fields that users can set, including those of a newer server, without defaults.
pub fn document(job: &Value) -> Result<String, Failure> {
    let mut document = job.as_object().cloned().unwrap_or_default();
    document.retain(|name, _| !spec::GIVEN.contains(&name.as_str()));
    shorten(&mut document, JobSpec::schema());
    let hint = "# Missing fields have their defaults. `chrono-flow job create --help` lists all fields.\n";
    let text = serde_saphyr::to_string(&document).map(|text| format!("{hint}{text}"));
    text.map_err(|error| Failure::Failed(format!("can't convert the job to YAML: {error}")))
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
        assert_eq!(parse(b" {\"name\": \"a\"}"), parse(b"name: a"));
        for bad in ["{", "{}x", "[1]", "a", "a: [", "name: a\nname: b"] {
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

//! `chrono-flow export`: writes everything that `apply` can create. The output changes only if the configuration changes.

use serde_json::{Map, Value};

use crate::cli::client::Format;
use crate::client::api::Api;
use crate::client::failure::{Failure, Outcome};
use crate::client::job_fields;
use crate::client::screen::{Screen, note};
use crate::model::{JobSpec, UnixMs};
use crate::views::fields::field;

use super::existing::{list, sees_secrets};
use super::kinds::KINDS;

pub fn export(api: &Api, screen: &Screen, folder: Option<&str>) -> Outcome {
    let folder = folder.filter(|folder| *folder != "/");
    let may_see_secrets = sees_secrets(&api.get("/whoami")?.read()?);
    let is_yaml = screen.format != Format::Json;
    let mut texts: Vec<(usize, String, String)> = Vec::new();
    let (mut over, mut hidden, mut failure) = (0, Vec::new(), None);
    for (place, kind) in KINDS.iter().enumerate().filter(|(_, kind)| folder.is_none() || kind.is_in_folders) {
        let listed = list(api, kind, folder, |thing| {
            if kind.is_job() && is_over(&thing, screen.now) {
                over += 1;
                return;
            }
            let Some(document) = kind.document(&thing) else { return };
            if !may_see_secrets && kind.is_job() && hides(&document, kind.schema()) {
                failure = Some(Failure::Failed(format!(
                    "an export needs the role `editor`, because `{}` contains secrets",
                    kind.name_of(&thing)
                )));
            }
            hidden.extend(kind.hidden_fields(&document).next().map(|_| format!("{} `{}`", kind.noun, kind.name_of(&thing))));
            let text = if is_yaml { yaml(document) } else { Value::Object(document).to_string() };
            texts.push((place, kind.name_of(&thing).to_owned(), text));
        });
        match listed {
            Err(refused) if refused.is("forbidden") && !kind.is_in_folders => {
                note(format_args!("note: {} are not exported, because you may not read them", kind.plural()));
            }
            listed => listed?,
        }
    }
    if let Some(failure) = failure {
        return Err(failure);
    }
    if let Some(folder) = folder.filter(|_| texts.is_empty() && over == 0) {
        return Err(Failure::Failed(format!("there is no folder `{folder}`; `chrono-flow folder list` shows all folders")));
    }
    // Sorted by name, because ids differ between servers.
    texts.sort_unstable();
    let texts: Vec<String> = texts.into_iter().map(|(_, _, text)| text).collect();
    match is_yaml {
        true => screen.raw(texts.join("---\n").as_bytes())?,
        false => screen.json(&format!("[{}]", texts.join(",\n")))?,
    }
    if !hidden.is_empty() {
        note(format_args!("note: nobody can read the secrets of {}. For another server, replace `***` with them", hidden.join(", ")));
    }
    if over > 0 {
        note(format_args!("note: not exported: {over} (one-time jobs whose time has passed)"));
    }
    Ok(0)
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

/// Formats a document as YAML. If the result could not be read correctly, uses JSON, which is also valid YAML.
pub fn yaml(document: Map<String, Value>) -> String {
    let document = Value::Object(document);
    let text = serde_saphyr::to_string(&document).unwrap_or_default();
    let text = if text.ends_with('\n') { text } else { text + "\n" };
    let reads_back = !text.lines().any(|line| line.starts_with("---") || line.starts_with("...")) && !text.starts_with(['{', '[']);
    match reads_back && job_fields::yaml(&text, 0).is_ok_and(|read| read == document) {
        true => text,
        false => format!("{document}\n"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::documents::Documents;
    use super::*;

    /// Texts that YAML could take for other types.
    const ODD: &[&str] = &[
        "",
        " ",
        "yes",
        "no",
        "null",
        "~",
        "1",
        "1e3",
        "0x1F",
        "012",
        "1_000",
        ".inf",
        "2026-12-18",
        "2026-12-18T12:00:00Z",
        "a: b",
        "a #b",
        "- a",
        "[",
        "{",
        "*a",
        "&a",
        "!a",
        "%a",
        "@a",
        "`a",
        "'",
        "\"",
        "\\",
        "---",
        "...",
        "a\n",
        "a\n\n",
        "\na",
        " a\n  b\n",
        "a\n---\nb",
        "a\t",
        "\ta",
        "a \nb",
        "a\rb",
        "a\r\nb\r\n",
        "\u{85}",
        "\u{2028}",
        "\u{feff}a",
        "\u{7f}",
        "\u{1b}[0m",
        "<<",
        "=",
        "true",
        "a  \n\n  b",
        "# a",
        "? a",
    ];

    #[test]
    fn any_exported_text_reads_back_unchanged() {
        let long = "word ".repeat(100);
        for odd in ODD.iter().copied().chain([long.as_str()]) {
            let document = json!({"name": "a", "command": odd, "env": {odd: odd}, "exec": [odd, "b"]});
            let text = yaml(document.as_object().unwrap().clone());
            let mut documents = Documents::default();
            documents.add("f", &format!("name: first\n---\n{text}---\nname: last\n"));
            assert_eq!((documents.read.len(), documents.broken.len()), (3, 0), "{odd:?}\n{text}");
            assert_eq!(Value::Object(documents.read[1].fields.clone()), document, "{text}");
        }
        assert!(yaml(json!({"name": "a", "command": "x\ny\n"}).as_object().unwrap().clone()).contains("command: |\n  x\n  y\n"));
    }

    #[test]
    fn hidden_secrets_are_noticed() {
        let hides = |document: Value| hides(document.as_object().unwrap(), JobSpec::schema());
        assert!(
            hides(json!({"env": {"A": "***"}}))
                && hides(json!({"http": {"url": "x", "headers": {"A": "***"}}}))
                && hides(json!({"stdin": "***"}))
        );
        assert!(!hides(json!({"description": "***", "env": {"A": {"secret": "a"}}})));
        let sees = |grants: Value| sees_secrets(&serde_json::from_value(json!({"name": "a", "grants": grants})).unwrap());
        assert!(sees(json!([{"role": "admin", "folder": null}])));
        assert!(!sees(json!([{"role": "editor", "folder": "a"}, {"role": "viewer", "folder": null}])));
        assert!(!sees(json!([{"role": "newer", "folder": null}])));
    }
}

//! `chrono-flow export`: writes everything that `apply` can create. The output changes only if the configuration changes.

use serde_json::{Map, Value};

use crate::cli::client::Format;
use crate::client::api::Api;
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::{Screen, note};
use crate::model::input::tree::{frame, write};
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
            let text = if is_yaml { write::yaml(&document) } else { Value::Object(document).to_string() };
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
        true => screen.raw(frame::around(&texts.join("---\n"), false).as_bytes())?,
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
        let sees = |grants: Value| sees_secrets(&serde_json::from_value(json!({"name": "a", "grants": grants})).unwrap());
        assert!(sees(json!([{"role": "admin", "folder": null}])));
        assert!(!sees(json!([{"role": "editor", "folder": "a"}, {"role": "viewer", "folder": null}])));
        assert!(!sees(json!([{"role": "newer", "folder": null}])));
    }
}

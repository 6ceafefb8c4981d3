//! Holds the output of `chrono-flow schema` against Python's jsonschema, and against `chrono-flow check`.

use std::fs;
use std::process::Command;

use crate::examples::blocks;
use crate::python::python_tool;

/// Prints for each file whether the schema accepts all its documents. Editors read times and `on` as texts.
const VALIDATE: &str = r#"
import json, sys, jsonschema, yaml
class Loader(yaml.SafeLoader):
    yaml_implicit_resolvers = {
        first: [(tag, form) for tag, form in found if not tag.endswith("timestamp") and (not tag.endswith("bool") or first in "tf")]
        for first, found in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }
schema = json.load(open(sys.argv[1]))
jsonschema.Draft7Validator.check_schema(schema)
for name in sys.argv[2:]:
    errors = [error.message for it in yaml.load_all(open(name), Loader) for error in jsonschema.Draft7Validator(schema).iter_errors(it)]
    print(errors[0][:200].replace("\n", " ") if errors else "valid")
"#;

const VALID: &[&str] = &[
    "{name: a, command: x, timeout_s: 10 min, retry: {backoff_s: 1h}, env: {A: 1, B: {secret: b}}, overlap: null, locks: a}",
    "[{name: a, http: {url: {secret: a}, method: POST, body: b}, notify: {to: [a], on: [failure], late_after_s: 1m}}, {lock: a, max: 2}]",
    "{name: a, command: x, calendar: de, schedule: '@daily', ignore_warnings: [no_coming_run], fan_out: {shards: 2}}",
    "{folder: a, pause: null}\n---\n{notifications: all}\n---\n{access: a, group: b, grants: [{role: viewer, folder: a}]}",
    "{calendar: de, closed: {2027-01-01: New Year}}\n---\n{target: a, kind: slack, url: 'https://a.example'}",
];
const WRONG: &[&str] = &[
    "{name: a, comand: x}",
    "{command: x}",
    "{name: a, command: x, overlap: never}",
    "{name: a, command: x, retry: {attempts: 3}}",
    "{name: a, command: x, timeout_s: 0}",
    "[{name: a, command: x, ignore_warnings: [pipes]}]",
    "{name: a, http: {method: GET}}",
    "{target: a}",
    "{lock: a, command: x}",
    "{notifications: some}",
];

#[test]
#[ignore = "needs Python"]
fn the_schema_agrees_with_check_on_the_examples_of_the_manual_and_on_mistakes() {
    let folder = tempfile::tempdir().unwrap();
    let program = |args: &[&str]| Command::new(env!("CARGO_BIN_EXE_chrono-flow")).args(args).current_dir(&folder).output().unwrap();
    fs::write(folder.path().join("schema.json"), program(&["schema"]).stdout).unwrap();
    let is_valid = |text: &str| {
        fs::write(folder.path().join("checked.yaml"), text).unwrap();
        program(&["check", "-f", "checked.yaml"]).status.success()
    };
    let pages =
        fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/docs")).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let examples = pages.filter(|page| page.ends_with(".md")).flat_map(|page| blocks(&format!("docs/{page}"), "yaml"));
    let mut texts: Vec<String> = examples.filter(|text| is_valid(text)).collect();
    assert!(texts.len() > 5 && VALID.iter().all(|text| is_valid(text)) && !WRONG.iter().any(|text| is_valid(text)));
    texts.extend(VALID.iter().chain(WRONG).map(ToString::to_string));
    let names = Vec::from_iter((0..texts.len()).map(|number| format!("{number}.yaml")));
    names.iter().zip(&texts).for_each(|(name, text)| fs::write(folder.path().join(name), text).unwrap());
    let said = python_tool("python").args(["-c", VALIDATE, "schema.json"]).args(names).current_dir(&folder).output().unwrap();
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
    for (verdict, text) in String::from_utf8(said.stdout).unwrap().lines().zip(&texts) {
        assert_eq!(verdict == "valid", !WRONG.contains(&text.as_str()), "{verdict}\n{text}");
    }
}

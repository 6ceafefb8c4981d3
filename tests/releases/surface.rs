//! Everything that programs of users can depend on: routes, parameters, fields, commands, flags and variables. Each release has a list of
//! them, and this version must have all of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::api::Api;
use crate::stored::{Standalone, data, items, releases};

/// Words by their place, such as `--limit` and `-n` for `flags of chrono-flow run list`.
#[derive(Default)]
pub struct Surface(BTreeMap<String, BTreeSet<String>>);

impl Surface {
    /// Asks the program and its running server.
    pub fn of(program: &Path, api: &Api) -> Surface {
        let mut surface = Surface::default();
        surface.add_command(program, &[]);
        surface.add_routes(&api.get("/openapi.json").expect(200));
        let job = api.create_manual("environment", "env");
        let run = api.wait_ended(api.run_now(&job, None)["id"].as_str().unwrap());
        api.output(&run.id).lines().filter_map(|line| line.split_once('=')).for_each(|(name, _)| surface.add("variables of a run", name));
        // The shell sets these, or the server passes them on if it has them.
        surface.0.entry("variables of a run".into()).or_default().retain(|name| !["_", "SHLVL", "OLDPWD", "LANG", "TZ"].contains(&&**name));
        surface
    }

    fn parse(text: &str) -> Surface {
        let lines = text.lines().map(|line| line.split_once(": ").unwrap_or_else(|| panic!("not a line of a list: {line}")));
        Surface(lines.map(|(place, words)| (place.to_owned(), words.split(' ').map(str::to_owned).collect())).collect())
    }

    pub fn text(&self) -> String {
        self.0.iter().map(|(place, words)| format!("{place}: {}\n", Vec::from_iter(words.clone()).join(" "))).collect()
    }

    fn add(&mut self, place: &str, word: &str) {
        self.0.entry(place.to_owned()).or_default().insert(word.to_owned());
    }

    /// Adds the commands, flags and variables in the help of a command, and of the commands below it.
    fn add_command(&mut self, program: &Path, command: &[&str]) {
        let (help, name) = (help(program, command), [&["chrono-flow"], command].concat().join(" "));
        let words = help.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.filter(|word| word.len() > 12 && word.starts_with("CHRONO_FLOW_")).for_each(|word| self.add("variables", word));
        let mut is_command = false;
        for line in help.lines() {
            let (text, indent) = (line.trim_start(), line.len() - line.trim_start().len());
            match indent {
                0 => is_command = text == "Commands:",
                2 if is_command && !text.starts_with("help ") => {
                    let below = text.split(' ').next().unwrap();
                    self.add(&format!("commands of {name}"), below);
                    self.add_command(program, &[command, &[below]].concat());
                }
                2 | 6 if text.starts_with('-') => {
                    let flags = text.split("  ").next().unwrap().split([' ', ',', '[', '=']).filter(|word| word.starts_with('-'));
                    flags.for_each(|flag| self.add(&format!("flags of {name}"), flag.trim_end_matches('.')));
                }
                _ => {}
            }
        }
    }

    fn add_routes(&mut self, document: &Value) {
        // Generated clients have a class for each.
        document["components"]["schemas"].as_object().unwrap().keys().for_each(|name| self.add("schemas", name));
        for (path, methods) in document["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                let route = format!("{} {}", method.to_uppercase(), without_names(path));
                self.add(&format!("methods of {}", without_names(path)), &method.to_uppercase());
                for parameter in items(&operation["parameters"]).iter().filter(|parameter| parameter["in"] != "path") {
                    self.add(&format!("parameters of {route}"), parameter["name"].as_str().unwrap());
                }
                self.add_fields(&format!("request of {route}"), "", &operation["requestBody"]["content"]["application/json"]["schema"]);
                for (_, response) in operation["responses"].as_object().unwrap().iter().filter(|(status, _)| status.starts_with('2')) {
                    self.add_fields(&format!("response of {route}"), "", &response["content"]["application/json"]["schema"]);
                }
            }
        }
    }

    /// Adds the fields of a JSON schema as `retry.backoff_s`, and their choices as `overlap=skip`.
    fn add_fields(&mut self, place: &str, path: &str, schema: &Value) {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            self.add(place, &path);
            self.add_fields(place, &path, field);
        }
        for choice in items(&schema["enum"]).iter().chain([&schema["const"]]).filter_map(Value::as_str) {
            self.add(place, &format!("{path}={choice}"));
        }
        let alternatives = ["oneOf", "anyOf", "allOf"].into_iter().flat_map(|key| items(&schema[key]));
        for inner in alternatives.chain(schema.get("items")).chain(schema.get("additionalProperties")) {
            self.add_fields(place, path, inner);
        }
    }
}

/// A path without the names of its parameters, which callers don't see.
fn without_names(path: &str) -> String {
    path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect::<Vec<_>>().join("/")
}

/// The help for these arguments, or the error. If the last argument takes a value, that is the first `--help`.
fn help(program: &Path, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).args(["--help", "--help"]).env_clear().stdin(Stdio::null()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Whether the program accepts a command or a flag that its help does not show.
fn is_hidden(program: &Path, place: &str, word: &str) -> bool {
    let Some(command) = place.strip_prefix("flags of chrono-flow").or_else(|| place.strip_prefix("commands of chrono-flow")) else {
        return false;
    };
    let answer = help(program, &command.split_whitespace().chain([word]).collect::<Vec<_>>());
    !["unexpected argument", "unrecognized subcommand"].iter().any(|refusal| answer.contains(refusal))
}

#[test]
fn everything_in_the_lists_of_the_releases_still_exists() {
    let (program, mut standalone) = (Path::new(env!("CARGO_BIN_EXE_chrono-flow")), Standalone::new());
    let api = standalone.start();
    let today = Surface::of(program, &api);
    assert!(
        !is_hidden(program, "flags of chrono-flow job create", "--colour") && !is_hidden(program, "commands of chrono-flow job", "paint")
    );
    let mut missing = Vec::new();
    for release in releases() {
        for (place, words) in Surface::parse(&fs::read_to_string(data(&format!("{release}.txt"))).unwrap()).0 {
            let is_there =
                |word: &String| today.0.get(&place).is_some_and(|known| known.contains(word)) || is_hidden(program, &place, word);
            missing.extend(words.iter().filter(|word| !is_there(word)).map(|word| format!("release {release}: {place}: {word}")));
            // The server itself has the route, and not only its description.
            if let Some(path) = place.strip_prefix("methods of ") {
                let answer = api.call("OPTIONS", &path.replace("{}", "1"), &[], None);
                let allowed = answer.header("allow").unwrap_or_default();
                missing
                    .extend(words.iter().filter(|word| !allowed.contains(*word)).map(|word| format!("release {release}: {word} {path}")));
            }
        }
    }
    assert!(missing.is_empty(), "this version lacks:\n{}", missing.join("\n"));
}

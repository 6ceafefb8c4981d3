//! Tests with servers of other versions: the responses of the real server, changed on their way to the client.

use serde_json::{Value, json};

use crate::server::{Place, Server};
use crate::shell::Shell;
use crate::simulated::serve;

const RELEASE_1: &str = include_str!("../releases/data/1-ff7d103.txt");
const RELEASE_2: &str = include_str!("../releases/data/2-b19ac89.txt");

/// Commands that read from the server, each with a text that it prints. Release 1 has only the routes of the first six.
const COMMANDS: &[(&str, &str)] = &[
    ("job list", "team/a"),
    ("job show 1", "exit 3"),
    ("job next 1", "-01-01T00:00:00Z"),
    ("run list", "exit code 3"),
    ("worker list", "standalone"),
    ("cluster status", "REACHABLE"),
    ("run show team/a", "team/a"),
    ("why team/a", "version 1"),
    ("folder list", "team"),
    ("target list", "ops"),
    ("token list", "deploy"),
    ("access list", "group staff"),
    ("whoami", "local"),
];

/// A server with one object of each kind.
fn filled(place: &Place) -> Server {
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["job", "create", "team/a", "--schedule", "@yearly", "--command", "exit 3"]);
    shell.fails(1, &["job", "run", "team/a", "--wait"]);
    shell.ok(&["target", "set", "ops", "kind=job", "job=team/a"]);
    shell.ok(&["token", "create", "deploy", "--role", "editor"]);
    shell.ok(&["access", "set", "staff", "--group", "staff", "--role", "viewer"]);
    server
}

/// A shell whose requests go to this server. `change` gets the request, and each object of the response.
fn through(server: &Server, change: impl Fn(&str, &mut Value) + Send + Sync + 'static) -> Shell {
    let api = server.api();
    let forward = move |request: &str, _| {
        let (method, path) = request.split_once(' ').unwrap();
        let response = api.call(method, path, &[], None);
        let mut body = response.json();
        match &mut body {
            Value::Array(rows) => rows.iter_mut().for_each(|row| change(request, row)),
            object => change(request, object),
        }
        (response.status, body)
    };
    serve(forward).0
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

/// Removes the fields that the list of a release does not have for this request.
fn as_in(release: &str, request: &str, object: &mut Value) {
    let is_variable = |part: &str| part.starts_with(|c: char| c.is_ascii_digit()) || part.starts_with("team");
    let parts = request.split('?').next().unwrap().split('/');
    let route: Vec<&str> = parts.map(|part| if is_variable(part) { "{}" } else { part }).collect();
    let place = format!("response of {}: ", route.join("/"));
    let fields = release.lines().find_map(|line| line.strip_prefix(&place)).unwrap_or_else(|| panic!("no {place}"));
    object.as_object_mut().unwrap().retain(|name, _| words(fields).contains(&name.as_str()));
}

#[test]
fn the_client_reads_the_responses_of_each_release() {
    let place = Place::new();
    let server = filled(&place);
    for (release, commands) in [(RELEASE_1, &COMMANDS[..6]), (RELEASE_2, COMMANDS)] {
        let shell = through(&server, move |request, object| as_in(release, request, object));
        assert_eq!(shell.json(&["run", "list"])[0].get("parameters"), None, "newer fields are removed");
        for (command, text) in commands {
            let out = shell.ok(&words(command));
            assert!(out.contains(text), "{command}: {out}");
        }
    }
}

/// Adds a field to each object with an enum, and gives each enum an unknown value.
fn as_newer(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(as_newer),
        Value::Object(object) => {
            object.values_mut().for_each(as_newer);
            for name in ["state", "reason", "trigger", "role", "kind", "overlap", "catch_up", "issuer", "on"] {
                if let Some(value) = object.get_mut(name) {
                    *value = if name == "on" { json!(["new_event"]) } else { json!(format!("new_{name}")) };
                    object.insert("novelty".to_owned(), json!({"depth": 7}));
                }
            }
        }
        _ => {}
    }
}

#[test]
fn unknown_fields_and_values_of_a_newer_server_are_printed() {
    let place = Place::new();
    let server = filled(&place);
    let shell = through(&server, |_, object| as_newer(object));
    let unknown = [
        ("job list", "new_state"),
        ("job show 1", "depth=7"),
        ("run list", "new_trigger"),
        ("run list", "exit code 3, new_reason"),
        ("run show team/a", "depth=7"),
        ("worker list", "new_state"),
        ("cluster status", "new_role"),
        ("target list", "new_kind"),
        ("token list", "new_role on everything"),
        ("access list", "new_role on everything"),
        ("whoami", "new_role on everything"),
        ("export", "overlap: new_overlap"),
    ];
    for (command, text) in COMMANDS.iter().chain(&unknown) {
        let out = shell.ok(&words(command));
        assert!(out.contains(text), "{command}: {out}");
    }
    for (command, path) in [("job show 1", "/jobs/1"), ("token list", "/tokens"), ("access list", "/access")] {
        let mut sent = server.api().get(path).expect(200);
        as_newer(&mut sent);
        assert_eq!(shell.ok(&[&["-o", "json"], &words(command)[..]].concat()), format!("{sent}\n"));
    }
    assert_eq!(shell.json(&["run", "list", "--worker", "standalone"])[0]["novelty"], json!({"depth": 7}));
}

#[test]
fn a_response_that_does_not_fit_is_an_error_with_the_reason() {
    let place = Place::new();
    let server = filled(&place);
    let shell = through(&server, |request, object| match request {
        "GET /workers" => object["slots"] = json!("many"),
        _ => drop(object.as_object_mut().unwrap().remove("scheduled_at")),
    });
    let unexpected = "error: the server's response has an unexpected form: ";
    let err = shell.fails(1, &["run", "list"]);
    assert!(err.starts_with(&format!("{unexpected}missing field `scheduled_at`")) && err.contains("Check --server"), "{err}");
    let err = shell.fails(1, &["worker", "list"]);
    assert!(err.starts_with(&format!("{unexpected}invalid type: string \"many\", expected u32")), "{err}");
    assert_eq!(shell.json(&["worker", "list"])[0]["slots"], "many", "programs get it unchanged");
}

//! Tests of notifications on the command line, with the examples of docs/notifications.md.

use std::process::{Command, Stdio};

use serde_json::json;

use crate::inbox::{Inbox, Manner};
use crate::server::Place;
use crate::shell::{Shell, left};

const DOCUMENT: &str = include_str!("../../docs/notifications.md");

/// The code blocks in this language.
fn examples(language: &str) -> Vec<&'static str> {
    let begin = format!("```{language}\n");
    DOCUMENT.split(&*begin).skip(1).map(|rest| rest.split("```").next().unwrap()).collect()
}

#[test]
#[ignore = "needs curl and Python"]
fn the_examples_of_the_document_work() {
    let place = Place::new();
    let server = place.start_with(&["--private-targets"], &[]);
    let (shell, inbox) = (Shell::new(&server), Inbox::new(Manner::Answers(200)));
    std::fs::write(place.path("slack-url.txt"), inbox.url()).unwrap();
    std::fs::write(place.path("hook-url.txt"), inbox.url() + "\n").unwrap();
    std::fs::write(place.path("smtp-url.txt"), "smtps://u:p%40ss@mail.example.com").unwrap();
    let program = std::path::Path::new(env!("CARGO_BIN_EXE_chrono-flow"));
    let path = format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let examples_of_shell = examples("sh");
    assert!(examples_of_shell.len() >= 7);
    for example in examples_of_shell {
        let api = format!("http://{}", server.address());
        let mut command = Command::new("sh");
        command.current_dir(&place).args(["-euc", example]).stdin(Stdio::null()).env("PATH", &path).env("CHRONO_FLOW_SERVER", &api);
        let left = left(command.env("api", api).env("json", "Content-Type: application/json").output().expect("a shell"));
        assert_eq!(left.code, 0, "{example}\n{}{}", left.out, left.err);
    }
    let names: Vec<_> = shell.json(&["target", "list"]).as_array().unwrap().iter().map(|target| target["name"].clone()).collect();
    assert_eq!(names, ["hook", "ops", "pager", "people"]);
    assert_eq!(shell.json(&["job", "show", "billing/nightly"])["notify"]["after_failures"], json!(3));
    assert_eq!(server.api().get("/folders/billing").expect(200)["notify"]["to"], json!(["ops"]));
    let all = server.api().get("/notifications").expect(200);
    assert_eq!((&all["cluster_to"], &all["heartbeat_url"]), (&json!(["ops"]), &json!("***")));

    // The verification in the documentation accepts this signature and no other.
    assert_eq!(shell.ok(&["target", "test", "hook"]), "target hook has accepted the message\n");
    let letter = inbox.taken().into_iter().find(|letter| !letter.header("webhook-id").is_empty()).expect("a letter");
    let headers = ["webhook-id", "webhook-timestamp", "webhook-signature"].map(|name| (name, letter.header(name).to_owned()));
    let headers = json!(headers.into_iter().collect::<std::collections::BTreeMap<_, _>>());
    let key = std::fs::read_to_string(place.path("hook-key.txt")).unwrap();
    let check = "\nimport sys, json\nkey, headers, body = sys.argv[1:]\nheaders = json.loads(headers)\n\
                 assert is_genuine(key, headers, body) and not is_genuine(key, headers, body + ' ')\n";
    let script = examples("python").concat() + check;
    let output = Command::new("python3").args(["-c", &script, key.trim(), &headers.to_string(), &letter.text]).output();
    let output = output.expect("python3 is missing");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_mistake_names_the_allowed_values() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    assert!(shell.fails(1, &["target", "set", "ops", "kind=slak", "url=https://a"]).contains("`slack`"));
    assert!(shell.fails(1, &["target", "set", "ops", "kind=slack", "ulr=https://a"]).contains("did you mean `url`?"));
    assert!(shell.fails(1, &["target", "set", "ops", "kind=slack"]).contains("`url` is missing"));
    assert!(shell.fails(1, &["target", "set", "a b", "kind=slack", "url=https://a"]).contains("letters, digits"));
    assert!(shell.fails(1, &["target", "test", "ops"]).contains("there is no such target"));
    assert!(
        shell
            .fails(1, &["folder", "notify", "f", "to=ops"])
            .contains("there is no notification target `ops`; create it with `chrono-flow target set`")
    );
    shell.ok(&["target", "set", "ops", "kind=slack", "url=https://a"]);
    assert_eq!(shell.ok(&["folder", "notify", "f", "to=ops"]), "folder f with 0 jobs is not paused, and notifies ops\n");
    assert_eq!(shell.ok(&["folder", "pause", "f"]), "folder f with 0 jobs is paused until you resume it, and notifies ops\n");
    assert_eq!(shell.ok(&["target", "delete", "ops", "--force"]), "target ops is deleted\n");
}

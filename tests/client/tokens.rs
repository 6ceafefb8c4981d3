//! Tests of tokens on the command line. The first one is created on the server's machine, by its own user.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::json;

use crate::server::Place;
use crate::shell::{Left, Shell, left};

const CLOSED: [(&str, &str); 1] = [("CHRONO_FLOW_HTTP_OPEN", "false")];

#[test]
#[ignore = "needs root"]
fn the_servers_user_makes_tokens_and_others_need_one() {
    let place = Place::of_ordinary_user();
    let user = std::fs::metadata(&place).unwrap().uid();
    assert_ne!(user, rustix::process::geteuid().as_raw(), "only root can act as several users");
    let server = place.start_with(&[], &CLOSED);
    let shell = Shell::new(&server);
    let as_server = |args: &[&str]| -> Left {
        let mut command = Command::new(place.path("chrono-flow"));
        command.env("CHRONO_FLOW_SERVER", format!("http://{}", server.address())).args(args).uid(user).gid(user);
        left(command.output().unwrap())
    };

    // This test runs as root, but the server does not. Root is not trusted, because proxies often run as root.
    let err = shell.fails(1, &["job", "list"]);
    assert!(err.contains("[token_needed]") && err.contains("CHRONO_FLOW_TOKEN"), "{err}");
    let who = as_server(&["whoami"]);
    assert!(who.out.contains(" local\n") && who.out.contains(" admin on everything\n"), "{}{}", who.out, who.err);

    let made = as_server(&["token", "create", "ci", "--role", "operator", "--folder", "billing", "--expires", "2d"]);
    assert_eq!(made.code, 0, "{}", made.err);
    assert!(made.err.starts_with("This token is shown only once. It expires at "), "{}", made.err);
    let token = made.out.trim();
    let mut with_token = Shell::new(&server).env("CHRONO_FLOW_TOKEN", token);
    assert_eq!(with_token.json(&["whoami"])["grants"], json!([{"role": "operator", "folder": "billing"}]));
    let err = with_token.fails(1, &["job", "create", "billing/x", "--schedule", "@daily", "--command", "true"]);
    assert!(err.contains("this needs the role `editor`") && err.contains("chrono-flow whoami"), "{err}");
    std::fs::write(place.path("token"), format!("{token}\n")).unwrap();
    let file = place.path("token");
    assert_eq!(shell.json(&["--token-file", file.to_str().unwrap(), "job", "list"]), json!([]));

    let listed = as_server(&["token", "list"]).out;
    let line = listed.lines().nth(1).unwrap();
    assert!(line.contains("ci") && line.contains("operator on billing") && line.ends_with("local"), "{listed}");
    let revoked = as_server(&["token", "revoke", line.split(' ').next().unwrap()]);
    assert_eq!(revoked.code, 0, "{}", revoked.err);
    assert!(with_token.fails(1, &["job", "list"]).contains("[invalid_token]"));
    with_token = with_token.env("CHRONO_FLOW_TOKEN", &token[1..]);
    assert!(with_token.fails(2, &["job", "list"]).contains("Check that you have copied all of it"));
}

#[test]
fn a_token_is_revoked_by_its_name() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for name in ["ci", "kept"] {
        shell.ok(&["token", "create", name, "--role", "viewer"]);
    }
    shell.ok(&["token", "revoke", "ci"]);
    let left = shell.json(&["token", "list"]);
    assert_eq!((left.as_array().unwrap().len(), &left[0]["name"]), (1, &json!("kept")));
    assert!(shell.fails(1, &["token", "revoke", "ci"]).contains("[no_such_token]"));
}

#[test]
fn a_token_is_not_sent_in_plain_text_through_a_network() {
    let token = chrono_flow_model::rights::token::write([7; 40]);
    let err = Shell::at("http://192.0.2.7:8080").env("CHRONO_FLOW_TOKEN", &token).fails(2, &["job", "list"]);
    assert!(err.contains("doesn't send a token to http://192.0.2.7:8080 in plain text"), "{err}");
}

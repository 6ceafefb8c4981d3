//! Names, errors and paths can't control the terminal, and output is printed unchanged.

use serde_json::json;

use crate::server::{Place, eventually};
use crate::shell::Shell;

/// Characters that change the direction of text, are invisible, or clear the screen.
const HOSTILE: &[char] = &['\u{202e}', '\u{200b}', '\u{1b}', '\u{7}'];

#[track_caller]
fn check_harmless(text: &str) {
    assert!(!text.contains(HOSTILE), "{text:?}");
}

#[test]
fn names_and_errors_cannot_control_the_terminal_and_output_is_unchanged() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let (name, shown) = ("pay\u{202e}roll\u{200b}", "pay\\u{202e}roll\\u{200b}");
    let command = "printf '\\033[1mbold\\007'; exit 3";
    server.api().create(json!({"name": name, "description": "\u{1b}[2J", "command": command, "catch_up": "none"}));
    let run = shell.json(&["job", "run", name])["id"].as_str().unwrap().to_owned();
    eventually("it ends", || (shell.json(&["run", "show", &run])["state"] == "failed").then_some(()));
    for args in [
        &["job", "list"][..],
        &["job", "show", "1"],
        &["run", "list"],
        &["run", "show", &run],
        &["job", "pause", "1"],
        &["job", "run", "1"],
    ] {
        let out = shell.ok(args);
        check_harmless(&out);
        assert!(out.contains(shown), "{args:?}: {out}");
    }
    assert_eq!(shell.ok(&["run", "logs", &run]), "\u{1b}[1mbold\u{7}");
    let refused = shell.fails(1, &["job", "create", name, "--schedule", "@daily", "--command", "true"]);
    check_harmless(&refused);
    assert!(refused.contains(shown), "{refused}");
    check_harmless(&shell.ok(&["job", "delete", "1", "--yes"]));
    server.log().iter().for_each(|line| check_harmless(line));
}

#[test]
fn paths_and_settings_in_the_log_cannot_control_the_terminal() {
    let shell = Shell::at("http://127.0.0.1:1");
    for (code, args) in [(1, ["--data-dir", "/dev/null/a\u{202e}b\u{1b}[2J"]), (2, ["--role", "a\u{202e}b\u{1b}[2J"])] {
        let err = shell.fails(code, &args);
        check_harmless(&err);
        assert!(err.contains("a\\u{202e}b\\u{1b}[2J"), "{err}");
    }
}

#[test]
fn documents_and_pages_have_escapes_that_read_back() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    let command = "cd /\r\necho \u{202e}a\u{9b}\u{7f}\u{e0041}";
    let is_raw = |text: &str| text.contains(['\r', '\u{202e}', '\u{9b}', '\u{7f}', '\u{e0041}']);
    for (name, labels) in [("value", json!({"a": "b\u{202e}"})), ("key", json!({"a\u{202e}": "b"}))] {
        let mut job = api.create(json!({"name": name, "command": command, "labels": labels, "description": "two\n\u{202e}lines"}));
        job.as_object_mut().unwrap().retain(|field, _| !field.starts_with("warning"));
        for format in ["json", "yaml"] {
            let (text, list) = (shell.ok(&["job", "show", name, "-o", format]), shell.ok(&["job", "list", "-o", format]));
            assert!(!is_raw(&text) && !is_raw(&list), "{text:?}");
            let read: serde_json::Value =
                if format == "json" { serde_json::from_str(&text).unwrap() } else { serde_saphyr::from_str(&text).unwrap() };
            assert_eq!(read, job, "{text}");
        }
    }
    assert!(shell.ok(&["job", "show", "value"]).contains("cd /\\r\n"));
    api.patch(&json!({"id": 1}), json!({"name": "a\u{202e}", "command": "\u{202e}b"}));
    for page in ["/ui/jobs", "/ui/jobs/1", "/ui/jobs/1/definition", "/ui/jobs/1/changes", "/ui/jobs/1/edit"] {
        let text = api.get(page).text;
        assert!(!is_raw(&text) && text.contains("\\u{202e}"), "{page}: {text}");
    }
    let form = api.get("/ui/jobs/1/edit").text;
    assert!(form.contains("&#8238;b</textarea>") && form.contains("This job has invisible characters"));
}

/// Output with a title, a colour, a progress line and a byte that is not UTF-8.
const PRINTS: &str = r"printf '\033]0;title\007\033[31m1%%\r2%%\377\033[2J'";

#[test]
fn a_pipe_gets_the_exact_bytes_of_a_followed_run() {
    let place = Place::new();
    let server = place.start();
    server.api().create_manual("a", PRINTS);
    let output = Shell::new(&server).command(&["job", "run", "a", "--wait"]).output().unwrap();
    assert_eq!(output.stdout, b"\x1b]0;title\x07\x1b[31m1%\r2%\xff\x1b[2J");
}

#[test]
#[ignore = "needs script"]
fn a_terminal_gets_only_colours_and_progress_lines() {
    let place = Place::new();
    let server = place.start();
    server.api().create_manual("a", &format!("{PRINTS}; {PRINTS} >&2"));
    for args in ["job run a --wait", "run logs a"] {
        let command = format!("'{}' --server {} {args}", env!("CARGO_BIN_EXE_chrono-flow"), server.address());
        let output = std::process::Command::new("script").args(["-qec", &command, "/dev/null"]).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(text.matches("\x1b[31m1%\r2%\u{fffd}").count(), 2, "{text:?}");
        assert!(!text.contains("title") && !text.contains("[2J"), "{text:?}");
    }
}

#[test]
fn the_address_of_the_pages_gets_advice_and_no_html() {
    let place = Place::new();
    let server = place.start();
    let base = format!("http://{}", server.address());
    for path in ["/ui/", "/ui", "/ui/jobs/7"] {
        for args in [&["job", "list"][..], &["cluster", "status"], &["job", "create", "a", "--command", "true"]] {
            let err = Shell::at(&format!("{base}{path}")).fails(2, args);
            assert!(err.ends_with(&format!("Leave out /ui/ and the rest: --server {base}\n")) && !err.contains('<'), "{err}");
        }
    }
}

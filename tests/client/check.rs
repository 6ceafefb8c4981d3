//! `chrono-flow check`, without a server.

use std::fs;

use serde_json::{Value, json};

use crate::flows::has;
use crate::shell::Shell;

#[test]
fn errors_and_warnings_have_their_file_and_line() {
    let folder = tempfile::tempdir().unwrap();
    let (dir, shell) = (folder.path().to_str().unwrap(), Shell::at("http://127.0.0.1:1"));
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let check = |flags: &[&str]| shell.run(&[&["check", "-f", dir], flags].concat());
    write(
        "a.yaml",
        "name: etl/a\ncommand: date\n---\nname: etl/b\nafter: [etl/a]\ncommand: a | b\n---\n{target: t, kind: slack, url: '***'}\n",
    );
    let left = check(&[]);
    assert!(left.code == 0 && left.out.starts_with(&format!("{dir}/a.yaml:6: warning: job `etl/b`: A failure of `a`")), "{}", left.out);
    assert_eq!([check(&["--strict"]).code, check(&["--strict", "--ignore", "pipe_hides_failure"]).code], [1, 0]);
    assert_eq!(check(&["--ignore", "pipes"]).code, 2);

    // The server may have these, even in one flow.
    write("b.yaml", "name: c\ncommand: x\nafter: [a, other]\nlocks: [db]\n");
    let left = check(&[]);
    assert_eq!((left.code, left.out.matches("[not_in_files]").count()), (0, 3), "{}", left.out);
    has(&left.out, &["b.yaml:3: warning: The job `a` has no document here", "Did you mean `etl/a`?", "b.yaml:4: warning: The lock `db`"]);

    write("b.yaml", "name: c\ncommand: x\ntimeout: 5\n---\n{name: d, command: x, after: [e]}\n---\n{name: e, command: x, after: [d]}\n");
    write("c.yaml", "name: etl/a\ncommand: x\n---\nname: [\n");
    let left = check(&["-o", "json"]);
    let found: Value = serde_json::from_str(&left.out).unwrap();
    let place = |error: &Value| format!("{}:{}", &error["file"].as_str().unwrap()[dir.len() + 1..], error["line"]);
    let mut places = Vec::from_iter(found["errors"].as_array().unwrap().iter().map(place));
    places.sort();
    assert_eq!((left.code, json!(places)), (1, json!(["b.yaml:3", "b.yaml:5", "b.yaml:7", "c.yaml:1", "c.yaml:4"])), "{found:#}");
    assert_eq!([&found["warnings"][0]["code"], &found["warnings"][0]["line"]], [&json!("pipe_hides_failure"), &json!(6)]);
}

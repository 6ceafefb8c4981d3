//! Tests that the outputs in docs/from-*.md are right.

use serde_json::Value;

use crate::server::Place;
use crate::shell::Shell;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs");

/// The first code block in this language.
fn block<'a>(page: &'a str, language: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap_or_else(|| panic!("the page has no block `{language}`"));
    rest.split_once("```").expect("the block ends").0
}

#[test]
fn outputs_in_the_documents_are_right_and_can_be_applied() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for source in ["cron", "kubernetes", "dkron", "cronicle", "airflow"] {
        let page = std::fs::read_to_string(format!("{DOCS}/from-{source}.md")).unwrap();
        let documents = block(&page, "yaml");
        if source != "airflow" {
            let command = if source == "cron" { "crontab" } else { source };
            let templates = format!("--pod-templates={}", place.path("templates").display());
            let mut args = vec!["import", command, "--time-zone", "Europe/Berlin"];
            args.extend((source == "kubernetes").then_some(&*templates));
            let left = shell.run_with_input(&args, block(&page, command));
            assert_eq!(left.out, documents, "{source}\n{}", left.err);
        }
        let left = shell.run_with_input(&["apply", "-f", "-"], documents);
        assert_eq!(left.code, 0, "{source}\n{}", left.err);
        assert!(left.out.ends_with("1 created\n") || left.out.ends_with("1 changed\n"), "{source}\n{}", left.out);
    }
    let command = shell.json(&["job", "show", "report"])["command"].clone();
    let day = Value::as_str(&command).unwrap().replace("report --day", "echo");
    let shown = std::process::Command::new("sh").args(["-c", &day]).env("CHRONO_FLOW_DATE", "2026-03-01").output().unwrap();
    assert_eq!(shown.stdout, b"2026-02-28\n", "{}", String::from_utf8_lossy(&shown.stderr));
}

//! Tests of completions and manual pages.

use std::process::Command;

use crate::server::Place;
use crate::shell::Shell;

/// The suggestions for the last word.
fn offered(shell: &Shell, words: &[&str]) -> Vec<String> {
    let mut command: Command = shell.command(&[&["--", "chrono-flow"], words].concat());
    command.env("CHRONO_FLOW_COMPLETE", "bash").env("_CLAP_COMPLETE_INDEX", words.len().to_string()).env("_CLAP_COMPLETE_COMP_TYPE", "9");
    let output = command.env("_CLAP_IFS", "\n").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn a_shell_is_offered_commands_and_the_names_of_jobs() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for name in ["billing/invoices", "billing/old one", "other"] {
        shell.ok(&["job", "create", name, "--command", "true"]);
    }
    assert!(offered(&shell, &["job", "ru"]).contains(&"run".to_owned()));
    assert_eq!(offered(&shell, &["job", "run", "bill"]), ["billing/invoices", "billing/old\\ one"]);
    assert_eq!(offered(&shell, &["run", "logs", "oth"]), ["other"]);
    assert_eq!(offered(&Shell::at("http://127.0.0.1:1"), &["job", "run", "oth"]), Vec::<String>::new(), "no server, no names, no error");
    for name in ["bash", "zsh", "fish"] {
        assert!(shell.ok(&["completion", name]).contains("CHRONO_FLOW_COMPLETE"), "{name}");
    }
}

#[test]
fn there_is_a_manual_page_for_each_command() {
    let place = Place::new();
    let shell = Shell::at("http://127.0.0.1:1");
    assert!(shell.ok(&["man"]).contains(".TH chrono-flow 1"));
    shell.ok(&["man", &place.path("man").display().to_string()]);
    let page = std::fs::read_to_string(place.path("man/chrono-flow-job-run.1")).unwrap();
    assert!(page.contains("Run a job now"), "{page}");
}

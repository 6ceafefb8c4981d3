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
    shell.ok(&["lock", "set", "warehouse"]);
    assert_eq!(offered(&shell, &["job", "edit", "other", "--lock", "w"]), ["warehouse"]);
    assert_eq!(offered(&shell, &["job", "create", "a", "--after", "oth"]), ["other"]);
    assert_eq!(offered(&shell, &["flow", "show", "oth"]), ["other"]);
    assert_eq!(offered(&Shell::at("http://127.0.0.1:1"), &["job", "run", "oth"]), Vec::<String>::new(), "no server, no names, no error");
    for name in ["bash", "zsh", "fish"] {
        assert!(shell.ok(&["completion", name]).contains("CHRONO_FLOW_COMPLETE"), "{name}");
    }
}

#[test]
#[ignore = "needs bash"]
fn bash_completes_names_with_colons_and_equal_signs() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for name in ["db:backup", "db:old one", "env=prod:1"] {
        shell.ok(&["job", "create", name, "--command", "true"]);
    }
    let folder = std::path::Path::new(env!("CARGO_BIN_EXE_chrono-flow")).parent().unwrap();
    let (host, port) = server.address().split_once(':').unwrap();
    // The typed text, its pieces as Bash splits them, and the end that Bash replaces.
    for (typed, pieces, end, expected) in [
        ("db:b", "db : b", "b", "backup\n"),
        ("db:", "db :", "", "backup\nold\\ one\n"),
        ("env=prod:", "env = prod :", "", "1\n"),
        ("en", "en", "en", "env=prod:1\n"),
    ] {
        let script = format!(
            "source <(chrono-flow completion bash)
             COMP_LINE='chrono-flow --server {host}:{port}  job run {typed}'; COMP_POINT=${{#COMP_LINE}}
             COMP_WORDS=(chrono-flow --server {host} : {port} job run {pieces}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); COMP_TYPE=9
             registered=($(complete -p chrono-flow)); ${{registered[-2]}} chrono-flow '{end}' run; printf '%s\\n' \"${{COMPREPLY[@]}}\""
        );
        let mut bash = Command::new("bash");
        bash.args(["-c", &script]).env("CHRONO_FLOW_SERVER", "http://127.0.0.1:1");
        let output = bash.env("PATH", format!("{}:/usr/bin:/bin", folder.display())).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{typed}: {}", String::from_utf8_lossy(&output.stderr));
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

//! Generates the tables in docs/cli.md and docs/flags.md from the help. `UPDATE_GOLDENFILES=1` writes them.

use chrono_flow::cli::client::{ClientCli, JobFields};
use chrono_flow::cli::{Cli, Flags};
use chrono_flow_test_support::tables::{self, cell};
use clap::builder::StyledStr;
use clap::{Arg, ArgAction, Args, Command, CommandFactory};

use crate::shell::Shell;

/// The help has these under one heading with the flags of controllers.
const WORKER_FLAGS: &[&str] =
    &["slots", "requests", "label", "run-as", "user", "no-new-privileges", "allow-setuid", "drain-s", "keep-runs-s"];

/// Restores the full stop that clap removes. Flags and addresses become code, so that Markdown leaves them as they are.
fn prose(help: Option<&StyledStr>) -> String {
    let help = help.expect("it has a help text").to_string();
    let mut is_code = false;
    let words = help.split(' ').map(|word| {
        is_code ^= word.matches('`').count() % 2 == 1;
        let bare = word.trim_end_matches(['.', ',', ':', ']']);
        let is_literal = !is_code && !word.contains('`') && (word.starts_with("--") || word.contains(['/', '=', '_', '$']));
        if is_literal && !word.contains(['(', ')']) { format!("`{bare}`{}", &word[bare.len()..]) } else { word.to_owned() }
    });
    cell(&Vec::from_iter(words).join(" ")) + if help.ends_with(']') { "" } else { "." }
}

/// For example `--at TIME`, `--wait` or `KEY…`.
fn usage(arg: &Arg) -> String {
    let value = arg.get_value_names().map_or(String::new(), |names| names.join(" "));
    match arg.get_long() {
        Some(long) if arg.get_num_args() == Some((0..=1).into()) => format!("--{long} [{value}]"),
        Some(long) if arg.get_action().takes_values() => format!("--{long} {value}"),
        Some(long) => format!("--{long}"),
        None if matches!(arg.get_action(), ArgAction::Append) => format!("{value}…"),
        None => value,
    }
}

fn flag_table<'a>(flags: impl Iterator<Item = &'a Arg>) -> String {
    let mut table = "| flag | |\n|---|---|\n".to_owned();
    for flag in flags {
        let short = flag.get_short().map_or(String::new(), |short| format!("`-{short}`, "));
        let default = flag.get_default_values().first().map_or(String::new(), |value| format!(" [default: `{}`]", value.display()));
        table += &format!("| {short}`{}` | {}{default} |\n", usage(flag), prose(flag.get_help()));
    }
    table
}

/// Removes the arguments of `T`, if all of them are there.
fn take<T: Args>(args: &mut Vec<&Arg>) -> bool {
    let shared = T::augment_args(Command::new("shared"));
    let has_all = shared.get_arguments().all(|it| args.contains(&it));
    args.retain(|arg| !has_all || shared.get_arguments().all(|it| it != *arg));
    has_all
}

fn command_rows(command: &Command, before: &str) -> String {
    let mut line = format!("{before}{}", command.get_name());
    if command.has_subcommands() {
        return command.get_subcommands().map(|inner| command_rows(inner, &format!("{line} "))).collect();
    }
    let mut args = Vec::from_iter(command.get_arguments().filter(|arg| !arg.is_hide_set()));
    let mut options = Vec::new();
    options.extend(take::<JobFields>(&mut args).then(|| "[fields](#jobs)".to_owned()));
    options.extend(take::<Flags>(&mut args).then(|| "[flags](flags.md)".to_owned()));
    for arg in args {
        match arg.get_long() {
            _ if arg.is_required_set() => line += &format!(" {}", usage(arg)),
            Some(long) => options.push(format!("`--{long}`")),
            None => line += &format!(" [{}]", usage(arg)),
        }
    }
    format!("| `{}` | {} | {} |\n", cell(&line), prose(command.get_about()), options.join(" "))
}

fn section(flag: &Arg) -> &'static str {
    match (flag.get_help_heading(), flag.get_long().unwrap()) {
        (Some("Cluster" | "Database"), _) => "cluster",
        (Some("Containers"), _) => "containers",
        (_, "role" | "data-dir" | "log-format" | "secrets-dir") => "nodes",
        (_, long) if WORKER_FLAGS.contains(&long) => "workers",
        _ => "controllers",
    }
}

#[test]
fn the_tables_of_the_documents_are_those_of_the_help() {
    let program = Cli::command();
    let rows: String = program.get_subcommands().map(|command| command_rows(command, "")).collect();
    let commands = format!("| command | | options |\n|---|---|---|\n{rows}");
    tables::check("/docs/cli.md", &[("options", flag_table(ClientCli::command().get_arguments())), ("commands", commands)]);
    let table = |name| (name, flag_table(program.get_arguments().filter(|flag| section(flag) == name)));
    tables::check("/docs/flags.md", &["nodes", "controllers", "workers", "containers", "cluster"].map(table));
}

#[test]
fn help_names_the_commands_and_the_exit_codes() {
    let shell = Shell::at("http://127.0.0.1:1");
    let help = shell.ok(&["--help"]);
    for noun in ["job", "run", "worker", "cluster", "schedule", "--data-dir"] {
        assert!(help.contains(noun), "{noun}\n{help}");
    }
    for args in [&["job", "--help"][..], &["cluster", "--help"], &["help", "job"]] {
        assert!(shell.ok(args).contains("Exit codes: 0 success"), "{args:?}");
    }
}

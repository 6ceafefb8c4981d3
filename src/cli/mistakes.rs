//! Suggests the right command for an unknown one. clap compares only the spelling, and only with the commands at the same level.

use std::ffi::OsString;

use clap::{Command, CommandFactory};

use chrono_flow_model::form;
use chrono_flow_model::text::shell::quoted;

use super::commands::Cli;

/// The nouns whose verbs people type alone. If two have the same verb, the first one is suggested.
const NOUNS: [&str; 4] = ["job", "run", "worker", "cluster"];
/// The verbs that people guess for a repair.
const REPAIR_VERBS: [&str; 3] = ["repair", "retry", "rerun"];
/// The client options that have a value.
const OPTIONS: [&str; 5] = ["--server", "--ca-file", "--token-file", "--output", "-o"];

/// The error for these arguments (without the program's name), if they have an unknown command whose meaning is clear.
pub fn mistake(args: impl IntoIterator<Item = OsString>) -> Option<String> {
    let args: Vec<String> = args.into_iter().map(|arg| arg.into_string().ok()).collect::<Option<_>>()?;
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let program = Cli::command();
    let (typed, tip) = match without_options(&args) {
        [word, rest @ ..] if !is_known(&program, word) => (*word, at_the_top(&program, word, rest)?),
        [noun @ ("job" | "run" | "flow"), rest @ ..] => match without_options(rest) {
            [word, rest @ ..] if REPAIR_VERBS.contains(word) => (*word, repair(rest)),
            _ if *noun == "flow" => return None,
            [word, rest @ ..] if !is_known(program.find_subcommand(noun)?, word) => (*word, after_noun(&program, noun, word, rest)?),
            _ => return None,
        },
        _ => return None,
    };
    Some(format!("`{typed}` is not a command here: {tip}"))
}

fn without_options<'a, 'b>(mut args: &'a [&'b str]) -> &'a [&'b str] {
    loop {
        args = match args {
            [option, _, rest @ ..] if OPTIONS.contains(option) => rest,
            [option, rest @ ..] if option.split_once('=').is_some_and(|(name, _)| OPTIONS.contains(&name)) => rest,
            _ => return args,
        };
    }
}

/// Flags count as known, because clap explains them.
fn is_known(command: &Command, word: &str) -> bool {
    word.starts_with('-') || word == "help" || command.find_subcommand(word).is_some()
}

fn has_verb(program: &Command, noun: &str, verb: &str) -> bool {
    program.find_subcommand(noun).is_some_and(|noun| noun.find_subcommand(verb).is_some())
}

fn at_the_top(program: &Command, word: &str, rest: &[&str]) -> Option<String> {
    if let Some(noun) = word.strip_suffix('s').filter(|noun| has_verb(program, noun, "list")) {
        return Some(match rest {
            [verb, rest @ ..] if has_verb(program, noun, verb) => meant(&format!("{noun} {verb}"), rest),
            _ => meant(&format!("{noun} list"), rest),
        });
    }
    match word {
        "server" | "serve" | "start" | "standalone" => Some("to start a server, run `chrono-flow` without a command".to_owned()),
        "controller" => Some(meant("--role controller", rest)),
        _ if REPAIR_VERBS.contains(&word) => Some(repair(rest)),
        "history" => Some(meant("run list", rest)),
        _ => of_another_noun(program, &NOUNS, word, rest),
    }
}

/// A repair needs a job, but people also type the id of a run.
fn repair(rest: &[&str]) -> String {
    let is_run = |word: &str| word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    match rest {
        [] => meant("repair JOB", rest),
        [first, ..] if is_run(first) => meant("repair JOB --run", rest),
        _ => meant("repair", rest),
    }
}

fn after_noun(program: &Command, noun: &str, word: &str, rest: &[&str]) -> Option<String> {
    let verbs: Vec<&str> = program.find_subcommand(noun)?.get_subcommands().map(Command::get_name).collect();
    of_another_noun(program, &NOUNS[..2], word, rest).or_else(|| match (noun, word) {
        ("run", "wait") => Some(meant("run logs --follow", rest)),
        // clap corrects a misspelt verb. Any other word is probably a job.
        ("run", _) if form::nearest(word, &verbs).is_none() => Some(meant("job run", &[&[word], rest].concat())),
        _ => None,
    })
}

fn of_another_noun(program: &Command, nouns: &[&str], word: &str, rest: &[&str]) -> Option<String> {
    let verb = match word {
        "ls" => "list",
        "log" => "logs",
        verb => verb,
    };
    nouns.iter().find(|noun| has_verb(program, noun, verb)).map(|noun| meant(&format!("{noun} {verb}"), rest))
}

/// Repeats the arguments only up to the first flag, because the value of a flag may be a secret.
fn meant(command: &str, rest: &[&str]) -> String {
    let operands: Vec<String> = rest.iter().take_while(|arg| !arg.starts_with('-')).map(|arg| format!(" {}", quoted(arg))).collect();
    format!("did you mean `chrono-flow {command}{}{}`?", operands.concat(), if operands.len() < rest.len() { " …" } else { "" })
}

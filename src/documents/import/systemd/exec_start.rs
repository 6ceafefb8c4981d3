//! Converts `ExecStart` of systemd to `exec` or `command`. See "Command lines" in systemd.service(5).

use crate::import::carried::Carried;
use chrono_flow_model::limits::COMMAND_BYTES_MAX;

use super::syntax::{self, MARK, for_shell};
use super::unit::Unit;
use super::unit_file::Setting;

/// The characters before a program that change how it runs.
const PREFIXES: [char; 6] = ['-', '@', ':', '+', '!', '|'];

/// A program with its arguments.
struct Line {
    words: Vec<Word>,
    may_fail: bool,
}

enum Word {
    /// It can have marked parts, such as `${NAME}`.
    Text(String),
    /// The name in `$NAME`. Its value is split into words.
    Split(String),
}

/// A single program runs without a shell. Several programs, or one with variables or with `preparations`, become a shell command. Reads
/// `env` and `user` of the job.
pub fn set_commands(settings: &[Setting], preparations: Vec<String>, service: &mut Unit, job: &mut Carried) {
    let (mut lines, mut bytes) = (Vec::new(), 0);
    for setting in settings {
        bytes += setting.text().len();
        if bytes > COMMAND_BYTES_MAX {
            return service.fail(setting, format!("the commands have more than {COMMAND_BYTES_MAX} bytes"));
        }
        if let Err(why) = add_lines(setting, service, job, &mut lines) {
            return service.fail(setting, format!("{} can't be converted, because {why}", setting.name));
        }
    }
    let words = || lines.iter().flat_map(|line| &line.words);
    let plain: Option<Vec<&str>> = words().map(Word::plain).collect();
    match (lines.as_slice(), plain) {
        ([Line { may_fail: false, .. }], Some(plain)) if preparations.is_empty() => job.set("exec", plain),
        _ => {
            // A shell would also replace `*` in the value of a variable by file names.
            let options = if words().any(|word| matches!(word, Word::Split(_))) { "set -f\n" } else { "" };
            let commands: Vec<String> = preparations.into_iter().chain(lines.iter().map(Line::for_shell)).collect();
            job.set("command", format!("{options}{}", commands.join(if lines.len() > 1 { " &&\n" } else { " && " })));
        }
    }
    if lines.len() > 1 && job.fields.contains_key("success_exit_codes") {
        job.note("Any exit code other than 0 skips the remaining commands, even if it is in `success_exit_codes`.");
    }
}

fn add_lines(setting: &Setting, service: &mut Unit, job: &mut Carried, lines: &mut Vec<Line>) -> Result<(), &'static str> {
    let words = syntax::words(setting.text(), false).collect::<Result<Vec<_>, _>>()?;
    for words in words.split(|(written, _)| *written == ";").filter(|words| !words.is_empty()) {
        let words = words.iter().map(|(written, word)| service.resolve(setting, if *written == r"\;" { ";" } else { word }));
        lines.push(line(words, job)?);
    }
    Ok(())
}

fn line(mut rest: impl Iterator<Item = String>, job: &mut Carried) -> Result<Line, &'static str> {
    let first = rest.next().unwrap_or_default();
    let (prefixes, program) = first.split_at(first.len() - first.trim_start_matches(PREFIXES).len());
    if prefixes.contains('|') {
        return Err("the prefix `|` is not supported. Write `/bin/sh -c` instead");
    }
    if program.is_empty() {
        return Err("the name of the program is empty");
    }
    if prefixes.contains('@') {
        let name = for_shell(&rest.next().unwrap_or_default());
        job.note(format!("systemd starts {} under the name `{name}` (`@`). Here it has its own name.", for_shell(program)));
    }
    if prefixes.contains(['+', '!']) && job.fields.get("user").is_some_and(|user| user != "root") {
        job.note(format!("systemd runs {} as root (`+` or `!`). Here it runs as `user`.", for_shell(program)));
    }
    if !program.contains('/') && job.fields.get("env").is_some_and(|env| env["PATH"].is_string()) {
        job.note(format!("systemd searches {} in its own folders. Here `PATH` counts, so write the whole path.", for_shell(program)));
    }
    let mut words = vec![Word::Text(program.to_owned())];
    words.extend(rest.filter_map(|word| if prefixes.contains(':') { Some(Word::Text(word)) } else { argument(&word, job) }));
    Ok(Line { words, may_fail: prefixes.contains('-') })
}

/// systemd replaces only `$NAME` as a whole word, `${NAME}` and `$$`. Any other `$` is for the program.
fn argument(word: &str, job: &mut Carried) -> Option<Word> {
    if let Some(name) = word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$'])) {
        let value = job.fields.get("env").and_then(|env| env[name].as_str());
        if value.is_some_and(|value| value.contains(['"', '\'', '\\'])) {
            job.note(format!("systemd removes the quotes in the value of ${name}, but a shell doesn't. Put the value into the command."));
        }
        return is_variable(name, word, job).then(|| Word::Split(name.to_owned()));
    }
    let parts = word.split(MARK).enumerate().map(|(index, part)| if index % 2 == 1 { part.to_owned() } else { mark_variables(part, job) });
    Some(Word::Text(parts.collect::<Vec<_>>().join(&MARK.to_string())))
}

fn mark_variables(mut rest: &str, job: &mut Carried) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('$') {
        text.push_str(before);
        // systemd doesn't know forms such as `${NAME:-default}`, and leaves them to the program.
        let reference = after.strip_prefix('{').and_then(|inside| inside.split_once('}')).filter(|(name, _)| !name.contains(':'));
        let Some((name, behind)) = reference else {
            text.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        };
        if is_variable(name, &format!("${{{name}}}"), job) {
            text.push_str(&format!("{MARK}${{{name}}}{MARK}"));
        }
        rest = behind;
    }
    text + rest
}

/// Whether a name is valid. If not, adds a note.
fn is_variable(name: &str, written: &str, job: &mut Carried) -> bool {
    let is_valid = syntax::is_variable_name(name);
    if !is_valid {
        job.note(format!("`{}` is removed, because systemd reads it as a variable without a value.", written.replace(MARK, "")));
    }
    is_valid
}

impl Word {
    /// The word, if it needs no shell.
    fn plain(&self) -> Option<&str> {
        match self {
            Word::Text(text) if !text.contains(MARK) => Some(text),
            _ => None,
        }
    }
}

impl Line {
    fn for_shell(&self) -> String {
        let words = self.words.iter().map(|word| match word {
            Word::Text(text) => for_shell(text),
            Word::Split(name) => format!("${name}"),
        });
        let line = words.collect::<Vec<_>>().join(" ");
        // systemd runs the program, and not the builtin of a shell.
        let is_builtin = self.words.first().and_then(Word::plain).is_some_and(|name| ["echo", "printf", "kill", "test"].contains(&name));
        let line = if is_builtin { format!("env {line}") } else { line };
        if self.may_fail { format!("{{ {line} || true; }}") } else { line }
    }
}

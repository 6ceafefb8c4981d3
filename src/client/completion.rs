//! Shell completions and manual pages. The shell asks this program for the next words, and this program asks the server for names.

use std::ffi::OsStr;
use std::path::Path;

use clap::Command;
use clap_complete::CompleteEnv;
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};
use clap_complete::env::{Bash, EnvCompleter, Fish, Zsh};

use crate::cli::{SERVER_DEFAULT, Shell};
use chrono_flow_api::parameters::{LIMIT, NAME};
use chrono_flow_api::views::calendars::CalendarView;
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::secrets::SecretInfo;
use chrono_flow_api::views::summaries::{FolderSummary, JobSummary, WorkerSummary};
use chrono_flow_model::hooks::HookInfo;
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::text::is_deceptive;
use chrono_flow_model::text::shell::is_plain;
use chrono_flow_model::{Backfill, LockInfo};

use super::api::{Api, ApiResponse, Ask};
use super::credentials;
use super::failure::{Failure, Outcome};
use super::screen::{Screen, note};

/// Set by a shell that asks for completions. Contains the name of the shell.
const VARIABLE: &str = "CHRONO_FLOW_COMPLETE";
const PROGRAM: &str = "chrono-flow";
/// Maximum number of suggested names.
const NAMES_MAX: usize = 200;

/// Goes in front of clap's function for Bash, which would see only the part of a word after the last `:` or `=`.
const BASH_WORDS: &str = r#"_chrono_flow() {
    # Bash splits words at : and =. Join the pieces that have no blank between them.
    local line=${COMP_LINE:0:COMP_POINT} joined=() last=-1 piece rest
    for piece in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        rest=${line#"${line%%[![:space:]]*}"}
        if [[ $last -lt 0 || $rest != "$line" ]]; then last=$((last + 1)); fi
        joined[last]+=${rest:0:${#piece}}
        line=${rest:${#piece}}
    done
    local COMP_WORDS=("${joined[@]}" "${COMP_WORDS[@]:COMP_CWORD+1}")
    local COMP_CWORD=$last word=${joined[last]} offers offer
    if [[ $word == *[\'\"]"$2" ]]; then word=$2; fi
    _clap_complete_chrono_flow "$1" "$word" "$3"
    # Bash replaces only $2, the end of the word.
    local kept=${word%"$2"}
    offers=("${COMPREPLY[@]}")
    COMPREPLY=()
    for offer in "${offers[@]}"; do
        if [[ $offer == "$kept"* ]]; then COMPREPLY+=("${offer#"$kept"}"); fi
    done
}
"#;

/// A completion offers at most this many jobs.
const JOBS_MAX: u32 = 200;

/// Reads the names in a list.
type Names = fn(&ApiResponse) -> Result<Vec<String>, Failure>;

const JOB_NAMES: Names = |list| Ok(list.read::<Vec<JobSummary>>()?.into_iter().map(|job| job.spec.name).collect());

/// Values that the server can complete, by their name in the help, with the list in the API.
const LISTS: &[(&str, &str, Names)] = &[
    ("JOB", "/jobs", JOB_NAMES),
    ("RUN", "/jobs", JOB_NAMES),
    ("FOLDER", "/folders", |list| Ok(list.read::<Vec<FolderSummary>>()?.into_iter().map(|folder| folder.path).collect())),
    ("HOOK", "/hooks", |list| Ok(list.read::<Vec<HookInfo>>()?.into_iter().map(|hook| hook.name).collect())),
    ("SECRET", "/secrets", |list| Ok(list.read::<Vec<SecretInfo>>()?.into_iter().map(|secret| secret.path).collect())),
    ("LOCK", "/locks", |list| Ok(list.read::<Vec<LockInfo>>()?.into_iter().map(|lock| lock.name).collect())),
    ("CALENDAR", "/calendars", |list| Ok(list.read::<Vec<CalendarView>>()?.into_iter().map(|calendar| calendar.name).collect())),
    ("BACKFILL", "/backfills", |list| Ok(list.read::<Vec<Backfill>>()?.into_iter().map(|backfill| backfill.id.to_string()).collect())),
    ("WORKER", "/workers", |list| Ok(list.read::<Vec<WorkerSummary>>()?.into_iter().map(|worker| worker.id.0).collect())),
];

/// Prints completions if a shell asks for them.
pub fn answer(program: fn() -> Command) -> Result<bool, String> {
    let complete = CompleteEnv::with_factory(|| with_names(program())).var(VARIABLE);
    complete.try_complete(std::env::args_os(), std::env::current_dir().ok().as_deref()).map_err(|error| error.to_string())
}

/// Lets the server complete all values that are names.
fn with_names(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let called = arg.get_value_names().and_then(|names| names.first()).and_then(|name| name.split(['[', '=', '|']).next());
        match LISTS.iter().find(|(name, ..)| called == Some(*name)) {
            Some(&(_, list, read)) => arg.add(ArgValueCompleter::new(move |typed: &OsStr| names(list, read, typed))),
            None => arg,
        }
    });
    command.mut_subcommands(with_names)
}

/// The names with this beginning. Without a server, there are none, because a completion can't show errors.
fn names(list: &str, read: Names, typed: &OsStr) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy().replace('\\', "");
    // The shell passes on the typed words. One of them may name the server.
    let words: Vec<String> = std::env::args().collect();
    let flag = words.iter().position(|word| word == "--server").and_then(|at| words.get(at + 1)).cloned();
    let flag = flag.or_else(|| words.iter().find_map(|word| word.strip_prefix("--server=")).map(str::to_owned));
    let servers = flag.or_else(|| std::env::var("CHRONO_FLOW_SERVER").ok()).unwrap_or_else(|| SERVER_DEFAULT.to_owned());
    let servers: Vec<String> = servers.split(',').map(str::to_owned).collect();
    let file = |variable: &str| std::env::var_os(variable).filter(|path| !path.is_empty());
    let query = match list {
        "/jobs" if typed.is_empty() => format!("?{LIMIT}={JOBS_MAX}"),
        "/jobs" => format!("?{LIMIT}={JOBS_MAX}&{NAME}={}", encode(&typed)),
        _ => String::new(),
    };
    let ask = || {
        let token = credentials::read(file("CHRONO_FLOW_TOKEN_FILE").as_deref().map(Path::new))?;
        let api = Api::new(&servers, file("CHRONO_FLOW_CA_FILE").as_deref().map(Path::new), token)?;
        read(&api.call(&Ask::get(format!("{list}{query}")).impatient())?)
    };
    let beginning = composed(&typed);
    let names = ask().unwrap_or_default().into_iter().filter(|name| composed(name).starts_with(&beginning) && !name.contains(is_deceptive));
    // Only Bash sets this. It inserts the words without escaping them.
    let is_bash = std::env::var_os("_CLAP_COMPLETE_COMP_TYPE").is_some();
    names.take(NAMES_MAX).map(|name| CompletionCandidate::new(if is_bash { escaped(&name) } else { name })).collect()
}

/// Adds a backslash before all characters with a special meaning in Bash.
fn escaped(name: &str) -> String {
    name.chars().flat_map(|c| ['\\'].into_iter().filter(move |_| !is_plain(c)).chain([c])).collect()
}

/// The script by which a shell asks this program.
pub fn script(screen: &Screen, shell: Shell) -> Outcome {
    let completer: &dyn EnvCompleter = match shell {
        Shell::Bash => &Bash,
        Shell::Zsh => &Zsh,
        Shell::Fish => &Fish,
    };
    let mut script = Vec::new();
    completer.write_registration(VARIABLE, PROGRAM, PROGRAM, PROGRAM, &mut script)?;
    if matches!(shell, Shell::Bash) {
        let of_clap = String::from_utf8_lossy(&script).replace("-F _clap_complete_chrono_flow", "-F _chrono_flow");
        script = format!("{BASH_WORDS}{of_clap}").into_bytes();
    }
    screen.raw(&script)?;
    Ok(0)
}

/// The manual page of the program, or one page for each command in a folder.
pub fn man(screen: &Screen, program: Command, folder: Option<&Path>) -> Outcome {
    let Some(folder) = folder else {
        let mut page = Vec::new();
        clap_mangen::Man::new(program).render(&mut page)?;
        screen.raw(&page)?;
        return Ok(0);
    };
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(program, folder));
    written.map_err(|error| Failure::Failed(format!("{}: {error}", folder.display())))?;
    note(format_args!("the manual pages are in {}", folder.display()));
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_one_word_for_bash() {
        assert_eq!(escaped("Date Printer's/ä"), "Date\\ Printer\\'s/ä");
    }
}

//! Converts a job to the arguments of execve(2): program, arguments and environment as C strings. Also prepares the standard input.

use std::ffi::{CStr, CString, c_char};
use std::io::{self, Seek, Write};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::guardian::SENDER_SUBCOMMAND;
use crate::guardian::messages::SpawnOrder;
use crate::http_request;
use crate::runs::shares_process;
use crate::users::{User, Users};
use chrono_flow_model::{Action, JobSpec};

use super::scripts::Script;
use super::values::ValuesPlan;

const SHELL: &CStr = c"/bin/sh";
/// This executable, even if its file was replaced in the meantime.
pub(super) const THIS_PROGRAM: &CStr = c"/proc/self/exe";
/// Linux limits an argument to 128 KiB (MAX_ARG_STRLEN). Longer commands are passed in parts of this size.
const ARGUMENT_BYTES_MAX: usize = 100 * 1024;

/// The reason why nothing was started.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The deadline for the start passed on the way.
    TooLate,
    /// The start hung, and was given up.
    GivenUp,
    Error {
        errno: i32,
        text: String,
    },
}

/// A start that failed at `what`.
pub fn failure(error: io::Error, what: &str) -> Failure {
    Failure::Error { errno: error.raw_os_error().unwrap_or(libc::EINVAL), text: format!("{what}: {error}") }
}

/// A start for which too few descriptors are left.
pub fn out_of_files(limit: u64) -> Failure {
    let text = format!("too many commands run for the limit of {limit} open files. Raise it (`ulimit -n`), or lower --slots");
    Failure::Error { errno: libc::EMFILE, text }
}

/// A command that is ready for execve(2).
pub(crate) struct PreparedCommand {
    /// Possible paths of the program. The first one that can be executed is used.
    programs: Vec<CString>,
    arguments: Vec<CString>,
    environment: Vec<CString>,
    cwd: Option<CString>,
    /// The directory is the user's home by default. If it is missing, `/` is used.
    pub is_cwd_home: bool,
    /// The user that the command runs as. None for the guardian's own user.
    pub user: Option<Arc<User>>,
    /// The standard input. None for `/dev/null`.
    pub stdin: Option<OwnedFd>,
    /// The file that the job's `shell` reads.
    pub script: Option<Script>,
    pub values: Option<ValuesPlan>,
}

impl PreparedCommand {
    /// `script` plans the file for a program and a text.
    pub fn new(
        order: &SpawnOrder<'_>,
        users: &Users,
        script: impl FnOnce(&str, &str) -> io::Result<Script>,
    ) -> Result<PreparedCommand, Failure> {
        let spec: &JobSpec = &order.spec;
        let user = users.of_job(spec).map_err(|text| Failure::Error { errno: libc::EPERM, text })?;
        let path = order.env.iter().find(|(name, _)| *name == "PATH").map_or("", |(_, path)| path);
        let mut command = match spec.action() {
            Some(Action::Command(text)) => match &spec.shell {
                None => PreparedCommand::of(vec![SHELL.to_owned()], arguments(text)?),
                Some(shell) => {
                    let words: Vec<&str> = shell.split_whitespace().collect();
                    let mut command = PreparedCommand::found(&words, path)?;
                    let script = script(words[0], text).map_err(|error| failure(error, "its script"))?;
                    command.arguments.push(script.path.clone());
                    command.script = Some(script);
                    command
                }
            },
            Some(Action::Exec(words)) => PreparedCommand::found(words, path)?,
            Some(Action::Http(_)) if shares_process(spec) => PreparedCommand::of_this_program(SENDER_SUBCOMMAND)?,
            Some(Action::Http(http)) => {
                let request = http_request::encode(http, spec.max_output_bytes);
                let stdin = Some(file(c"request", &request)?);
                PreparedCommand { stdin, ..PreparedCommand::of_this_program(http_request::SUBCOMMAND)? }
            }
            None => return Err(invalid("the job has no command".into())),
        };
        if let Some(stdin) = &spec.stdin {
            command.stdin = Some(file(c"stdin", stdin.as_bytes())?);
        }
        command.environment = match &user {
            Some(user) => environment(&of_user(&order.env, spec, user))?,
            None => environment(&order.env)?,
        };
        let home = user.as_ref().map(|user| user.home.as_str());
        command.cwd = spec.working_dir.as_deref().or(home).map(|cwd| c_string(cwd, "the working directory")).transpose()?;
        command.is_cwd_home = spec.working_dir.is_none();
        command.user = user.filter(|_| users.can_change);
        Ok(command)
    }

    fn of(programs: Vec<CString>, arguments: Vec<CString>) -> PreparedCommand {
        let environment = Vec::new();
        PreparedCommand {
            programs,
            arguments,
            environment,
            cwd: None,
            is_cwd_home: false,
            user: None,
            stdin: None,
            script: None,
            values: None,
        }
    }

    fn of_this_program(subcommand: &str) -> Result<PreparedCommand, Failure> {
        Ok(PreparedCommand::of(vec![THIS_PROGRAM.to_owned()], vec![c"chrono-flow".to_owned(), c_string(subcommand, "the subcommand")?]))
    }

    /// A program with its arguments. If its name has no slash, it is searched in `path`, as in a shell.
    fn found(words: &[impl AsRef<str>], path: &str) -> Result<PreparedCommand, Failure> {
        let Some(name) = words.first().map(AsRef::as_ref).filter(|name| !name.is_empty()) else {
            return Err(invalid("the name of the program is empty".into()));
        };
        let programs: Result<Vec<CString>, Failure> = match name.contains('/') {
            true => Ok(vec![c_string(name, "the program's name")?]),
            false => path.split(':').map(|dir| c_string(&format!("{dir}/{name}"), "the program's name")).collect(),
        };
        let arguments = words.iter().map(|word| c_string(word.as_ref(), "an argument")).collect::<Result<_, _>>()?;
        Ok(PreparedCommand::of(programs?, arguments))
    }

    pub fn cwd(&self) -> Option<&CStr> {
        self.cwd.as_deref()
    }

    /// The program as the job names it, for messages. They must not show `PATH`, because not every reader may see the job's variables.
    pub fn program(&self) -> String {
        let name = self.arguments.first().map(|name| name.to_string_lossy()).unwrap_or_default();
        match self.programs.as_slice() {
            [only] if [SHELL, THIS_PROGRAM].contains(&only.as_c_str()) => format!("`{}`", only.to_string_lossy()),
            _ if name.contains('/') => format!("`{name}`"),
            _ => format!("`{name}`, searched in `PATH`"),
        }
    }

    /// The paths for execve. They point into this command.
    pub fn programs(&self) -> Vec<*const c_char> {
        pointers(&self.programs)
    }

    /// The arguments for execve. They point into this command.
    pub fn argv(&self) -> Vec<*const c_char> {
        pointers(&self.arguments)
    }

    /// The environment for execve. It points into this command.
    pub fn envp(&self) -> Vec<*const c_char> {
        pointers(self.environment.iter().chain(self.values.as_ref().map(|values| &values.variable)))
    }
}

/// Creates a file in memory, positioned at its beginning.
fn file(name: &CStr, bytes: &[u8]) -> Result<OwnedFd, Failure> {
    let written = memfd_create(name, MemfdFlags::CLOEXEC).map_err(io::Error::from).and_then(|fd| {
        let mut file = std::fs::File::from(fd);
        file.write_all(bytes)?;
        file.rewind()?;
        Ok(file.into())
    });
    written.map_err(|error| failure(error, "its input"))
}

fn invalid(text: String) -> Failure {
    Failure::Error { errno: libc::EINVAL, text }
}

/// `sh -c <command>`. A command that is too long for one argument is passed in parts, and the shell joins them. `eval` gets the text before
/// `shift` removes the parts, so the command has no parameters, as with a plain `-c`.
fn arguments(command: &str) -> Result<Vec<CString>, Failure> {
    let mut arguments = vec![c"sh".to_owned(), c"-c".to_owned()];
    if command.len() <= ARGUMENT_BYTES_MAX {
        if command.starts_with(['-', '+']) {
            arguments.push(c"--".to_owned()); // Otherwise the shell could take the command for options.
        }
        arguments.push(c_string(command, "the command")?);
        return Ok(arguments);
    }
    let parts = parts(command);
    let references: String = (1..=parts.len()).map(|number| format!("${{{number}}}")).collect();
    arguments.push(c_string(&format!("eval \"shift {}; {references}\"", parts.len()), "the command")?);
    arguments.push(c"sh".to_owned());
    for part in parts {
        arguments.push(c_string(part, "the command")?);
    }
    Ok(arguments)
}

fn parts(mut command: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    while !command.is_empty() {
        let (part, rest) = command.split_at(command.floor_char_boundary(ARGUMENT_BYTES_MAX));
        parts.push(part);
        command = rest;
    }
    parts
}

/// Adds the user's home, shell and name to the environment, unless the job sets them.
fn of_user<'a>(pairs: &[(&'a str, &'a str)], spec: &JobSpec, user: &'a User) -> Vec<(&'a str, &'a str)> {
    let own = [("HOME", &user.home), ("USER", &user.name), ("LOGNAME", &user.name), ("SHELL", &user.shell)];
    let is_set = |name: &str| spec.env.contains_key(name) || matches!(spec.parameters.get(name), Some(Some(_)));
    let own = own.into_iter().filter(|(name, _)| !is_set(name)).map(|(name, value)| (name, value.as_str()));
    let others = pairs.iter().copied().filter(|(name, _)| own.clone().all(|(own, _)| own != *name));
    others.chain(own.clone()).collect()
}

fn environment(pairs: &[(&str, &str)]) -> Result<Vec<CString>, Failure> {
    let variable = |(name, value): &(&str, &str)| {
        if name.is_empty() || name.contains('=') {
            return Err(invalid(format!("`{name}` is not a valid name of an environment variable")));
        }
        c_string(&format!("{name}={value}"), "the environment")
    };
    pairs.iter().map(variable).collect()
}

fn c_string(text: &str, what: &str) -> Result<CString, Failure> {
    CString::new(text).map_err(|_| invalid(format!("{what} contains a NUL byte")))
}

fn pointers<'a>(strings: impl IntoIterator<Item = &'a CString>) -> Vec<*const c_char> {
    strings.into_iter().map(|string| string.as_ptr()).chain([std::ptr::null()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_command_is_cut_between_characters_and_nothing_is_lost() {
        let command = "é".repeat(ARGUMENT_BYTES_MAX) + "x";
        let parts = parts(&command);
        assert!(parts.len() > 1 && parts.iter().all(|part| part.len() <= ARGUMENT_BYTES_MAX));
        assert_eq!(parts.concat(), command);
    }

    #[test]
    fn texts_with_a_nul_are_refused() {
        assert!(arguments("echo \0").is_err());
        assert!(environment(&[("A=B", "c")]).is_err());
        assert!(environment(&[("", "c")]).is_err());
        assert!(environment(&[("A", "\0")]).is_err());
        assert_eq!(environment(&[("A", "b=c")]).unwrap(), [c"A=b=c".to_owned()]);
    }
}

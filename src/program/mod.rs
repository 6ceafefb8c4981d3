//! The program: finds the command or the role in the arguments, runs it, and returns the exit code.
//!
//! - `dispatch` runs a client command, and `server` everything else. On other systems than Linux, `no_server` takes its place.
//! - `exit` prints the result.

pub mod dispatch;
mod exit;
#[cfg(not(target_os = "linux"))]
mod no_server;
#[cfg(target_os = "linux")]
mod server;

use std::process::ExitCode;

use clap::{CommandFactory, Parser};

use crate::{cli, variables};
use chrono_flow_client::completion;
use chrono_flow_model::text::visible;
use chrono_flow_platform::commit;

use exit::{refuse, tell};
#[cfg(not(target_os = "linux"))]
use no_server as server;

pub fn main() -> ExitCode {
    // Must come first, before anything is allocated or started, because the guardian must stay small.
    if let Some(code) = server::run_child() {
        return code;
    }
    commit::set(env!("BUILT_FROM_COMMIT"));
    for (name, value) in variables::mended_variables() {
        // SAFETY: the process has only one thread so far.
        unsafe { std::env::set_var(name, value) };
    }
    #[cfg(target_os = "linux")]
    if let Some(dir) = crate::node::compose::dir() {
        for (name, file) in crate::node::compose::default_variables(&dir) {
            // SAFETY: the process still has only one thread.
            unsafe { std::env::set_var(name, file) };
        }
    }
    match completion::answer(cli::Cli::command) {
        Ok(false) => {}
        Ok(true) => return ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}", visible(&error));
            return ExitCode::from(2);
        }
    }
    if let Err(why) = chrono_flow_platform::os::compat::check() {
        eprintln!("error: {}", visible(&why));
        return ExitCode::from(2);
    }
    // Must come before the flags and environment variables of a server are checked.
    if cli::client::is_asked_for(std::env::args_os().skip(1)) {
        return match cli::client::ClientCli::try_parse() {
            Ok(cli::client::ClientCli { options, command }) => dispatch::run(options, command),
            Err(error) => refuse(&error),
        };
    }
    if std::env::args_os().nth(1).is_some_and(|arg| arg == "--version") {
        let code = tell(Ok(concat!("chrono-flow ", env!("CARGO_PKG_VERSION")).into()));
        // Programs read all of standard output as the version.
        eprintln!("time zone data {}", chrono_flow_model::schedule::ZoneDataVersion::BUNDLED);
        if let Some(commit) = commit::own() {
            eprintln!("commit {commit}");
        }
        return code;
    }
    server::run()
}

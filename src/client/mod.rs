//! The client commands for people and scripts. They use only the REST API.
//!
//! `api` sends requests, retries them if that is safe, and changes the server if necessary. `failure` has all errors, with messages and
//! exit codes. `screen` prints results as tables or as unchanged JSON. The commands are in one file for each noun.
//!
//! Invariants:
//! - A request that is not idempotent is repeated only if it surely did not arrive.
//! - With `-o json`, standard output has exactly one JSON document.
//! - If the reader closes the pipe (`| head`), the command ends without an error message.

mod api;
mod apply;
mod commands;
pub mod completion;
mod credentials;
mod editor;
mod failure;
mod import;
mod job_fields;
mod many;
mod screen;
mod times;

use std::process::ExitCode;

use crate::cli::client::{ClientCommand, ClientOptions};

use api::Api;
use failure::Failure;
use screen::Screen;

/// Runs a client command. Returns the exit code of the program.
pub fn run(options: ClientOptions, command: ClientCommand) -> ExitCode {
    let screen = Screen::new(options.output);
    let outcome = match command {
        // These need no server.
        ClientCommand::Schedule(command) => commands::schedules::run(&screen, command),
        ClientCommand::Import(command) => import::run(&screen, command),
        ClientCommand::Completion { shell } => completion::script(&screen, shell),
        ClientCommand::Man { folder } => completion::man(&screen, folder.as_deref()),
        ClientCommand::Service(command) => commands::service::run(&screen, command),
        command => credentials::read(options.token_file.as_deref())
            .and_then(|token| Api::new(&options.servers, options.ca_file.as_deref(), token))
            .and_then(|api| match command {
                ClientCommand::Job(command) => commands::jobs::run(&api, &screen, command),
                ClientCommand::Apply(command) => apply::apply(&api, &screen, &command),
                ClientCommand::Export { folder } => apply::export(&api, &screen, folder.as_deref()),
                ClientCommand::Why { job, time } => commands::jobs::why(&api, &screen, &job, time.as_deref()),
                ClientCommand::Folder(command) => commands::folders::run(&api, &screen, command),
                ClientCommand::Run(command) => commands::runs::run(&api, &screen, command),
                ClientCommand::Worker(command) => commands::cluster::worker(&api, &screen, command),
                ClientCommand::Cluster(command) => commands::cluster::run(&api, &screen, command),
                ClientCommand::Target(command) => commands::targets::run(&api, &screen, command),
                ClientCommand::Token(command) => commands::tokens::run(&api, &screen, command),
                ClientCommand::Access(command) => commands::access::run(&api, &screen, command),
                ClientCommand::Audit(command) => commands::audit::run(&api, &screen, command),
                ClientCommand::Whoami => commands::tokens::whoami(&api, &screen),
                ClientCommand::Schedule(command) => commands::schedules::run(&screen, command),
                ClientCommand::Import(command) => import::run(&screen, command),
                ClientCommand::Completion { shell } => completion::script(&screen, shell),
                ClientCommand::Man { folder } => completion::man(&screen, folder.as_deref()),
                ClientCommand::Service(command) => commands::service::run(&screen, command),
            }),
    };
    let failure = match (outcome, screen.flush()) {
        // If the reader has closed the pipe, the result of the command is still returned.
        (Ok(code), Ok(()) | Err(Failure::Closed)) => return ExitCode::from(code),
        (Err(failure), _) | (Ok(_), Err(failure)) => failure,
    };
    screen.complain(&failure);
    ExitCode::from(failure.exit_code())
}

/// The exit code of a command without an error: 0, or 1 if the run that it waited for has failed.
type Outcome = Result<u8, Failure>;

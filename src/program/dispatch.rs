//! Calls the code of a client command.

use std::process::ExitCode;

use clap::CommandFactory;

use crate::cli::Cli;
use crate::cli::client::{ClientCommand, ClientOptions};
use chrono_flow_client::api::Api;
use chrono_flow_client::failure::{Failure, Outcome};
use chrono_flow_client::screen::Screen;
use chrono_flow_client::{apply, backup, commands, completion, credentials, import};

/// Runs a client command. Returns the exit code of the program.
pub fn run(options: ClientOptions, command: ClientCommand) -> ExitCode {
    let screen = Screen::new(options.output);
    let failure = match (dispatch(&options, &screen, command), screen.flush()) {
        // If the reader has closed the pipe, the result of the command is still returned.
        (Ok(code), Ok(()) | Err(Failure::Closed)) => return ExitCode::from(code),
        (Err(failure), _) | (Ok(_), Err(failure)) => failure,
    };
    screen.complain(&failure);
    ExitCode::from(failure.exit_code())
}

fn dispatch(options: &ClientOptions, screen: &Screen, command: ClientCommand) -> Outcome {
    let api = || Api::new(&options.servers, options.ca_file.as_deref(), credentials::read(options.token_file.as_deref())?);
    match command {
        ClientCommand::Job(command) => commands::jobs::run(&api()?, screen, command),
        ClientCommand::Repair(command) => commands::runs::repair::run(&api()?, screen, &command),
        ClientCommand::Apply(command) => apply::apply(&api()?, screen, &command),
        ClientCommand::Check(command) => apply::check(screen, &command),
        ClientCommand::Schema => apply::schema(screen),
        ClientCommand::Export { folder } => apply::export(&api()?, screen, folder.as_deref()),
        ClientCommand::Why { job, time } => commands::jobs::why(&api()?, screen, &job, time.as_deref()),
        ClientCommand::Folder(command) => commands::folders::run(&api()?, screen, command),
        ClientCommand::Run(command) => commands::runs::run(&api()?, screen, command),
        ClientCommand::Flow(command) => commands::runs::flows::command::run(&api()?, screen, command),
        ClientCommand::Hook(command) => commands::hooks::run(&api()?, screen, command),
        ClientCommand::Secret(command) => commands::secrets::run(&api()?, screen, command),
        ClientCommand::Timer(command) => commands::runs::timers::run(&api()?, screen, command),
        ClientCommand::Lock(command) => commands::locks::run(&api()?, screen, command),
        ClientCommand::Calendar(command) => commands::calendars::run(&api()?, screen, command),
        ClientCommand::Backfill(command) => commands::calendars::backfills::run(&api()?, screen, command),
        ClientCommand::Worker(command) => commands::workers::run(&api()?, screen, command),
        ClientCommand::Cluster(command) => commands::cluster::run(&api()?, screen, command),
        ClientCommand::Backup(command) => backup::save::run(&api()?, screen, &command),
        ClientCommand::Restore(command) => super::server::restore(screen, &command),
        ClientCommand::Target(command) => commands::targets::run(&api()?, screen, command),
        ClientCommand::Token(command) => commands::tokens::run(&api()?, screen, command),
        ClientCommand::Access(command) => commands::access::run(&api()?, screen, command),
        ClientCommand::Audit(command) => commands::audit::run(&api()?, screen, command),
        ClientCommand::Whoami => commands::tokens::whoami(&api()?, screen),
        ClientCommand::Schedule(command) => commands::schedules::run(api, screen, command),
        ClientCommand::Import(command) => import::run(screen, command),
        ClientCommand::Completion { shell } => completion::script(screen, shell),
        ClientCommand::Man { folder } => completion::man(screen, Cli::command(), folder.as_deref()),
        ClientCommand::Service(command) => commands::service::run(screen, command),
    }
}

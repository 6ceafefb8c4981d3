//! The program: finds the command or the role in the arguments, runs it, and returns the exit code.

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use clap::{CommandFactory, Parser};

use crate::config::{CLUSTER_SECRET_VARIABLE, Config, DATABASE_PASSWORD_VARIABLE, DATABASE_URL_VARIABLE, INVITATION_VARIABLE, Secrets};
use crate::node::{controller, healthcheck, reload, setup, standalone, supervisor, worker};
use crate::{cli, dispatch, variables};
use chrono_flow_agent::{guardian, http_request};
use chrono_flow_client::completion;
use chrono_flow_model::text::visible;
use chrono_flow_platform::commit;
use chrono_flow_platform::os::{memory, privacy};
use chrono_flow_platform::telemetry;

pub fn main() -> ExitCode {
    // Must come first, before anything is allocated or started, because the guardian must stay small.
    if std::env::args_os().nth(1).is_some_and(|arg| arg == guardian::SUBCOMMAND) {
        return guardian::run_process();
    }
    if std::env::args_os().nth(1).is_some_and(|arg| arg == http_request::SUBCOMMAND) {
        return http_request::run_process();
    }
    commit::set(env!("BUILT_FROM_COMMIT"));
    for (name, value) in variables::mended_variables() {
        // SAFETY: the process has only one thread so far.
        unsafe { std::env::set_var(name, value) };
    }
    match completion::answer(cli::Cli::command) {
        Ok(false) => {}
        Ok(true) => return ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}", visible(&error));
            return ExitCode::from(2);
        }
    }
    // Must come before the flags and environment variables of a server are checked.
    if cli::client::is_asked_for(std::env::args_os().skip(1)) {
        return match cli::client::ClientCli::try_parse() {
            Ok(cli::client::ClientCli { options, command }) => dispatch::run(options, command),
            Err(error) => refuse(&error),
        };
    }
    let is_first = |word: &str| std::env::args_os().nth(1).is_some_and(|arg| arg == word);
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let secrets = Secrets {
        cluster_secret: variable(CLUSTER_SECRET_VARIABLE),
        invitation: variable(INVITATION_VARIABLE),
        database_url: variable(DATABASE_URL_VARIABLE),
        database_password: variable(DATABASE_PASSWORD_VARIABLE),
    };
    // Must come before the umask changes, because commands get the original one.
    if is_first("supervise") || is_first("reload") {
        return match cli::SupervisorCli::parse().command {
            cli::SupervisorCommand::Supervise(flags) => {
                telemetry::start(flags.logs_json());
                supervisor::run(std::env::args_os().skip(2).collect())
            }
            cli::SupervisorCommand::Reload { pid } => request_reload(pid, secrets),
        };
    }
    privacy::begin();
    if is_first("--version") {
        let code = tell(Ok(concat!("chrono-flow ", env!("CARGO_PKG_VERSION")).into()));
        // Programs read all of standard output as the version.
        eprintln!("time zone data {}", chrono_flow_model::schedule::ZoneDataVersion::BUNDLED);
        if let Some(commit) = commit::own() {
            eprintln!("commit {commit}");
        }
        return code;
    }
    if is_first("migrate") {
        let cli::MigrateCommand::Migrate(database) = cli::MigrateCli::parse().command;
        return migrate(database, secrets);
    }
    if is_first("healthcheck") {
        let cli::HealthcheckCommand::Healthcheck(check) = cli::HealthcheckCli::parse().command;
        let is_ready = check.ready;
        return tell(check.flags.config(secrets).map_err(anyhow::Error::msg).and_then(|config| healthcheck::check(&config, is_ready)));
    }
    if is_first("ca") {
        let cli::CaCommand::Ca { cluster_secret_file } = cli::CaCli::parse().command;
        return tell(setup::print_authority(cluster_secret_file, secrets.cluster_secret));
    }
    let cli = match cli::Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return refuse(&error),
    };
    telemetry::start(cli.flags.logs_json());
    let config = match cli.flags.config(secrets) {
        Ok(config) => config,
        Err(wrong) => return wrong_usage(&wrong),
    };
    if !matches!(config, Config::Worker(_)) {
        memory::prefer_speed();
    }
    let ended = match config {
        Config::Standalone(config) => standalone::run(config),
        Config::Controller(config) => {
            config.database.warnings().iter().for_each(|warning| log::warn!("{warning}"));
            controller::run(config)
        }
        Config::Worker(config) => worker::run(config),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::error!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn request_reload(pid: i32, secrets: Secrets) -> ExitCode {
    privacy::hide_memory(); // Its variables may have secrets.
    tell(reload::request(pid, |arguments| {
        let first_line = |error: clap::Error| error.to_string().trim_start_matches("error: ").lines().take(1).collect::<String>();
        server_flags(&arguments).map_err(first_line)?.config(secrets).map(drop)
    }))
}

/// Parses the flags of a supervised server.
fn server_flags(arguments: &[OsString]) -> Result<cli::Flags, clap::Error> {
    let command = <cli::Flags as clap::Args>::augment_args(clap::Command::new("chrono-flow supervise"));
    clap::FromArgMatches::from_arg_matches(&command.no_binary_name(true).try_get_matches_from(arguments)?)
}

/// Prints the help that was asked for, or the error in the arguments.
fn refuse(error: &clap::Error) -> ExitCode {
    if let Some(mistake) = cli::mistake(std::env::args_os().skip(1)).filter(|_| error.use_stderr()) {
        return wrong_usage(&mistake);
    }
    let _ = error.print();
    ExitCode::from(if error.use_stderr() { 2 } else { 0 })
}

fn wrong_usage(wrong: &str) -> ExitCode {
    eprintln!("error: {}\n\nFor more information, try '--help'.", visible(wrong));
    ExitCode::from(2)
}

fn migrate(database: cli::DatabaseFlags, secrets: Secrets) -> ExitCode {
    tell(database.config(secrets).map_err(anyhow::Error::msg).and_then(|database| {
        database.warnings().iter().for_each(|warning| eprintln!("warning: {}", visible(warning)));
        controller::migrate(&database)
    }))
}

/// Prints a message or the requested data.
fn tell(outcome: anyhow::Result<String>) -> ExitCode {
    match outcome {
        Ok(done) => {
            // If the reader has closed the pipe, the command was still successful.
            done.lines().for_each(|line| drop(writeln!(std::io::stdout(), "{}", visible(line))));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {}", visible(&format!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}

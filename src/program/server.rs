//! Runs a role, or a command that needs the code of the server.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;

use crate::cli;
use crate::config::{CLUSTER_SECRET_VARIABLE, Config, DATABASE_PASSWORD_VARIABLE, DATABASE_URL_VARIABLE, INVITATION_VARIABLE, Secrets};
use crate::node::{compose, controller, healthcheck, recover, reload, setup, standalone, supervisor, worker};
pub use crate::restore::command::run as restore;
use crate::variables::value_of;
use chrono_flow_agent::{guardian, http_request};
use chrono_flow_model::text::visible;
use chrono_flow_platform::os::{memory, privacy};
use chrono_flow_platform::telemetry;

use super::exit::{refuse, tell, wrong_usage};

/// Runs the guardian or HTTP requests, if a server has started this process for that.
pub fn run_child() -> Option<ExitCode> {
    let run = match std::env::args_os().nth(1)?.to_str()? {
        guardian::SUBCOMMAND => guardian::run_process,
        guardian::SENDER_SUBCOMMAND => guardian::run_sender,
        http_request::SUBCOMMAND => http_request::run_process,
        _ => return None,
    };
    Some(run())
}

pub fn run() -> ExitCode {
    let is_first = |word: &str| std::env::args_os().nth(1).is_some_and(|arg| arg == word);
    let secrets = Secrets {
        cluster_secret: value_of(CLUSTER_SECRET_VARIABLE),
        invitation: value_of(INVITATION_VARIABLE),
        database_url: value_of(DATABASE_URL_VARIABLE),
        database_password: value_of(DATABASE_PASSWORD_VARIABLE),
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
    if is_first("migrate") {
        let cli::MigrateCommand::Migrate(database) = cli::MigrateCli::parse().command;
        return migrate(database, secrets);
    }
    if is_first("healthcheck") {
        let cli::HealthcheckCommand::Healthcheck(check) = cli::HealthcheckCli::parse().command;
        let is_ready = check.ready;
        return tell(check.flags.config(secrets).map_err(anyhow::Error::msg).and_then(|config| healthcheck::check(&config, is_ready)));
    }
    if is_first("recover") {
        let cli::RecoverCommand::Recover(flags) = cli::RecoverCli::parse().command;
        return tell(flags.config(secrets).map_err(anyhow::Error::msg).and_then(recover::run));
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
    let notice = cli.flags.notice();
    let (extras, config) = match cli.flags.settings(secrets) {
        Ok(settings) => settings,
        Err(wrong) => return wrong_usage(&wrong),
    };
    if env!("BUILT_WITH_PROFILE") == "debug" {
        log::info!("this is a slow build for trying Chrono-Flow. For real work, install it: cargo install --locked --path .");
    }
    notice.inspect(|notice| log::info!("{notice}"));
    let compose_dir = compose::dir();
    if let Some(dir) = &compose_dir
        && let Err(error) = compose::prepare(dir, &config)
    {
        log::error!("{error:#}");
        return ExitCode::FAILURE;
    }
    if !matches!(config, Config::Worker(_)) {
        memory::prefer_speed();
    }
    let ended = match config {
        Config::Standalone(config) => standalone::run_with_extras(config, extras),
        Config::Controller(config) => {
            config.database.warnings().iter().for_each(|warning| log::warn!("{warning}"));
            controller::run_in_compose(config, compose_dir)
        }
        Config::Worker(config) => worker::run_with_extras(config, extras),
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
        server_flags(&arguments).map_err(first_line)?.settings(secrets).map(drop)
    }))
}

/// Parses the flags of a supervised server.
fn server_flags(arguments: &[OsString]) -> Result<cli::Flags, clap::Error> {
    let command = <cli::Flags as clap::Args>::augment_args(clap::Command::new("chrono-flow supervise"));
    clap::FromArgMatches::from_arg_matches(&command.no_binary_name(true).try_get_matches_from(arguments)?)
}

fn migrate(database: cli::DatabaseFlags, secrets: Secrets) -> ExitCode {
    tell(database.config(secrets).map_err(anyhow::Error::msg).and_then(|database| {
        database.warnings().iter().for_each(|warning| eprintln!("warning: {}", visible(warning)));
        controller::migrate(&database)
    }))
}

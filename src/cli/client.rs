//! The list of the client commands. The crate `client` has their arguments.
//!
//! They have a separate parser, so that environment variables for a server can't break them.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Parser, Subcommand};

pub use chrono_flow_client::cli::{
    AccessCommand, Apply, AuditCommand, BackfillCommand, Backup, CalendarCommand, CalendarImport, CalendarSet, Check, ClientOptions,
    ClusterCommand, FlowCommand, FolderCommand, Format, HookCommand, HookSet, ImportCommand, ImportFrom, JobBackfill, JobCommand,
    JobFields, JobHistory, JobList, JobSkip, LockCommand, RunCommand, RunGrep, RunList, SERVER_DEFAULT, ScheduleCommand, ScheduleDays,
    SecretCommand, ServiceCommand, Shell, StreamName, TOKEN_VARIABLE, TargetCommand, TimerCommand, TokenCommand, WorkerCommand,
};
use chrono_flow_client::cli::{JOB_HELP, Repair};

pub use super::restore::Restore;

const EXIT_CODES: &str = "Exit codes: 0 success · 1 failed, refused or not found · 2 wrong usage · 3 no server is reachable, or it is \
                          temporarily unavailable (503). Try again later.";

/// The client of Chrono-Flow.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, max_term_width = 120, after_help = EXIT_CODES)]
pub struct ClientCli {
    #[command(flatten)]
    pub options: ClientOptions,
    #[command(subcommand)]
    pub command: ClientCommand,
}

#[derive(Subcommand, Debug)]
pub enum ClientCommand {
    /// Create, change, run and inspect jobs.
    #[command(subcommand, after_help = EXIT_CODES)]
    Job(JobCommand),
    /// Run what is not done, for its own due time. Shows the plan first, and asks.
    #[command(after_help = EXIT_CODES)]
    Repair(Repair),
    /// Create and update jobs, folder settings and so on from files. Shows the changes first, and asks.
    Apply(Apply),
    /// Find errors and likely mistakes in the files of `apply`. Needs no server. Exit code 1 for errors.
    Check(Check),
    /// Print the JSON Schema of the files of `apply`, for editors. Needs no server.
    Schema,
    /// Print all jobs and settings as documents for `apply`.
    Export {
        /// Export only this folder and its subfolders.
        folder: Option<String>,
    },
    /// Convert schedules of cron and other schedulers to documents for `apply`. Needs no server.
    #[command(subcommand)]
    Import(ImportCommand),
    /// Explain why a job ran, or didn't run, at a given time.
    Why {
        #[arg(value_name = "JOB", help = JOB_HELP)]
        job: String,
        /// The time to explain, such as `14:00`, `'yesterday 08:00'`, `'15m ago'` or RFC 3339. Default: the last time at which the
        /// job was due.
        time: Option<String>,
    },
    /// List folders, pause them, and set their notifications.
    #[command(subcommand, after_help = EXIT_CODES)]
    Folder(FolderCommand),
    /// List, inspect and cancel runs, and read their output.
    #[command(subcommand, after_help = EXIT_CODES)]
    Run(RunCommand),
    /// Show flows: jobs that run after each other.
    #[command(subcommand, after_help = EXIT_CODES)]
    Flow(FlowCommand),
    /// Manage locks: limits that several jobs share.
    #[command(subcommand, after_help = EXIT_CODES)]
    Lock(LockCommand),
    /// Manage timers: single later runs of a job.
    #[command(subcommand, after_help = EXIT_CODES)]
    Timer(TimerCommand),
    /// Manage secrets: passwords and keys that the cluster stores for jobs.
    #[command(subcommand, after_help = EXIT_CODES)]
    Secret(SecretCommand),
    /// Manage hooks: URLs at which other services, such as GitHub, start a job.
    #[command(subcommand, after_help = EXIT_CODES)]
    Hook(HookCommand),
    /// Manage calendars: working days, holidays and windows.
    #[command(subcommand, after_help = EXIT_CODES)]
    Calendar(CalendarCommand),
    /// List, pause and cancel backfills. `job backfill` starts one.
    #[command(subcommand, after_help = EXIT_CODES)]
    Backfill(BackfillCommand),
    /// List, invite, drain and remove workers.
    #[command(subcommand, after_help = EXIT_CODES)]
    Worker(WorkerCommand),
    /// Show, add, replace and remove controllers.
    #[command(subcommand, after_help = EXIT_CODES)]
    Cluster(ClusterCommand),
    /// Save everything of a running server or cluster in one file: jobs, history, settings, tokens and the cluster secret.
    Backup(Backup),
    /// Fill an empty data directory or database from a backup. Needs no server.
    Restore(Box<Restore>),
    /// Manage notification targets, such as a Slack channel or an email address.
    #[command(subcommand, after_help = EXIT_CODES)]
    Target(TargetCommand),
    /// Create, list and revoke API tokens.
    #[command(subcommand, after_help = EXIT_CODES)]
    Token(TokenCommand),
    /// Manage access rules: the rights of people and CI systems that sign in with an identity provider.
    #[command(subcommand, after_help = EXIT_CODES)]
    Access(AccessCommand),
    /// Show your identity and your rights.
    Whoami,
    /// List all changes with their authors, and verify the audit log.
    #[command(subcommand, after_help = EXIT_CODES)]
    Audit(AuditCommand),
    /// Print the completion script for your shell: `source <(chrono-flow completion bash)`. It completes commands and job names.
    Completion { shell: Shell },
    /// Print the manual page. To read it: `chrono-flow man | man -l -`
    Man {
        /// Write the manual pages of all commands into this folder instead.
        folder: Option<PathBuf>,
    },
    /// Test schedule expressions. Needs no server.
    #[command(subcommand, after_help = EXIT_CODES)]
    Schedule(ScheduleCommand),
    /// Run Chrono-Flow on this machine as a service of systemd.
    #[command(subcommand)]
    Service(ServiceCommand),
}

/// Whether the arguments (without the program's name) are a client command: client options may come before its noun.
pub fn is_asked_for(args: impl IntoIterator<Item = OsString>) -> bool {
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let Some(text) = arg.to_str() else { return false };
        match text {
            "--server" | "--ca-file" | "--token-file" | "--output" | "-o" => drop(args.next()),
            _ if ["--server=", "--ca-file=", "--token-file=", "--output="].iter().any(|option| text.starts_with(option)) => {}
            _ if text.starts_with("-o") => {}
            noun => return ClientCommand::has_subcommand(noun),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_is_sound() {
        use clap::CommandFactory;
        ClientCli::command().debug_assert();
    }

    #[test]
    fn a_client_command_is_known_by_its_noun() {
        let asked = |line: &str| is_asked_for(line.split_whitespace().map(OsString::from));
        for line in ["job list", "--server a job", "--server=a -o json run list", "-ojson schedule", "cluster", "worker list --help"] {
            assert!(asked(line), "{line}");
        }
        for line in ["", "--data-dir job", "help job", "--server job", "--role worker", "nope job", "--help"] {
            assert!(!asked(line), "{line}");
        }
    }

    /// No code of the client names this field, so it stands for a new one.
    #[test]
    fn a_new_field_of_a_job_gets_a_flag() {
        let line = ["chrono-flow", "job", "create", "n", "--jitter-s", "7"];
        let ClientCommand::Job(JobCommand::Create { fields, .. }) = ClientCli::try_parse_from(line).unwrap().command else { panic!() };
        assert_eq!(serde_json::Value::Object(fields.0), serde_json::json!({"jitter_s": 7}));
    }

    #[test]
    fn options_may_stand_anywhere() {
        for line in ["--server a,b -o json job list", "job --server a,b list -o json", "job list --output=json --server=a,b"] {
            let cli = ClientCli::try_parse_from(["chrono-flow"].into_iter().chain(line.split_whitespace())).unwrap();
            assert_eq!((cli.options.servers, cli.options.output), (vec!["a".to_owned(), "b".to_owned()], Format::Json), "{line}");
        }
    }
}

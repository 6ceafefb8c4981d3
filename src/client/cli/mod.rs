//! The arguments of the client commands.
//!
//! - `calendars`, `cluster`, `flows`, `repair`, `rights`, `runs` and `service` have some of them, and `job_flags` the fields of a job.
//! - `values`: the parsers of their values.
//! - `timers` has the arguments of `timer`.
//! - `hooks` has the arguments of `hook`.
//! - `secrets` has the arguments of `secret`.

mod calendars;
mod cluster;
mod flows;
mod hooks;
mod job_flags;
mod repair;
mod rights;
mod runs;
mod secrets;
mod service;
mod timers;
pub mod values;

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

pub use calendars::{BackfillCommand, CalendarCommand, CalendarImport, CalendarSet, JobBackfill, JobSkip, ScheduleCommand, ScheduleDays};
pub use cluster::ClusterCommand;
pub use flows::{FlowCommand, LockCommand};
pub use hooks::{HookCommand, HookSet};
pub use job_flags::JobFields;
pub use repair::Repair;
pub use rights::{AccessCommand, AuditCommand, TokenCommand};
pub use runs::{JobHistory, RunGrep, RunList};
pub use secrets::SecretCommand;
pub use service::ServiceCommand;
pub use timers::TimerCommand;

use chrono_flow_model::Code;
use chrono_flow_model::jobs::order::JobOrder;

/// The default server.
pub const SERVER_DEFAULT: &str = "http://127.0.0.1:8080";

/// The token itself. There is no flag for it, because all users of this machine can read those.
pub const TOKEN_VARIABLE: &str = "CHRONO_FLOW_TOKEN";

#[derive(Args, Clone, Debug)]
pub struct ClientOptions {
    /// The URL of the API. Separate several URLs by commas: if a server can't be reached, the client tries the next one.
    #[arg(long = "server", env = "CHRONO_FLOW_SERVER", value_name = "URL", value_delimiter = ',', global = true,
        default_value = SERVER_DEFAULT, help_heading = "Client options")]
    pub servers: Vec<String>,

    /// The file with the certificates (PEM) to trust for https. `chrono-flow ca` prints the certificate of a cluster. Default: the
    /// certificates of the system.
    #[arg(long, env = "CHRONO_FLOW_CA_FILE", value_name = "FILE", global = true, help_heading = "Client options")]
    pub ca_file: Option<PathBuf>,

    /// The file with your API token. CHRONO_FLOW_TOKEN can contain the token itself. The user that runs the server needs no token on the
    /// same machine.
    #[arg(long, env = "CHRONO_FLOW_TOKEN_FILE", value_name = "FILE", global = true, help_heading = "Client options")]
    pub token_file: Option<PathBuf>,

    /// The output format. `table` and `wide` are for people, `json` and `yaml` have all fields, `name` has only names or ids.
    #[arg(short, long, value_name = "FORMAT", global = true, default_value = "table", ignore_case = true, help_heading = "Client options")]
    pub output: Format,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    Table,
    Wide,
    Json,
    Yaml,
    Name,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
}

#[derive(Args, Debug)]
pub struct Apply {
    /// A YAML or JSON file with documents, a folder with such files, or `-` for standard input. Repeatable.
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Delete the jobs, locks, calendars and hooks in this folder that are not in the documents. `/` is for all of them. Repeatable.
    #[arg(long, value_name = "FOLDER", value_parser = pruned_folder)]
    pub prune: Vec<String>,
    /// Show the changes, but don't make them.
    #[arg(long)]
    pub dry_run: bool,
    /// Don't ask for confirmation. Without a terminal, the command never asks.
    #[arg(short, long)]
    pub yes: bool,
    /// Exit with code 2 if there were changes. With --dry-run: if there would be changes.
    #[arg(long)]
    pub detailed_exit_code: bool,
    /// Change nothing if any document would be refused.
    #[arg(long)]
    pub all_or_nothing: bool,
    /// Delete and change jobs even if that drops their timers and deliveries, or makes their parameters invalid.
    #[arg(long)]
    pub force: bool,
}

#[derive(Args, Debug)]
pub struct Check {
    /// A YAML or JSON file with documents, a folder with such files, or `-` for standard input. Repeatable.
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Exit with code 1 for the warnings that version 0.4.0 had, too. `--strict=all`: for every warning.
    #[arg(long, value_name = "all", action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true, required = false,
        default_value = "off", default_missing_value = "released", hide_default_value = true, value_parser = is_strict)]
    pub strict: bool,
    /// Set by `--strict=all`. The type of `strict` is released.
    #[doc(hidden)]
    #[arg(long, hide = true, default_value_if("strict", "all", "true"))]
    pub strict_all: bool,
    /// Leave out the warnings with this code. Repeatable.
    #[arg(long, value_name = "CODE", value_delimiter = ',', hide_possible_values = true,
        value_parser = clap::builder::PossibleValuesParser::new(Code::all().map(Code::name)))]
    pub ignore: Vec<String>,
    /// The time zone of jobs that don't name one, as the server's --default-time-zone.
    #[arg(long, value_name = "ZONE", default_value = "UTC")]
    pub time_zone: String,
}

fn is_strict(text: &str) -> Result<bool, &'static str> {
    match text {
        "off" => Ok(false),
        "released" | "all" => Ok(true),
        _ => Err("write `--strict` or `--strict=all`"),
    }
}

/// Refuses an empty name, because an unset variable in a script must not delete all jobs.
fn pruned_folder(text: &str) -> Result<String, &'static str> {
    let folder = text.strip_suffix('/').unwrap_or(text);
    let is_valid = text == "/" || !folder.split('/').any(str::is_empty);
    is_valid.then(|| folder.to_owned()).ok_or("allowed: a folder such as `shop/old`, or `/` for all jobs")
}

#[derive(Subcommand, Debug)]
pub enum ImportCommand {
    /// Convert crontabs: `crontab -l | chrono-flow import crontab`, or /etc/crontab and /etc/cron.d.
    Crontab {
        #[command(flatten)]
        from: ImportFrom,
        /// Whether the lines have a column for the user, as in /etc/crontab. By default, this depends on the path.
        #[arg(long, value_name = "BOOL", value_parser = values::boolean, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        system: Option<bool>,
    },
    /// Convert systemd timers with their services: `systemctl cat a.timer a.service | chrono-flow import systemd`, or unit files.
    Systemd {
        #[command(flatten)]
        from: ImportFrom,
    },
    /// Convert Kubernetes CronJobs: `kubectl get cronjobs -A -o yaml | chrono-flow import kubernetes`, or manifests.
    Kubernetes {
        #[command(flatten)]
        from: ImportFrom,
        /// Run the jobs as Pods, and write a template for each into this directory, with its volumes and its service account.
        #[arg(long, value_name = "DIR")]
        pod_templates: Option<PathBuf>,
    },
    /// Convert Dkron jobs: `curl localhost:8080/v1/jobs | chrono-flow import dkron`.
    Dkron {
        #[command(flatten)]
        from: ImportFrom,
    },
    /// Convert Cronicle events: the output of `control.sh export`, or the response of its API to `get_schedule`.
    Cronicle {
        #[command(flatten)]
        from: ImportFrom,
    },
}

#[derive(Args, Clone, Debug)]
pub struct ImportFrom {
    /// The files to convert, or folders with such files. Default: standard input.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The folder for the new jobs.
    #[arg(long, value_name = "FOLDER")]
    pub folder: Option<String>,
    /// The time zone of schedules that don't set one. Default: the time zone of this machine, or UTC for Kubernetes.
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
}

pub const JOB_HELP: &str = "The name or id of a job. If the name is a number, write `name:42`";
const RUN_HELP: &str = "The id of a run, or its first characters. The name or id of a job selects its newest run";
const OCCURRENCE_HELP: &str = "The id of a run, or its first characters. A job selects the occurrence that `job show` has";

#[derive(Subcommand, Debug)]
pub enum JobCommand {
    /// List jobs.
    List(JobList),
    /// Show a job.
    Show {
        #[arg(value_name = "JOB", help = JOB_HELP)]
        job: String,
    },
    /// Create a job from flags, from a file, or from both. Flags override the file.
    Create {
        /// The name of the job. Required, unless the file contains it.
        name: Option<String>,
        #[command(flatten)]
        fields: Box<JobFields>,
        /// A YAML or JSON file with the fields of the job, or `-` for standard input.
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Change a job by flags, or by a merge patch (RFC 7396) in a file. Without both, your editor opens ($VISUAL or $EDITOR).
    Edit {
        #[arg(value_name = "JOB", help = JOB_HELP)]
        job: String,
        /// A new name.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        fields: Box<JobFields>,
        /// Reset a field to its default. `labels.NAME`, `env.NAME` and `http.headers.NAME` remove one entry. Repeatable.
        #[arg(long, value_name = "FIELD")]
        unset: Vec<String>,
        /// A YAML or JSON file with the fields to change, or `-` for standard input.
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Change it even if the parameters of its timers and deliveries become invalid.
        #[arg(long)]
        force: bool,
    },
    /// Delete jobs. Running commands continue, and the history stays.
    Delete {
        #[arg(value_name = "JOB", required = true, help = JOB_HELP)]
        jobs: Vec<String>,
        /// Don't ask for confirmation. Without a terminal, the command never asks.
        #[arg(short, long)]
        yes: bool,
        /// Delete them with their timers and deliveries, and even if other jobs name them in `after` or `needs`. Those jobs stay.
        #[arg(long)]
        force: bool,
    },
    /// Run a job now. To get a past time done, use `chrono-flow repair`. Exit code 1 if `overlap` skips the run.
    Run {
        #[arg(value_name = "JOB", help = JOB_HELP)]
        job: String,
        /// Makes it safe to repeat the command: the same key never starts a second run. Default: a random key.
        #[arg(long, value_name = "KEY")]
        idempotency_key: Option<String>,
        /// Set a parameter that the job declares, or with --flow a later step. Repeatable.
        #[arg(short, long = "parameter", value_name = "NAME=VALUE")]
        parameters: Vec<String>,
        /// Also run the steps after this job. --wait then covers the whole flow.
        #[arg(long)]
        flow: bool,
        /// Wait until the run ends, and show its output. Exit code: 0 if the run succeeded, otherwise 1.
        #[arg(short, long)]
        wait: bool,
        /// With --wait: also wait for retries. Exit code: 0 if the work is done in the end, otherwise 1.
        #[arg(long, requires = "wait")]
        retries: bool,
        /// Print only the id of the run.
        #[arg(short, long, conflicts_with = "wait")]
        quiet: bool,
    },
    /// List occurrences, newest first: for each due time, whether its work is done.
    History(JobHistory),
    /// Pause jobs. Their schedules start no runs until you resume them.
    Pause {
        #[arg(value_name = "JOB", required = true, help = JOB_HELP)]
        jobs: Vec<String>,
    },
    /// Resume paused jobs.
    Resume {
        #[arg(value_name = "JOB", required = true, help = JOB_HELP)]
        jobs: Vec<String>,
    },
    /// Skip one coming run of a job.
    Skip(JobSkip),
    /// Run a job for past times. Shows them first, and asks.
    Backfill(JobBackfill),
    /// Show the next times at which a job is due.
    Next {
        #[arg(value_name = "JOB", help = JOB_HELP)]
        job: String,
        /// The number of times to show.
        #[arg(short = 'n', long, value_name = "N", default_value_t = 10)]
        count: u32,
    },
}

#[derive(Args, Debug)]
pub struct JobList {
    /// Only jobs in this folder and its subfolders.
    pub folder: Option<String>,
    /// Only enabled jobs (true), or only paused jobs (false).
    #[arg(long, value_name = "BOOL", value_parser = values::boolean, action = clap::ArgAction::Set)]
    pub enabled: Option<bool>,
    /// Only jobs with this label, as name=value or just name (repeatable).
    #[arg(long = "label", value_name = "NAME=VALUE")]
    pub labels: Vec<String>,
    /// Only jobs whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    pub name: Option<String>,
    /// The order: name, next_run, changed or id. A `-` before it reverses it. Default: name in tables, otherwise id.
    #[arg(long, value_name = "ORDER", allow_hyphen_values = true)]
    pub sort: Option<JobOrder>,
}

#[derive(Subcommand, Debug)]
pub enum FolderCommand {
    /// List folders.
    List {
        /// Only this folder and its subfolders.
        folder: Option<String>,
    },
    /// Show a folder, the policies that apply to it, and their use.
    Show { folder: String },
    /// Change the limits of a folder and its subfolders. Only for admins. Limits that you don't name stay.
    Policy {
        folder: String,
        /// `workers.LABEL=VALUE`, `runs_max=20`, `jobs_max=500`, `priority_max=0` or `timers_max=1000`.
        #[arg(value_name = "FIELD=VALUE")]
        fields: Vec<String>,
        /// Remove a limit, such as `runs_max`, `workers` or `workers.LABEL`. Can be repeated.
        #[arg(long, value_name = "FIELD")]
        unset: Vec<String>,
        /// Remove the whole policy.
        #[arg(long, conflicts_with_all = ["fields", "unset"])]
        clear: bool,
    },
    /// Pause a folder. No job in it or its subfolders starts.
    Pause {
        folder: String,
        /// The reason, for your colleagues.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        /// The end of the pause: `2h`, `18:00`, `monday 08:00`, `2026-12-24 08:00` or RFC 3339. Default: until you resume the folder.
        #[arg(long, value_name = "TIME")]
        until: Option<String>,
    },
    /// Resume a paused folder.
    Resume { folder: String },
    /// Set the notifications for all jobs in a folder. This replaces its whole rule.
    Notify {
        folder: String,
        /// The fields of `notify` in a job: `to=ops`, `on=failure,recovery`, `after_failures=3` and so on. Without fields, the folder uses
        /// the settings of the folders above it.
        #[arg(value_name = "FIELD=VALUE")]
        fields: Vec<String>,
    },
}

#[derive(Subcommand, Debug)]
pub enum RunCommand {
    /// List runs, newest first.
    List(RunList),
    /// Search the output of runs for a text, newest first. Exit code: 0 if a line matches, 1 if none does, 2 or 3 for errors.
    Grep(RunGrep),
    /// Show a run.
    Show {
        #[arg(value_name = "RUN", help = RUN_HELP)]
        run: String,
    },
    /// Print the output of a run.
    Logs {
        #[arg(value_name = "RUN", help = RUN_HELP)]
        run: String,
        /// Follow the output until the run ends. The stderr of the run goes to stderr.
        #[arg(short, long)]
        follow: bool,
        /// Use the second newest run of the job.
        #[arg(short, long)]
        previous: bool,
        /// Print only this stream.
        #[arg(long, value_name = "STREAM", ignore_case = true)]
        stream: Option<StreamName>,
    },
    /// Record that you have done the work of a run by hand. The steps after it then start.
    MarkDone {
        #[arg(value_name = "RUN", help = OCCURRENCE_HELP)]
        run: String,
        /// A note for your colleagues about the work that you did.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// A value that the command would have written for later steps. Repeatable.
        #[arg(long = "value", value_name = "NAME=VALUE")]
        values: Vec<String>,
        /// Mark all steps of its flow that are not done.
        #[arg(long)]
        all_steps: bool,
        /// Wait until the later steps end, and show their output. Exit code: 0 if all work is done, otherwise 1.
        #[arg(short, long)]
        wait: bool,
    },
    /// Cancel a run. If its command is running, it is stopped.
    Cancel {
        #[arg(value_name = "RUN", help = RUN_HELP)]
        run: String,
        /// Cancel the whole flow of the run.
        #[arg(long)]
        flow: bool,
    },
    /// Repeat the steps and parts of a flow that did not succeed, even despite a doubt. Prefer `chrono-flow repair`.
    Resume {
        #[arg(value_name = "RUN", help = RUN_HELP)]
        run: String,
        /// Also repeat this step and all steps after it.
        #[arg(long, value_name = "JOB")]
        from: Option<String>,
        /// Wait until the flow ends, and show its output. Exit code: 0 if it succeeded, otherwise 1.
        #[arg(short, long)]
        wait: bool,
    },
    /// Run the due time of a run again with all its steps, even if it is done. Prefer `chrono-flow repair`.
    Repeat {
        #[arg(value_name = "RUN", help = OCCURRENCE_HELP)]
        run: String,
        /// Repeat only this step and all steps after it.
        #[arg(long, value_name = "JOB")]
        from: Option<String>,
        /// Repeat only this step.
        #[arg(long, value_name = "JOB", conflicts_with = "from")]
        only: Option<String>,
        /// Run only the steps and parts that are not done. Final steps get a new turn.
        #[arg(long, conflicts_with_all = ["from", "only"])]
        rest: bool,
        /// Also if its result is unknown, or from a backup. With --rest, also if parts were lost. It may then run twice.
        #[arg(long)]
        unknown: bool,
        /// Wait until the repeat ends, and show its output. Exit code: 0 if it succeeded and all work is done, otherwise 1.
        #[arg(short, long)]
        wait: bool,
    },
    /// Start a new run with the parameters of this one. It is due now: `chrono-flow repair` gets the old time done.
    Again {
        #[arg(value_name = "RUN", help = RUN_HELP)]
        run: String,
        /// Wait until the new run ends, and show its output. Exit code: 0 if it succeeded, otherwise 1.
        #[arg(short, long)]
        wait: bool,
        /// Print only the id of the new run.
        #[arg(short, long, conflicts_with = "wait")]
        quiet: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum StreamName {
    Stdout,
    Stderr,
}

#[derive(Subcommand, Debug)]
pub enum WorkerCommand {
    /// List workers.
    List,
    /// Give a worker no new runs, and wait until its running commands end. Other workers take the runs that it has not started. Ctrl-C only
    /// stops the waiting.
    Drain {
        /// The --node-id of the worker. `web-*` is for all workers whose names start with `web-`.
        #[arg(value_name = "WORKER")]
        name: String,
        /// Don't wait for running commands.
        #[arg(long, conflicts_with = "undo")]
        no_wait: bool,
        /// End the drain: the worker takes new runs again.
        #[arg(long)]
        undo: bool,
    },
    /// Change the labels of a worker, without a restart. The change overrides its --label.
    Label {
        /// The --node-id of the worker.
        #[arg(value_name = "WORKER")]
        name: String,
        /// The labels to add or to replace.
        #[arg(value_name = "NAME=VALUE", value_parser = values::label, value_delimiter = ',', required_unless_present_any = ["remove", "reset"])]
        labels: Vec<(String, String)>,
        /// Remove this label (repeatable).
        #[arg(long, value_name = "NAME", value_delimiter = ',')]
        remove: Vec<String>,
        /// First undo all earlier changes.
        #[arg(long)]
        reset: bool,
    },
    /// Create an invitation for a worker, and print it. It can't be shown again.
    Invite {
        /// The --node-id of the worker. `web-*` is for all names that start with `web-`.
        #[arg(value_name = "WORKER")]
        name: String,
        /// Allow the worker only jobs in this folder and its subfolders (repeatable).
        #[arg(long = "folder", value_name = "FOLDER")]
        folders: Vec<String>,
        /// Give the worker this label (repeatable).
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = values::label)]
        labels: Vec<(String, String)>,
        /// How many workers may use the invitation.
        #[arg(long, value_name = "N", default_value_t = 1)]
        uses: u32,
        /// When the invitation expires: `12h`, `30d` or RFC 3339. Default: in one day.
        #[arg(long, value_name = "TIME")]
        expires: Option<String>,
        /// Its workers are missed until somebody forgets them. This is the default for a name without `*`.
        #[arg(long, conflicts_with = "temporary")]
        permanent: bool,
        /// Its workers come and go. They leave without an alarm.
        #[arg(long)]
        temporary: bool,
    },
    /// List invitations, and the workers that have joined by them.
    Invitations,
    /// Remove an invited worker from the cluster, and revoke its invitation. Its open runs count as lost. You can invite it again.
    #[command(arg = values::ignored_yes())]
    Revoke {
        /// The --node-id of the worker. `web-*` revokes only the invitations for these names.
        #[arg(value_name = "WORKER")]
        name: String,
        /// Let other machines still join by the invitation that they share with this worker. Don't use it if that may be stolen.
        #[arg(long)]
        keep_invitation: bool,
    },
    /// Confirm that the machine of a worker is gone for good. Its open runs count as lost, and jobs that wait for them continue.
    Forget {
        /// The --node-id of the worker. `web-*` is for all absent workers whose names start with `web-`.
        #[arg(value_name = "WORKER")]
        name: String,
        /// Don't ask for confirmation. Without a terminal, the command never asks.
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Subcommand, Debug)]
pub enum TargetCommand {
    /// List notification targets with their latest errors.
    List,
    /// Create or replace a notification target.
    Set {
        /// The name of the target. Jobs and folders use it in `notify`.
        name: String,
        /// The fields, such as `kind=slack` and `url=@FILE`. `@FILE` reads the value from a file. Use it for secrets: everybody on this
        /// machine can read the arguments of a command.
        #[arg(value_name = "FIELD=VALUE")]
        fields: Vec<String>,
        /// A YAML or JSON file with the fields, or `-` for standard input.
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Delete notification targets. Messages that still wait for them are dropped.
    #[command(arg = values::ignored_yes())]
    Delete {
        #[arg(value_name = "TARGET", required = true)]
        targets: Vec<String>,
        /// Delete them even if jobs, folders or rules name them.
        #[arg(long)]
        force: bool,
    },
    /// Send a test message to a target, and show the result.
    Test {
        #[arg(value_name = "TARGET")]
        name: String,
    },
}

#[derive(Args, Debug)]
pub struct Backup {
    /// The file to write, or `-` for standard output. It replaces an earlier backup, but no other file.
    pub file: PathBuf,
    /// Leave out the output of runs.
    #[arg(long)]
    pub without_output: bool,
}

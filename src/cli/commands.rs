//! The whole command line, and the commands that are not client commands.

use std::path::PathBuf;

use clap::Parser;

use super::client;
use super::flags::{DatabaseFlags, Flags};

/// The layout of the help. The examples come before the commands and the many flags of a server.
const HELP: &str = "{about-with-newline}
{usage-heading} {usage}

Examples:
  chrono-flow                          Start a server. Its web pages are at http://127.0.0.1:8080/ui/
  chrono-flow job create backup --schedule '30 2 * * *' --command 'tar czf /tmp/etc.tgz /etc'
  chrono-flow job run backup --wait    Run the job now, and show its output
  chrono-flow run list --since 12h     List the runs of the last 12 hours
  chrono-flow repair backup            Run what is not done of its newest due time

{all-args}";

/// A distributed job scheduler: cron for many machines.
///
/// Without a command, it starts a server. Without --role, one process does everything: API, scheduler, worker and an embedded database.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, about, max_term_width = 120, args_conflicts_with_subcommands = true, help_template = HELP)]
pub struct Cli {
    #[command(flatten, next_help_heading = "Server options")]
    pub flags: Flags,

    /// These have parsers of their own (`client::ClientCli`, and those below); here they are for the help.
    #[command(subcommand)]
    pub command: Option<CliCommand>,
}

#[derive(clap::Subcommand, Debug)]
#[allow(clippy::large_enum_variant)] // A process has one.
pub enum CliCommand {
    #[command(flatten)]
    Client(client::ClientCommand),
    #[command(flatten)]
    Migrate(MigrateCommand),
    #[command(flatten)]
    Healthcheck(HealthcheckCommand),
    #[command(flatten)]
    Ca(CaCommand),
    #[command(flatten)]
    Recover(RecoverCommand),
    #[command(flatten)]
    Supervisor(SupervisorCommand),
}

/// The commands of the systemd units.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, max_term_width = 120)]
pub(crate) struct SupervisorCli {
    #[command(subcommand)]
    pub command: SupervisorCommand,
}

#[derive(clap::Subcommand, Debug)]
pub enum SupervisorCommand {
    /// Start a server, and start it again after a crash or SIGHUP. SIGTERM drains it. The systemd units use this.
    Supervise(Box<Flags>),
    /// Restart the server of a supervisor with the variables of this command. Under systemd, use `systemctl reload`.
    Reload {
        /// The process id of `chrono-flow supervise`.
        pid: i32,
    },
}

/// Commands that need the cluster secret, but no server.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, max_term_width = 120)]
pub struct CaCli {
    #[command(subcommand)]
    pub command: CaCommand,
}

#[derive(clap::Subcommand, Debug)]
pub enum CaCommand {
    /// Print the CA certificate of the cluster. Clients and browsers that trust it can call the API of every controller. Needs no server.
    Ca {
        /// The file with the cluster secret. CHRONO_FLOW_CLUSTER_SECRET can contain the secret itself.
        #[arg(long, env = "CHRONO_FLOW_CLUSTER_SECRET_FILE", value_name = "FILE")]
        cluster_secret_file: Option<PathBuf>,
    },
}

/// Commands that need the database, but no server.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, max_term_width = 120)]
pub struct MigrateCli {
    #[command(subcommand)]
    pub command: MigrateCommand,
}

/// The command for a stopped controller. It takes the flags and the environment of that controller.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, max_term_width = 120)]
pub struct RecoverCli {
    #[command(subcommand)]
    pub command: RecoverCommand,
}

#[derive(clap::Subcommand, Debug)]
pub enum RecoverCommand {
    /// If more than half of the controllers are lost for good: write what this stopped controller knows into the database, so that a new
    /// cluster can begin from it. Use the flags or the environment of that controller.
    Recover(Box<Flags>),
}

/// Commands that check the local server. They take the flags and the environment of that server.
#[derive(Parser, Debug)]
#[command(name = "chrono-flow", version, max_term_width = 120)]
pub struct HealthcheckCli {
    #[command(subcommand)]
    pub command: HealthcheckCommand,
}

#[derive(clap::Subcommand, Debug)]
pub enum HealthcheckCommand {
    /// Check the health of the local server. Use the flags or the environment of that server. Exit code: 0 if it is healthy, otherwise 1.
    Healthcheck(Box<Healthcheck>),
}

#[derive(clap::Args, Debug)]
pub struct Healthcheck {
    /// Also check that the server is ready: a controller has a leader, or a worker is connected and takes runs.
    #[arg(long)]
    pub ready: bool,

    #[command(flatten)]
    pub flags: Flags,
}

#[derive(clap::Subcommand, Debug)]
pub enum MigrateCommand {
    /// Create or update the tables in the database. Otherwise the first controller does this when it starts.
    Migrate(DatabaseFlags),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_is_sound() {
        use clap::CommandFactory;
        Cli::command().debug_assert();
    }
}

//! The commands for the controllers of a cluster.

use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub enum ClusterCommand {
    /// Show the controllers and their leader.
    Status,
    /// Add a controller, and wait until it has caught up. It is safe to repeat this command.
    Add {
        /// The --node-id of the controller.
        id: u64,
        /// The address at which the other controllers reach it (host:port).
        address: String,
    },
    /// Remove a controller from the cluster.
    Remove {
        /// The --node-id of the controller.
        id: u64,
    },
    /// Replace a controller that has lost its disk. The new one has the same id and an empty data directory. It is safe to repeat this
    /// command.
    Replace {
        /// The --node-id of the controller.
        id: u64,
        /// The address of the new controller (host:port), if it has changed.
        address: Option<String>,
    },
    /// Make another controller the leader.
    Transfer {
        /// The --node-id of the new leader. Default: the controller that is most up to date.
        id: Option<u64>,
    },
    /// End the hold after a restore: run jobs, send notifications and admit workers. Stop the original first, or jobs run twice.
    ///
    /// Runs that were due since the backup are not caught up, and the targets of their jobs hear that they may not be done.
    Resume,
    /// Let jobs run again that wait because the clocks were ahead. First shows which times may run a second time, and asks.
    ForgiveClock {
        /// Only show the wait, and change nothing.
        #[arg(long)]
        dry_run: bool,
        /// Don't ask for confirmation. Without a terminal, the command needs this flag.
        #[arg(short, long, conflicts_with = "dry_run")]
        yes: bool,
    },
}

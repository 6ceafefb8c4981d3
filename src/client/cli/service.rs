//! `chrono-flow service …`, as it is typed.

use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub enum ServiceCommand {
    /// Install Chrono-Flow on this machine, and start it: now, and whenever the machine starts. Run it again with a new version to upgrade.
    Install {
        /// Only print the systemd unit.
        #[arg(long)]
        dry_run: bool,
    },
    /// Stop the service, and remove it. Jobs and history stay.
    Remove,
}

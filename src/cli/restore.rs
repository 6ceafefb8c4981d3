//! The arguments of `restore`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};

use super::flags::DatabaseFlags;

/// The place has no variables, so that the environment of a server can't choose it by accident.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("place").args(["data_dir", "database_url", "cluster_secret_file", "dry_run"]).multiple(true).required(true))]
#[command(mut_arg("database_url", |url| url.requires("cluster_secret_file")))]
pub struct Restore {
    /// The file that `chrono-flow backup` has written.
    pub file: PathBuf,
    /// For one server: its data directory, which must be empty or missing.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["database_url", "cluster_secret_file"])]
    pub data_dir: Option<PathBuf>,
    /// For a cluster, with --database-url: the file to which the secret of the backup is written. If it exists, it must have that secret.
    #[arg(long, value_name = "FILE")]
    pub cluster_secret_file: Option<PathBuf>,
    /// Check the file, and the place if you name one. Write nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Leave out tokens, sessions, invitations and invited workers.
    #[arg(long)]
    pub without_credentials: bool,
    /// Run jobs as soon as the server starts, without `chrono-flow cluster resume`. The original must be stopped.
    #[arg(long)]
    pub resume: bool,
    #[command(flatten)]
    pub database: DatabaseFlags,
}

//! The arguments of `secret`. None of them takes a value, because other users and the history of the shell would see it.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub enum SecretCommand {
    /// List stored secrets with the jobs that use them.
    List,
    /// Store a secret, or replace its value. Reads the value from standard input. On a terminal, asks for it without showing it.
    Set {
        /// The folder and the name, such as billing/db. Jobs in that folder name it as {"secret": "db"}.
        #[arg(value_name = "SECRET")]
        path: String,
        /// Read the value from this file.
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Keep the line breaks at the end of a file or a pipe. Otherwise they are removed.
        #[arg(long)]
        exact: bool,
    },
    /// Delete stored secrets.
    #[command(arg = super::values::ignored_yes())]
    Delete {
        #[arg(value_name = "SECRET", required = true)]
        paths: Vec<String>,
        /// Delete them even if jobs or targets use them.
        #[arg(long)]
        force: bool,
    },
}

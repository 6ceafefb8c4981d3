//! The arguments of `hook`. None of them takes a key, because other users and the history of the shell would see it.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use chrono_flow_model::hooks::Verify;

#[derive(Subcommand, Debug)]
pub enum HookCommand {
    /// List hooks with their jobs and calls.
    List,
    /// Show a hook, its URL, and why it has refused or filtered calls.
    Show {
        #[arg(value_name = "HOOK")]
        name: String,
    },
    /// Create a hook, or change the given fields. Prints the key of a new hook, once.
    Set(HookSet),
    /// Replace the key of a hook, and print it once. The old key stops working at once.
    NewKey {
        #[arg(value_name = "HOOK")]
        name: String,
        /// Use the key in this file. `-` is standard input.
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
    },
    /// Delete hooks. Their accepted deliveries still run.
    #[command(arg = super::values::ignored_yes())]
    Delete {
        #[arg(value_name = "HOOK", required = true)]
        names: Vec<String>,
    },
}

#[derive(Args, Debug)]
pub struct HookSet {
    /// The folder and the name, such as shop/push.
    #[arg(value_name = "HOOK")]
    pub name: String,
    /// The name of the job that a call starts, with its later steps.
    #[arg(long, value_name = "JOB")]
    pub job: Option<String>,
    /// The proof that the sender of a call has the key. Default: token.
    #[arg(long, value_parser = Verify::ALL.map(Verify::name), ignore_case = true)]
    pub verify: Option<String>,
    /// Fill a parameter from the payload, as in COMMIT=/after. Repeatable. A name without `=` removes it.
    #[arg(short, long = "parameter", value_name = "NAME=POINTER")]
    pub parameters: Vec<String>,
    /// Start the job only if the payload has this value, as in /ref=refs/heads/main. Repeatable. A pointer without `=` removes it.
    #[arg(long, value_name = "POINTER=VALUE")]
    pub when: Vec<String>,
    /// The most deliveries that each controller accepts in a minute. Default: 600.
    #[arg(long, value_name = "N")]
    pub rate_per_minute: Option<u32>,
    /// Use the key in this file, for a sender that makes its own. `-` is standard input.
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
}

//! The arguments of `repair`.

use clap::{ArgGroup, Args};

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("named").multiple(true).args(["when", "runs", "keys"])))]
pub struct Repair {
    /// The name or id of a job, or of any step of its flow.
    #[arg(value_name = "JOB")]
    pub job: String,
    /// A day such as `2026-12-31`, or a due time. Default: the newest due time.
    #[arg(value_name = "WHEN")]
    pub when: Vec<String>,
    /// Repair the work of this run. Repeatable.
    #[arg(long = "run", value_name = "ID")]
    pub runs: Vec<String>,
    /// Repair the newest timer or delivery with this key. Repeatable.
    #[arg(long = "key", value_name = "KEY")]
    pub keys: Vec<String>,
    /// Repair all that is not done. Work in doubt is left out, and the exit code is then 1.
    #[arg(long, conflicts_with_all = ["named", "again", "force"])]
    pub all: bool,
    /// With --all: only work that was due at or after this time, such as `2026-12-17` or `7d`.
    #[arg(long, value_name = "TIME", requires = "all", conflicts_with = "named")]
    pub since: Option<String>,
    /// Also run this step and all after it, even if they have succeeded.
    #[arg(long, value_name = "STEP")]
    pub from: Option<String>,
    /// Run JOB and all steps after it, even if the work is done.
    #[arg(long)]
    pub again: bool,
    /// Start despite a doubt. Name the work with WHEN, --run or --key.
    #[arg(long)]
    pub force: bool,
    /// Show the plan, but start nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Don't ask for confirmation. Without a terminal, the command never asks.
    #[arg(short, long)]
    pub yes: bool,
    /// Wait until the repair ends, and show its output. Exit code: 0 if all its work is done, otherwise 1.
    #[arg(short, long, conflicts_with = "dry_run")]
    pub wait: bool,
}

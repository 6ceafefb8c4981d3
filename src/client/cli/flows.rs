//! The arguments of `flow` and `lock`.

use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub enum FlowCommand {
    /// Show a run of a flow as a tree. `-o wide` shows every step and every part.
    Show {
        /// Any run of the flow, or any of its jobs. A job selects the newest run of the flow.
        #[arg(value_name = "JOB|RUN")]
        member: String,
        /// Show the jobs of the flow as they are now, instead of a run.
        #[arg(long)]
        jobs: bool,
        /// Instead, wait until the flow ends, and show the output of its steps. Exit code: 0 if it succeeded, otherwise 1.
        #[arg(short, long, conflicts_with = "jobs")]
        wait: bool,
    },
}

#[derive(Subcommand, Debug)]
pub enum LockCommand {
    /// List locks.
    List,
    /// Show a lock with its holders and its queue.
    Show {
        #[arg(value_name = "LOCK")]
        name: String,
    },
    /// Create or change a lock. Jobs name it with --lock.
    Set {
        /// The name of the lock. It is a path, like the name of a job.
        #[arg(value_name = "LOCK")]
        name: String,
        /// The maximum number of runs that hold the lock at once. 0: all runs wait. Default for a new lock: 1.
        #[arg(long, value_name = "N")]
        max: Option<u32>,
        /// The scope of --max. Default for a new lock: cluster.
        #[arg(long, value_name = "SCOPE", value_parser = ["cluster", "worker"], ignore_case = true)]
        per: Option<String>,
    },
    /// Delete locks that no job names.
    #[command(arg = super::values::ignored_yes())]
    Delete {
        #[arg(value_name = "LOCK", required = true)]
        locks: Vec<String>,
    },
}

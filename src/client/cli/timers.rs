//! The arguments of `timer`.

use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub enum TimerCommand {
    /// Run a job once at a later time, with its later steps. Replaces the timer with the same key.
    Set {
        /// The name or id of a job.
        #[arg(value_name = "JOB")]
        job: String,
        /// Your name for the timer, such as order-4711.
        key: String,
        /// When the run is due: `3d`, `tomorrow 08:00`, `2027-12-24 08:00` or RFC 3339. Default zone: that of the job.
        #[arg(long, value_name = "TIME")]
        at: String,
        /// Set a parameter that the job or a later step declares. Repeatable.
        #[arg(short, long = "parameter", value_name = "NAME=VALUE")]
        parameters: Vec<String>,
    },
    /// List the timers and deliveries of a job, the earliest first. Without a job, count them for each job.
    List {
        /// The name or id of a job.
        #[arg(value_name = "JOB")]
        job: Option<String>,
        /// The maximum number of timers. 0: all.
        #[arg(short = 'n', long, value_name = "N", default_value_t = 100, requires = "job")]
        count: u64,
    },
    /// Show a timer that has not ended.
    Show {
        /// The name or id of a job.
        #[arg(value_name = "JOB")]
        job: String,
        /// The key of the timer.
        key: String,
    },
    /// Delete timers. With exit code 0, none of them will run.
    #[command(arg = super::values::ignored_yes())]
    Delete {
        /// The name or id of a job.
        #[arg(value_name = "JOB")]
        job: String,
        /// The keys of the timers. For the delivery of a hook: the id of its run, from `timer list JOB -o wide`.
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
    },
    /// Give up the timers and deliveries of a job that are not done. That ends their alarm.
    Dismiss {
        /// The name or id of a job.
        #[arg(value_name = "JOB")]
        job: String,
    },
    /// Run the timers and deliveries of a job again that are not done, the oldest first. Prefer `chrono-flow repair JOB --all`.
    Repeat {
        /// The name or id of a job.
        #[arg(value_name = "JOB")]
        job: String,
        /// Only those that were due at or after this time: `yesterday`, RFC 3339, or how long ago (15m, 2d). Includes dismissed ones.
        #[arg(long, value_name = "TIME")]
        since: Option<String>,
        /// Only those that were due before this time, in the same formats.
        #[arg(long, value_name = "TIME")]
        until: Option<String>,
        /// Also those whose result is unknown or from a backup, and those with lost runs. They may then run twice.
        #[arg(long)]
        unknown: bool,
    },
}

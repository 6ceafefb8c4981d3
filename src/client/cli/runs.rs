//! The arguments of `run list`, `run grep` and `job history`.

use clap::Args;

use chrono_flow_model::Trigger;
use chrono_flow_model::input::words;

#[derive(Args, Debug)]
pub struct RunList {
    /// Only runs of this job: a name or an id.
    #[arg(long, value_name = "JOB")]
    pub job: Option<String>,
    /// Only runs whose job had this name at that time. This finds the runs of a deleted job.
    #[arg(long, value_name = "NAME")]
    pub job_name: Option<String>,
    /// Only runs of the jobs in this folder and its subfolders.
    #[arg(long, value_name = "FOLDER")]
    pub folder: Option<String>,
    /// Only runs in these states, separated by commas, such as `running,failed`.
    #[arg(long = "state", value_name = "STATES", value_delimiter = ',')]
    pub states: Vec<String>,
    /// Only runs scheduled at or after this time: `yesterday`, `2026-12-17`, `'2026-12-17 14:00'`, RFC 3339, or how long ago (15m, 1h30m,
    /// 2d).
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Only runs scheduled before this time, in the same formats.
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Only runs on this worker.
    #[arg(long, value_name = "WORKER")]
    pub worker: Option<String>,
    /// Only runs with this trigger: schedule, manual, retry, catch_up, after, fan_out, resume, backfill, repeat, mark_done, timer or hook.
    #[arg(long, value_name = "TRIGGER", value_parser = trigger)]
    pub trigger: Option<Trigger>,
    /// Only the timers and deliveries with this key.
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// Only runs of this backfill.
    #[arg(long, value_name = "BACKFILL")]
    pub backfill: Option<String>,
    /// Only runs of jobs with this label, as name=value or just name (repeatable).
    #[arg(long = "label", value_name = "NAME=VALUE")]
    pub labels: Vec<String>,
    /// The maximum number of runs. 0: all runs.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
    pub count: u64,
}

#[derive(Args, Debug)]
#[command(mut_arg("count", |arg| arg.help("The maximum number of lines. 0: all lines, and no limit for the time of the search")))]
pub struct RunGrep {
    /// The text to find in a line. It is not a regular expression, and case doesn't matter.
    #[arg(value_name = "TEXT")]
    pub text: String,
    #[command(flatten)]
    pub runs: RunList,
    /// Continue an earlier search with the same arguments, which has printed this cursor.
    #[arg(long, value_name = "CURSOR")]
    pub cursor: Option<String>,
    /// Has no effect, because case never matters. Users of grep type it by habit.
    #[arg(short, long, hide = true)]
    pub ignore_case: bool,
}

#[derive(Args, Debug)]
pub struct JobHistory {
    /// The name or id of a job. Default: all jobs.
    #[arg(value_name = "JOB")]
    pub job: Option<String>,
    /// Only these results, separated by commas: open, done, failed, incomplete, missed, excused or unknown.
    #[arg(long = "result", value_name = "RESULTS", value_delimiter = ',')]
    pub results: Vec<String>,
    /// Only the jobs in this folder and its subfolders.
    #[arg(long, value_name = "FOLDER")]
    pub folder: Option<String>,
    /// Only the timers and deliveries with this key.
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// Only work that was due at or after this time: `yesterday`, `2026-12-17`, RFC 3339, or how long ago (15m, 2d).
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Only work that was due before this time, in the same formats.
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// The maximum number of occurrences, or of columns in a grid. 0: all. Default: 100, or 30 columns.
    #[arg(short = 'n', long, value_name = "N")]
    pub count: Option<u64>,
    /// Prints a list with all runs and causes for the root of a flow, too, in place of its grid.
    #[arg(long)]
    pub list: bool,
}

fn trigger(text: &str) -> Result<Trigger, String> {
    words::choose(text, Trigger::ALL, Trigger::name).ok_or_else(|| format!("allowed: {}", Trigger::ALL.map(Trigger::name).join(", ")))
}

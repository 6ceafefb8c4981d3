//! The arguments of `schedule`, `job skip`, `job backfill` and `backfill`.

use clap::{Args, Subcommand};

use chrono_flow_model::input::words;
use chrono_flow_model::{Only, WhenClosed};

const BACKFILL_HELP: &str = "The id of a backfill, or its first characters. A job selects its open backfill, or else its newest";

#[derive(Subcommand, Debug)]
pub enum ScheduleCommand {
    /// Show the next times of a schedule expression.
    Next {
        /// A schedule, such as '*/15 * * * *', '@daily' or '@every 1h'.
        expression: String,
        /// The IANA time zone, such as Europe/Berlin.
        #[arg(long, value_name = "ZONE")]
        time_zone: Option<String>,
        /// The number of times to show.
        #[arg(short = 'n', long, value_name = "N", default_value_t = 10)]
        count: u32,
        /// Show times after this one, such as `tomorrow`, `'2026-12-24 08:00'` or RFC 3339. `@every` counts from it. Default: now.
        #[arg(long, value_name = "TIME")]
        from: Option<String>,
        /// The name of the job. The value of `H` in a schedule depends on it.
        #[arg(long, value_name = "NAME", default_value = "")]
        name: String,
        #[command(flatten)]
        days: ScheduleDays,
    },
}

#[derive(Args, Debug)]
pub struct ScheduleDays {
    /// Apply this calendar. It is read from the server.
    #[arg(long, value_name = "CALENDAR")]
    pub calendar: Option<String>,
    /// The fate of a run while the calendar is closed: skip (default), next or previous.
    #[arg(long, value_name = "FATE", value_parser = when_closed, requires = "calendar")]
    pub when_closed: Option<WhenClosed>,
    /// Only these working days of the month, as in 1,3,-1. Without --calendar, Monday to Friday count.
    #[arg(long, value_name = "DAYS", value_delimiter = ',', allow_hyphen_values = true, value_parser = business_day)]
    pub business_days: Vec<i8>,
}

#[derive(Args, Debug)]
pub struct JobSkip {
    /// The name or id of a job.
    #[arg(value_name = "JOB")]
    pub job: String,
    /// When the run is due, such as `'friday 06:00'`, in the time zone of the job. Default: the next run.
    pub time: Option<String>,
    /// Take the skip back.
    #[arg(long)]
    pub undo: bool,
    /// Only list the coming runs that somebody has skipped.
    #[arg(long, conflicts_with_all = ["undo", "time"])]
    pub list: bool,
}

#[derive(Args, Debug)]
pub struct JobBackfill {
    /// The name or id of a job.
    #[arg(value_name = "JOB")]
    pub job: String,
    /// The start, such as `2026-12-01` or `7d`, in the time zone of the job.
    #[arg(long, value_name = "TIME")]
    pub from: String,
    /// The end, which is not included.
    #[arg(long, value_name = "TIME", default_value = "now")]
    pub until: String,
    /// The times to run: missing (no run has started), failed, or all.
    #[arg(long, value_name = "WHICH", value_parser = only, default_value = "missing")]
    pub only: Only,
    /// The maximum number of runs at once.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub parallel_max: u32,
    /// Only show what would run.
    #[arg(long, conflicts_with = "wait")]
    pub dry_run: bool,
    /// Don't ask for confirmation. Without a terminal, the command needs this.
    #[arg(short, long)]
    pub yes: bool,
    /// Show the progress until the backfill ends. Exit code: 0 if all runs succeeded, otherwise 1. Ctrl-C only stops the waiting.
    #[arg(short, long)]
    pub wait: bool,
}

#[derive(Subcommand, Debug)]
pub enum BackfillCommand {
    /// List backfills, newest first.
    List {
        /// Only those of this job.
        #[arg(long, value_name = "JOB")]
        job: Option<String>,
    },
    /// Show a backfill with its progress.
    Show {
        #[arg(value_name = "BACKFILL", help = BACKFILL_HELP)]
        backfill: String,
        /// First wait until it ends. Exit code: 0 if all runs succeeded, otherwise 1.
        #[arg(short, long)]
        wait: bool,
    },
    /// Pause a backfill. It starts no runs until you resume it.
    Pause {
        #[arg(value_name = "BACKFILL", help = BACKFILL_HELP)]
        backfill: String,
    },
    /// Resume a paused backfill.
    Resume {
        #[arg(value_name = "BACKFILL", help = BACKFILL_HELP)]
        backfill: String,
    },
    /// Cancel a backfill.
    Cancel {
        #[arg(value_name = "BACKFILL", help = BACKFILL_HELP)]
        backfill: String,
    },
}

fn choice<T: Copy>(text: &str, all: [(&str, T); 3]) -> Result<T, String> {
    let chosen = words::choose(text, all, |(name, _)| name);
    chosen.map(|(_, value)| value).ok_or_else(|| format!("allowed: {}", all.map(|(name, _)| name).join(", ")))
}

fn when_closed(text: &str) -> Result<WhenClosed, String> {
    choice(text, [("skip", WhenClosed::Skip), ("next", WhenClosed::Next), ("previous", WhenClosed::Previous)])
}

fn only(text: &str) -> Result<Only, String> {
    choice(text, [("missing", Only::Missing), ("failed", Only::Failed), ("all", Only::All)])
}

fn business_day(text: &str) -> Result<i8, &'static str> {
    let day = text.trim().parse().ok().filter(|day: &i8| (1..=31).contains(&day.unsigned_abs()));
    day.ok_or("allowed: 1 to 31 from the start of the month, or -1 to -31 from its end")
}

//! All defaults and limits of the public interface. docs/api.md and docs/flags.md repeat them.

pub use crate::time::DAY_MS;
use crate::time::{DAY_S, MINUTE_MS};

/// Maximum length of a job's name.
pub const NAME_CHARS_MAX: usize = 255;
/// Maximum length of a schedule.
pub const SCHEDULE_BYTES_MAX: usize = 1024;
/// Maximum length of a job's description.
pub const DESCRIPTION_BYTES_MAX: usize = 16 * 1024;
/// Maximum length of a command.
pub const COMMAND_BYTES_MAX: usize = 256 * 1024;
/// Maximum size of a command's standard input, and of the body of an HTTP request.
pub const STDIN_BYTES_MAX: usize = 256 * 1024;
/// Maximum length of the command line of a shell.
pub const SHELL_BYTES_MAX: usize = 4096;
/// Maximum number of arguments of a program without a shell, and the maximum length of each. Linux allows 128 KiB.
pub const ARGUMENTS_MAX: usize = 1_000;
pub const ARGUMENT_BYTES_MAX: usize = 100 * 1024;
/// Maximum length of a URL.
pub const URL_BYTES_MAX: usize = 8 * 1024;
/// Maximum number of parameters that a job declares.
pub const PARAMETERS_MAX: usize = 64;
/// The limits of the rule of a parameter, and of a value that must match its pattern.
pub const CHOICES_MAX: usize = 500;
pub const PARAMETER_DESCRIPTION_BYTES_MAX: usize = 1024;
pub const PATTERN_BYTES_MAX: usize = 1024;
pub const PATTERN_VALUE_BYTES_MAX: usize = 1024;
/// Maximum number of patterns in a job. It bounds the time of a check.
pub const PATTERNS_MAX: usize = 16;
/// Maximum size of all names and values in a job's environment.
pub const ENV_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of a secret's name.
pub const SECRET_NAME_CHARS_MAX: usize = 255;
/// The lowest limits of a run: processor cores, memory and processes. A shell can't start with less.
pub const CORES_MIN: f64 = 0.01;
pub const CORES_MAX: u32 = 4_096;
pub const MEMORY_MAX_BYTES_MIN: u64 = 1024 * 1024;
pub const MEMORY_MAX_BYTES_MAX: u64 = 1 << 50;
pub const PROCESSES_MAX_MAX: u32 = 4_194_304;
/// Maximum length of a working directory (PATH_MAX without its NUL).
pub const WORKING_DIR_BYTES_MAX: usize = 4095;
/// Maximum number of labels of a job.
pub const LABELS_MAX: usize = 64;
/// Maximum length of a label's name, and of its value.
pub const LABEL_NAME_CHARS_MAX: usize = 63;
pub const LABEL_VALUE_CHARS_MAX: usize = 255;
/// Maximum size of a request's body.
pub const BODY_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of a file with a token, an invitation, a password or certificates.
pub const SMALL_FILE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum size of all files of one `apply` or `import`.
pub const FILES_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Maximum length of an Idempotency-Key.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;
/// How long the ledger remembers the result of a request with an Idempotency-Key (PROTOCOL A3).
pub const IDEMPOTENCY_KEY_KEPT_MS: i64 = DAY_MS;
/// The same for other requests, which only their controller repeats.
pub const REQUEST_KEPT_MS: i64 = 10 * MINUTE_MS;
/// Maximum length of a token's name, and maximum number of its grants.
pub const TOKEN_NAME_CHARS_MAX: usize = 100;
pub const GRANTS_MAX: usize = 100;
/// The owners of one top folder can create this many tokens and targets. They don't count for the limits of the cluster.
pub const TEAM_TOKENS_MAX: usize = 100;
pub const TEAM_TARGETS_MAX: usize = 20;
/// Maximum number of notification targets in a cluster and in one rule, and maximum length of a target's name.
pub const TARGETS_MAX: usize = 100;
pub const NOTIFY_TARGETS_MAX: usize = 10;
pub const TARGET_NAME_CHARS_MAX: usize = 100;
pub const AFTER_FAILURES_MAX: u32 = 1_000;
/// After how many seconds a run counts as late, long or overdue, unless a rule has another value.
pub const LATE_AFTER_S_DEFAULT: u32 = 60;
pub const LONG_RUNNING_AFTER_S_DEFAULT: u32 = 3_600;
pub const OVERDUE_AFTER_S_DEFAULT: u32 = 3_600;
pub const NOTIFY_AFTER_S_MAX: u32 = 31 * DAY_S as u32;
/// How many lines of output a message has.
pub const OUTPUT_LINES_DEFAULT: u32 = 20;
pub const OUTPUT_LINES_MAX: u32 = 100;
/// Maximum number of claims in a rule, and maximum length of a claim's name or value.
pub const CLAIMS_MAX: usize = 20;
pub const CLAIM_CHARS_MAX: usize = 500;

pub const CATCH_UP_WINDOW_S_DEFAULT: u32 = 86_400;
pub const CATCH_UP_WINDOW_S_MAX: u32 = 31 * DAY_S as u32;
pub const CATCH_UP_MAX_DEFAULT: u32 = 100;
pub const CATCH_UP_MAX_MAX: u32 = 10_000;
pub const QUEUE_MAX_DEFAULT: u32 = 100;
pub const QUEUE_MAX_MAX: u32 = 10_000;
pub const JITTER_S_MAX: u32 = 86_400;
pub const START_DEADLINE_S_DEFAULT: u32 = 30;
pub const START_DEADLINE_S_MAX: u32 = 86_400;
pub const LOST_AFTER_S_DEFAULT: u32 = 3_600;
pub const LOST_AFTER_S_MAX: u32 = 31 * DAY_S as u32;
pub const TIMEOUT_S_MAX: u32 = 366 * DAY_S as u32;
pub const KILL_GRACE_S_DEFAULT: u32 = 10;
pub const KILL_GRACE_S_MAX: u32 = 3_600;
pub const RETRY_MAX_ATTEMPTS_DEFAULT: u32 = 1;
pub const RETRY_MAX_ATTEMPTS_MAX: u32 = 100;
pub const RETRY_BACKOFF_S_DEFAULT: u32 = 5;
pub const RETRY_MAX_BACKOFF_S_DEFAULT: u32 = 3_600;
pub const RETRY_BACKOFF_S_MAX: u32 = 86_400;
/// How many attempts can be lost with their workers before such a loss counts as a failure (`on_worker_lost: retry`).
pub const WORKER_LOSSES_FREE: u32 = 2;
/// The same for workers that were told to stop, because that is not the fault of the command.
pub const WORKER_STOPS_MAX: u32 = 100;
pub const MAX_OUTPUT_BYTES_DEFAULT: u32 = 1024 * 1024;
pub const MAX_OUTPUT_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Maximum number of steps of a flow after its root, of its edges, and of the shards of all its steps.
pub const STEPS_MAX: usize = 1_000;
pub const EDGES_MAX: usize = 10_000;
pub const FLOW_SHARDS_MAX: usize = 100_000;
/// Maximum number of shards of one job.
pub const SHARDS_MAX: u32 = 10_000;
/// Maximum size of the file with the values of a command, and of the different values of all parts of a fan-out.
pub const VALUES_BYTES_MAX: usize = 4 * 1024;
pub const FAN_OUT_VALUES_BYTES_MAX: usize = 64 * 1024;
/// Flows without success can be resumed for this time, as long as all of them together have at most this size.
pub const FLOW_KEPT_MS: i64 = 7 * DAY_MS;
/// A fire that comes at most this long after an undone one makes up for it. Only the loss of a rarer fire needs attention.
pub const FREQUENT_GAP_MS_MAX: i64 = crate::time::HOUR_MS;
pub const KEPT_FLOWS_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Maximum number of entries in `needs` and in `locks`.
pub const NEEDS_MAX: usize = 32;
pub const JOB_LOCKS_MAX: usize = 16;
pub const LOCK_MAX_MAX: u32 = 100_000;
pub const WITHIN_S_MAX: u32 = 366 * DAY_S as u32;
pub const WAIT_MAX_S_DEFAULT: u32 = 3_600;
pub const WAIT_MAX_S_MAX: u32 = 31 * DAY_S as u32;
pub const PRIORITY_MIN: i32 = -1_000;
pub const PRIORITY_MAX: i32 = 1_000;

pub const CALENDARS_MAX: usize = 1_000;
/// The limit of `closed`, and that of `open`.
pub const CALENDAR_DATES_MAX: usize = 3_000;
pub const CALENDAR_WINDOWS_MAX: usize = 200;
/// The size of the old revisions of one calendar.
pub const OLD_CALENDARS_BYTES_MAX: usize = 1024 * 1024;
/// A calendar is a trouble from this many days before its `valid_until`.
pub const CALENDAR_WARNING_DAYS: i32 = 60;
pub const BUSINESS_DAY_MIN: i8 = -31;
pub const MOVE_DAYS_MAX: i32 = 31;
/// The limits for one job: moved fires whose later instant has not come, and remembered requests to skip a run.
pub const MOVES_WAITING_MAX: usize = 3_000;
pub const SKIPS_MAX: usize = 1_000;
pub const BACKFILL_INSTANTS_MAX: u64 = 200_000;
pub const BACKFILL_PARALLEL_MAX: u32 = 100;
pub const OPEN_BACKFILLS_MAX: usize = 100;
pub const ENDED_BACKFILLS_MAX: usize = 1_000;

pub const TIMER_KEY_BYTES_MAX: usize = 200;
/// How far the time of a new timer may be in the past, and in the future.
pub const TIMER_PAST_MS: i64 = 10 * MINUTE_MS;
pub const TIMER_AHEAD_YEARS_MAX: i64 = 100;
/// The changes in one request.
pub const TIMER_EDITS_MAX: usize = 1_000;
/// The size of all timers and deliveries, with the ended ones that the ledger remembers.
pub const TIMERS_BYTES_MAX: u64 = 1 << 30;
/// Beyond that, each top folder may still have this much, up to a quarter more in all.
pub const TIMERS_RESERVE_BYTES: u64 = 16 << 20;
/// How long the ledger knows the ids of a delivery.
pub const DELIVERY_KEPT_MS: i64 = DAY_MS;

/// The default and the maximum number of rows on a page.
pub const PAGE_ROWS_DEFAULT: u32 = 1_000;
pub const PAGE_ROWS_MAX: u32 = 10_000;
/// The text that a search looks for in output. It is also found where a long line is split.
pub const SEARCHED_CHARS_MAX: usize = 256;
/// The approximate maximum size of the jobs on one page.
pub const PAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The default and the maximum number of fires in a preview.
pub const PREVIEW_FIRES_DEFAULT: u32 = 10;
pub const PREVIEW_FIRES_MAX: u32 = 1_000;

/// How many jobs have their own metrics.
pub const METRICS_JOBS_MAX_DEFAULT: usize = 1_000;

pub const WORKER_SLOTS_DEFAULT: u32 = 64;
pub const WORKER_SLOTS_MAX: u32 = 100_000;
/// How often a worker sends a heartbeat.
pub const HEARTBEAT_MS: i64 = 1_000;
/// How long a grant allows the worker to start runs, from when the heartbeat was sent (PROTOCOL C5).
pub const START_PERMIT_MS: i64 = 5_000;
/// How long a grant keeps the session open, from when the heartbeat was sent (PROTOCOL C5).
pub const SESSION_LEASE_MS: i64 = 15_000;
/// How early before its instant a fire is decided and staged.
pub const LOOKAHEAD_MS_DEFAULT: i64 = 2_000;
/// How much a good clock may differ from the majority (PROTOCOL H2).
pub const CLOCK_SKEW_MS_DEFAULT: i64 = 500;
/// How many runs may wait for the database before deciding stops (PROTOCOL B10).
pub const UNRECORDED_MAX_DEFAULT: u64 = 1_000_000;
/// The size of all jobs together.
pub const JOBS_BYTES_MAX_DEFAULT: u64 = 512 << 20;
/// How long the history is kept, and how many runs it has.
pub const HISTORY_DAYS_DEFAULT: u32 = 30;
pub const HISTORY_OCCURRENCES_DEFAULT: u32 = 10;
pub const HISTORY_RUNS_DEFAULT: u64 = 10_000_000;
/// A query by due time reads at most this many runs of timers for each job, time and state.
pub const TIMERS_AT_TIME_MAX: usize = 100;

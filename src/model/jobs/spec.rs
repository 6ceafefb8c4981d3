//! The definition of a job. [`JobSpec`] has all its fields, with their defaults, limits and descriptions.
//!
//! The API, the flags of the client, docs/api.md and `/openapi.json` are generated from its JSON schema (`model::form`). To add a field,
//! add it here, and to `spec_json`. `rules` has the rules for fields that depend on each other.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::time::{SECOND_MS, secs_to_ms};
use crate::{Container, Cores, Edge, EnvValue, FanOut, Need, Notify, UnixMs, WhenClosed, form, limits};

use super::parameters::{ParameterRules, Parameters};
use super::request::HIDDEN;
pub use super::request::{HttpRequest, Method, RequestPart, url_without_secrets};

/// What happens if a previous run of the job is still running.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Overlap {
    /// Both run.
    #[default]
    Allow,
    /// The new run is skipped.
    Skip,
    /// One run waits for the previous one. Others are skipped.
    QueueOne,
    /// The previous run is stopped. Then the new one starts.
    Replace,
    /// Up to `queue_max` runs wait, and start one after another.
    QueueAll,
}

/// Which missed runs start late.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CatchUp {
    /// None of them.
    None,
    /// Only the last one.
    #[default]
    Last,
    /// All of them, within `catch_up_window_s` and up to `catch_up_max`.
    All,
}

/// What happens to a run if its worker does not respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OnWorkerLost {
    /// It waits for its worker, up to `lost_after_s`. Then it is `lost`.
    #[default]
    Wait,
    /// It starts again on another worker, after it has certainly ended on the first one.
    Retry,
}

/// Whether and when a failed run starts again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Retry {
    /// The maximum number of attempts, including the first one. 1: no retries.
    #[schemars(range(min = 1, max = limits::RETRY_MAX_ATTEMPTS_MAX))]
    pub max_attempts: u32,
    /// How many seconds to wait before the second attempt. The wait doubles with each attempt.
    #[schemars(range(min = 0, max = limits::RETRY_BACKOFF_S_MAX))]
    pub backoff_s: u32,
    /// The longest wait between two attempts, in seconds.
    #[schemars(range(min = 0, max = limits::RETRY_BACKOFF_S_MAX))]
    pub max_backoff_s: u32,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry {
            max_attempts: limits::RETRY_MAX_ATTEMPTS_DEFAULT,
            backoff_s: limits::RETRY_BACKOFF_S_DEFAULT,
            max_backoff_s: limits::RETRY_MAX_BACKOFF_S_DEFAULT,
        }
    }
}

impl Retry {
    /// The delay before attempt number `attempt` (2 or more), in milliseconds.
    pub fn backoff_ms(&self, attempt: u32) -> i64 {
        let doublings = attempt.saturating_sub(2).min(31);
        let wait_s = (u64::from(self.backoff_s) << doublings).min(u64::from(self.max_backoff_s));
        wait_s as i64 * SECOND_MS
    }
}

/// Everything about a job that its users decide.
///
/// A stored job leaves out what is as in `default()` (`SpecText`), so these values never change.
#[derive(Clone, PartialEq, Eq, Debug, JsonSchema)]
#[schemars(default, extend("required" = ["name"]), example = example())]
pub struct JobSpec {
    /// The unique name of the job. It is a path: `billing/invoices` is in the folder `billing`. A name with an empty part,
    /// such as `/usr/bin/backup`, is in no folder.
    #[schemars(length(max = limits::NAME_CHARS_MAX), extend("format" = "name"))]
    pub name: Box<str>,
    /// When the job runs: five or six cron fields, `@daily`, `@every 1h30m` and so on. Separate several expressions by `;`. Without a
    /// schedule, the job runs only when somebody starts it.
    #[schemars(length(min = 1), extend("x-max-bytes" = limits::SCHEDULE_BYTES_MAX))]
    pub schedule: Option<Box<str>>,
    /// Run the job only once, at this time, instead of by a schedule.
    pub at: Option<UnixMs>,
    /// Run the job after these jobs, instead of by a schedule. Each is a name, or `{"job": "etl/check", "on": "done"}`. With `flow_failure`
    /// or `flow_end` of a root, it runs after all ordinary steps.
    #[schemars(length(max = limits::STEPS_MAX))]
    pub after: Vec<Edge>,
    /// The time zone of the schedule, such as `Europe/Berlin`. Default: `CRON_TZ=` in the schedule, otherwise `--default-time-zone` of the
    /// server.
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub time_zone: Box<str>,
    /// The name of the calendar with the working days of the job. null: the job runs on any day.
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub calendar: Option<Box<str>>,
    /// The fate of a run that is due while the calendar is closed.
    pub when_closed: WhenClosed,
    /// Run only on these working days of the month: 1 is the first, and -1 the last. Without `calendar`, Monday to Friday count.
    #[schemars(length(max = 62), inner(range(min = limits::BUSINESS_DAY_MIN, max = 31)))]
    pub business_days: Vec<i8>,
    /// The command to run, as text for a shell.
    #[schemars(extend("format" = "not-blank", "x-max-bytes" = limits::COMMAND_BYTES_MAX))]
    pub command: Option<Box<str>>,
    /// The program that runs `command`, such as `/bin/bash -eu -o pipefail` or `python3`. Default: `/bin/sh`.
    #[schemars(extend("format" = "not-blank", "x-max-bytes" = limits::SHELL_BYTES_MAX))]
    pub shell: Option<Box<str>>,
    /// The program to run and its arguments, without a shell.
    #[schemars(schema_with = "arguments")]
    pub exec: Option<Vec<Box<str>>>,
    /// An HTTP request to send instead of a command.
    pub http: Option<Box<HttpRequest>>,
    /// Run the job in a container, on a worker with `--containers`. Without `command` and `exec`, the image's own command runs.
    pub container: Option<Box<Container>>,
    /// The standard input of the command.
    #[schemars(extend("x-max-bytes" = limits::STDIN_BYTES_MAX, "x-secret" = true))]
    pub stdin: Option<Box<str>>,
    /// Environment variables that a manual run or an earlier step may set. Each has a default, null for none, or a rule such as
    /// `{"type": "date", "required": true}`.
    #[schemars(schema_with = "super::parameters::written::schema")]
    pub parameters: BTreeMap<String, Option<String>>,
    /// The order and the rules of all `parameters`. Empty if none has a rule. In JSON, they are part of that field.
    #[schemars(skip)]
    pub parameter_rules: ParameterRules,
    /// Whether the schedule starts runs. false: the job is paused.
    pub is_enabled: bool,
    /// A description for people.
    #[schemars(extend("x-max-bytes" = limits::DESCRIPTION_BYTES_MAX))]
    pub description: Option<Box<str>>,
    /// Labels with which you can find the job: names and values.
    #[schemars(schema_with = "labels")]
    pub labels: BTreeMap<String, String>,
    /// Environment variables of the command. The value `{"secret": "db"}` stands for the secret `db`: a stored one, or a worker's file.
    #[schemars(schema_with = "env_of_job")]
    pub env: BTreeMap<String, EnvValue>,
    /// The user that runs the command. The worker must allow it for the folder of the job (`--run-as`). null: the first allowed user.
    #[schemars(extend("format" = "name"), length(max = limits::NAME_CHARS_MAX))]
    pub user: Option<Box<str>>,
    /// The directory in which the command starts. null: with `--run-as`, the home directory of the user, otherwise the directory in which
    /// the worker was started.
    #[schemars(extend("format" = "absolute-path", "x-max-bytes" = limits::WORKING_DIR_BYTES_MAX))]
    pub working_dir: Option<Box<str>>,
    /// How many bytes of memory all processes of a run may use together. If they use more, the run is killed. null: no limit.
    #[schemars(range(min = limits::MEMORY_MAX_BYTES_MIN, max = limits::MEMORY_MAX_BYTES_MAX))]
    pub memory_max_bytes: Option<u64>,
    /// How many processor cores a run may use, such as 0.5. null: no limit.
    pub cpu_max: Option<Cores>,
    /// How many processes and threads a run may have at once. null: no limit.
    #[schemars(range(min = 1, max = limits::PROCESSES_MAX_MAX))]
    pub processes_max: Option<u32>,
    /// How many seconds a run may take before it is stopped. null: no limit.
    #[schemars(range(min = 1, max = limits::TIMEOUT_S_MAX))]
    pub timeout_s: Option<u32>,
    /// When a run is stopped: how many seconds it has between SIGTERM and SIGKILL. Processes that outlive the main process have this time
    /// to finish.
    #[schemars(range(min = 0, max = limits::KILL_GRACE_S_MAX))]
    pub kill_grace_s: u32,
    /// The exit codes that mean success.
    #[schemars(length(min = 1, max = 256), inner(range(min = 0, max = 255)))]
    pub success_exit_codes: Vec<u8>,
    /// The exit codes that mean "nothing to do". The run succeeds, later steps are excused, and it meets no `needs` and no deadline.
    #[schemars(length(max = 256), inner(range(min = 0, max = 255)))]
    pub idle_exit_codes: Vec<u8>,
    /// Whether and when a failed run starts again.
    pub retry: Retry,
    /// What happens if a previous run of the job is still running.
    pub overlap: Overlap,
    /// With `"overlap": "queue_all"`, `locks` or `needs`: how many runs may wait.
    #[schemars(range(min = 1, max = limits::QUEUE_MAX_MAX))]
    pub queue_max: u32,
    /// A run waits until the newest due work of each of these jobs is done, such as `{"job": "import"}`.
    #[schemars(length(max = limits::NEEDS_MAX))]
    pub needs: Vec<Need>,
    /// A run waits until it gets all these locks.
    #[schemars(length(max = limits::JOB_LOCKS_MAX), inner(length(min = 1, max = limits::NAME_CHARS_MAX)))]
    pub locks: Vec<Box<str>>,
    /// Runs with a higher priority get locks and slots first.
    #[schemars(range(min = limits::PRIORITY_MIN, max = limits::PRIORITY_MAX))]
    pub priority: i32,
    /// The longest wait for `locks` and `needs`, in seconds. Then the run is skipped.
    #[schemars(range(min = 0, max = limits::WAIT_MAX_S_MAX))]
    pub wait_max_s: u32,
    /// Split each run into parts: one on each worker, or a number of shards.
    pub fan_out: Option<FanOut>,
    /// Which missed runs start late.
    pub catch_up: CatchUp,
    /// How old a missed run may be to start late, in seconds.
    #[schemars(range(min = 0, max = limits::CATCH_UP_WINDOW_S_MAX))]
    pub catch_up_window_s: u32,
    /// With `"catch_up": "all"`: the maximum number of missed runs that start late.
    #[schemars(range(min = 1, max = limits::CATCH_UP_MAX_MAX))]
    pub catch_up_max: u32,
    /// How many seconds late a run may start before it counts as missed.
    #[schemars(range(min = 1, max = limits::START_DEADLINE_S_MAX))]
    pub start_deadline_s: u32,
    /// Run the job only on workers with these labels. The label `worker` is the name of a worker.
    #[schemars(schema_with = "labels")]
    pub worker_selector: BTreeMap<String, String>,
    /// For a root: run all its steps on the worker that has run the root.
    pub same_worker: bool,
    /// For a step with `on: failure`, `flow_failure` or `flow_end`: whether it takes back the work before it. true: after a failure, that
    /// work is rolled back, and a repair runs it again. false: that work stays. null: unknown, so a repair asks.
    pub undoes: Option<bool>,
    /// What happens to a run if its worker does not respond.
    pub on_worker_lost: OnWorkerLost,
    /// How many seconds a worker may be silent before its runs count as lost. A process that can't be killed keeps its run open this long.
    #[schemars(range(min = 1, max = limits::LOST_AFTER_S_MAX))]
    pub lost_after_s: u32,
    /// The job doesn't run before this time.
    pub starts_at: Option<UnixMs>,
    /// The job doesn't run at or after this time.
    pub ends_at: Option<UnixMs>,
    /// Delay each start by a random time up to this number of seconds, to spread the load.
    #[schemars(range(min = 0, max = limits::JITTER_S_MAX))]
    pub jitter_s: u32,
    /// Notifications if the job fails, does not run, or takes too long.
    pub notify: Notify,
    /// How many bytes of output are kept of a run. Of longer output, half comes from the beginning and half from the end.
    #[schemars(range(min = 0, max = limits::MAX_OUTPUT_BYTES_MAX))]
    pub max_output_bytes: u32,
    /// The codes of the warnings that this job does not get.
    #[schemars(schema_with = "super::warning::codes_of_jobs")]
    pub ignore_warnings: Vec<Box<str>>,
}

impl Default for JobSpec {
    fn default() -> JobSpec {
        JobSpec {
            name: "".into(),
            schedule: None,
            at: None,
            after: Vec::new(),
            time_zone: "UTC".into(),
            calendar: None,
            when_closed: WhenClosed::Skip,
            business_days: Vec::new(),
            command: None,
            shell: None,
            exec: None,
            http: None,
            container: None,
            stdin: None,
            parameters: BTreeMap::new(),
            parameter_rules: Vec::new(),
            is_enabled: true,
            description: None,
            labels: BTreeMap::new(),
            env: BTreeMap::new(),
            user: None,
            working_dir: None,
            memory_max_bytes: None,
            cpu_max: None,
            processes_max: None,
            timeout_s: None,
            kill_grace_s: limits::KILL_GRACE_S_DEFAULT,
            success_exit_codes: vec![0],
            idle_exit_codes: Vec::new(),
            retry: Retry::default(),
            overlap: Overlap::default(),
            queue_max: limits::QUEUE_MAX_DEFAULT,
            needs: Vec::new(),
            locks: Vec::new(),
            priority: 0,
            wait_max_s: limits::WAIT_MAX_S_DEFAULT,
            fan_out: None,
            catch_up: CatchUp::default(),
            catch_up_window_s: limits::CATCH_UP_WINDOW_S_DEFAULT,
            catch_up_max: limits::CATCH_UP_MAX_DEFAULT,
            start_deadline_s: limits::START_DEADLINE_S_DEFAULT,
            worker_selector: BTreeMap::new(),
            same_worker: false,
            undoes: None,
            on_worker_lost: OnWorkerLost::default(),
            lost_after_s: limits::LOST_AFTER_S_DEFAULT,
            starts_at: None,
            ends_at: None,
            jitter_s: 0,
            notify: Notify::default(),
            max_output_bytes: limits::MAX_OUTPUT_BYTES_DEFAULT,
            ignore_warnings: Vec::new(),
        }
    }
}

impl JobSpec {
    /// The job for readers who may not see its secrets: keeps the names of variables, but hides their values. Doesn't hide parameters,
    /// because everybody who runs the job needs them.
    pub fn without_secrets(mut self) -> JobSpec {
        // The name of a secret is not secret.
        self.env.values_mut().filter(|value| !value.is_secret()).for_each(|value| *value = HIDDEN.into());
        self.stdin = self.stdin.map(|_| HIDDEN.into());
        if let Some(request) = &mut self.http {
            request.hide();
        }
        self
    }

    /// An earlier version of a job, for readers without a role on the folder that it was in. It tells when the job was due, but not what it
    /// did.
    pub fn without_content(self) -> JobSpec {
        let JobSpec { shell, exec, http, stdin, parameters, description, labels, env, user, working_dir, notify, .. } = JobSpec::default();
        let command = Some(HIDDEN.into());
        let untied = JobSpec { after: Vec::new(), needs: Vec::new(), locks: Vec::new(), parameter_rules: Vec::new(), ..self };
        JobSpec {
            command,
            shell,
            exec,
            http,
            stdin,
            parameters,
            description,
            labels,
            env,
            user,
            working_dir,
            notify,
            container: None,
            ..untied
        }
    }
}

fn example() -> Value {
    json!({"name": "Date Printer", "schedule": "*/10 * * * * *", "command": "echo \"The current date is $(date)\""})
}

fn arguments(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": ["array", "null"],
        "minItems": 1,
        "maxItems": limits::ARGUMENTS_MAX,
        "items": {"type": "string", "x-max-bytes": limits::ARGUMENT_BYTES_MAX},
    })
}

/// Names and values of labels.
pub fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": limits::LABELS_MAX,
        "propertyNames": {"type": "string", "format": "label-name", "minLength": 1, "maxLength": limits::LABEL_NAME_CHARS_MAX},
        "additionalProperties": {"type": "string", "format": "label-value", "maxLength": limits::LABEL_VALUE_CHARS_MAX},
    })
}

/// Names and values of environment variables.
pub fn env(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "x-max-bytes": limits::ENV_BYTES_MAX,
        "x-secret": true,
        "propertyNames": {"type": "string", "format": "env-name", "minLength": 1},
        "additionalProperties": {"type": "string"},
    })
}

fn env_of_job(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = env(generator);
    schema.insert("additionalProperties".into(), EnvValue::schema().into());
    schema
}

/// Fields that the server sets, in addition to those of [`JobSpec`].
pub const GIVEN: &[&str] = &[
    "id",
    "in_words",
    "kind",
    "created_at",
    "updated_at",
    "revision",
    "effective_from",
    "next_fire_at",
    "paused_by",
    "is_done",
    "last_run",
    "last_occurrence",
    "deleted_links",
    "pending_revocations",
    "warnings",
    "warning_details",
];

/// The action of a job: exactly one of these.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Action<'a> {
    Command(&'a str),
    Exec(&'a [Box<str>]),
    Http(&'a HttpRequest),
}

impl JobSpec {
    /// A new job with the defaults for new jobs.
    pub fn new(name: &str, schedule: &str, command: &str) -> JobSpec {
        JobSpec { name: name.into(), schedule: Some(schedule.into()), command: Some(command.into()), ..JobSpec::default() }
    }

    /// The JSON schema of a job, as users write it.
    pub fn schema() -> &'static Value {
        static SCHEMA: LazyLock<Value> = LazyLock::new(form::schema_of::<JobSpec>);
        &SCHEMA
    }

    /// None if the job runs the command of its image, or if it is invalid and was never checked.
    pub fn action(&self) -> Option<Action<'_>> {
        match self {
            JobSpec { http: Some(http), .. } => Some(Action::Http(http)),
            JobSpec { exec: Some(exec), .. } => Some(Action::Exec(exec)),
            JobSpec { command: Some(command), .. } => Some(Action::Command(command)),
            _ => None,
        }
    }

    /// The parameters with their defaults and rules.
    #[doc(hidden)]
    pub fn declared(&self) -> Parameters<'_> {
        Parameters { defaults: &self.parameters, rules: &self.parameter_rules }
    }

    /// The name of the action in the API.
    pub fn kind(&self) -> &'static str {
        match self.action() {
            Some(Action::Exec(_)) => "exec",
            Some(Action::Http(_)) => "http",
            None if self.container.is_some() => "exec",
            Some(Action::Command(_)) | None => "shell",
        }
    }

    /// Whether the job has `on: flow_failure` or `on: flow_end`.
    pub fn is_final_step(&self) -> bool {
        self.after.iter().any(|edge| edge.on.stage().is_final())
    }

    pub fn kill_grace_ms(&self) -> u64 {
        secs_to_ms(self.kill_grace_s) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_its_limit() {
        let retry = Retry { max_attempts: 100, backoff_s: 5, max_backoff_s: 60 };
        let waits: Vec<i64> = (2..8).map(|attempt| retry.backoff_ms(attempt)).collect();
        assert_eq!(waits, [5_000, 10_000, 20_000, 40_000, 60_000, 60_000]);
        assert_eq!(retry.backoff_ms(100), 60_000);
        assert_eq!(Retry { max_attempts: 3, backoff_s: 0, max_backoff_s: 60 }.backoff_ms(3), 0);
    }
}

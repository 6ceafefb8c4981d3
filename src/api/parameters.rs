//! The query parameters of the API. The table of routes, the handlers, `/openapi.json` and the client all take them from here. Pure.
//!
//! A name that means different things on different routes, such as `force`, has a constant for each meaning.

use std::fmt;

use serde_json::{Value, json};

use chrono_flow_model::{OccurrenceResult, RunState, Trigger, limits};

use schema::{boolean, id, name, text, time, uuid};

/// It is shown as its name, so `format!("/jobs?{LIMIT}=1")` makes an address.
#[derive(Clone, Copy)]
pub struct Parameter {
    pub name: &'static str,
    pub description: &'static str,
    pub schema: fn() -> Value,
    /// Null if no example would work, as for a cursor.
    pub example: fn() -> Value,
    pub is_required: bool,
}

impl Parameter {
    pub const fn new(name: &'static str, description: &'static str, schema: fn() -> Value, example: fn() -> Value) -> Parameter {
        Parameter { name, description, schema, example, is_required: false }
    }

    pub const fn required(self) -> Parameter {
        Parameter { is_required: true, ..self }
    }
}

impl AsRef<str> for Parameter {
    fn as_ref(&self) -> &str {
        self.name
    }
}

impl fmt::Display for Parameter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

// ---- pages

pub const LIMIT: Parameter = Parameter::new(
    "limit",
    "The maximum number of rows on the page.",
    || json!({"type": "integer", "minimum": 1, "maximum": limits::PAGE_ROWS_MAX}),
    || json!(100),
);
pub const CURSOR: Parameter =
    Parameter::new("cursor", "The start of the page, from the `Link` header of the previous page.", text, || Value::Null);

// ---- jobs and folders

pub const NAME: Parameter = Parameter::new("name", "Only jobs whose names contain this text.", text, || json!("invoice"));
pub const ENABLED: Parameter =
    Parameter::new("enabled", "Only enabled jobs (`true`), or only paused jobs (`false`).", boolean, || json!(true));
pub const LABEL: Parameter = Parameter::new(
    "label",
    "Only jobs with this label, as `name` or `name=value`. Repeatable.",
    || json!({"type": "array", "items": name()}),
    || json!(["team=ops"]),
);
pub const FOLDER: Parameter = Parameter::new("folder", "Only this folder and its subfolders.", name, || json!("billing/"));
pub const SORT: Parameter = Parameter::new(
    "sort",
    "The order of the jobs. A `-` reverses it. Default: `id`.",
    || json!({"enum": ["name", "-name", "next_run", "-next_run", "changed", "-changed", "id", "-id"]}),
    || json!("name"),
);
pub const LAST_OCCURRENCE: Parameter =
    Parameter::new("last_occurrence", "Adds `last_occurrence` to each job that has one.", boolean, || json!(true));
pub const FORCE_JOB: Parameter = Parameter::new(
    "force",
    "Goes on even if timers are dropped or get invalid parameters, or if other jobs name the deleted job.",
    boolean,
    || json!(false),
);
pub const COUNT: Parameter = Parameter::new(
    "count",
    "The maximum number of runs.",
    || json!({"type": "integer", "minimum": 1, "maximum": limits::PREVIEW_FIRES_MAX}),
    || json!(3),
);
pub const EXPLAIN_AT: Parameter =
    Parameter::new("at", "The time to explain. A whole minute includes all of its seconds.", time, || json!("2026-01-31T08:00:00Z"));
pub const TIMERS_OF_JOB: Parameter = Parameter::new("job", "Only the job with this id.", id, || json!(1));
pub const WITH_POLICY: Parameter = Parameter::new("policy", "Adds `policy` to the folders that have one.", boolean, || json!(true));
pub const PAUSE_ORIGIN: Parameter =
    Parameter::new("pause_origin", "Adds `is_paused_by_hand` to the folders that are.", boolean, || json!(true));
pub const FROM_FILE: Parameter =
    Parameter::new("from_file", "A new pause comes from a file, so `apply` ends it when the file has none.", boolean, || json!(false));

// ---- runs and occurrences

pub const JOB: Parameter = Parameter::new("job", "Only runs of the job with this id.", id, || json!(1));
pub const JOB_NAME: Parameter = Parameter::new("job_name", "Only runs whose job had this name at that time.", name, || json!("backup"));
pub const STATE: Parameter = Parameter::new(
    "state",
    "Only runs in these states. Repeatable.",
    || json!({"type": "array", "items": {"enum": RunState::ALL.map(RunState::name)}}),
    || json!(["failed"]),
);
pub const RESULT: Parameter = Parameter::new(
    "result",
    "Only occurrences with these results. Repeatable.",
    || json!({"type": "array", "items": {"enum": OccurrenceResult::ALL.map(OccurrenceResult::name)}}),
    || json!(["failed"]),
);
pub const SINCE: Parameter =
    Parameter::new("since", "Only those that were due at or after this time.", time, || json!("2026-01-31T00:00:00Z"));
pub const UNTIL: Parameter = Parameter::new("until", "Only those that were due before this time.", time, || json!("2026-01-31T00:00:00Z"));
pub const WORKER: Parameter = Parameter::new("worker", "Only runs on this worker.", name, || json!("worker-1"));
pub const TRIGGER: Parameter =
    Parameter::new("trigger", "Only runs with this trigger.", || json!({"enum": Trigger::ALL.map(Trigger::name)}), || json!("manual"));
pub const BACKFILL: Parameter = Parameter::new("backfill", "Only runs of this backfill, with retries and steps.", uuid, || {
    json!("01a0c450-6c00-7284-8c8e-07f8315b646c")
});
pub const KEY: Parameter = Parameter::new("key", "Only the timers and deliveries with this key.", name, || json!("order-7"));
pub const STEPS: Parameter =
    Parameter::new("steps", "Adds `steps` to the occurrence of a root: the result and the run of each.", boolean, || json!(true));
pub const REDONE: Parameter = Parameter::new("redone", "Adds `redone_by`, if a later run may have done the work.", boolean, || json!(true));
pub const FATES_FROM: Parameter =
    Parameter::new("from", "Counts runs that were due at or after this time.", time, || json!("2026-01-31T00:00:00Z"));
pub const FATES_TO: Parameter = Parameter::new("to", "Counts runs that were due before this time.", time, || json!("2026-01-31T00:00:00Z"));
pub const STEP_S: Parameter = Parameter::new(
    "step_s",
    "The length of each interval in seconds.",
    || json!({"type": "integer", "minimum": 300, "multipleOf": 300}),
    || json!(3_600),
);

// ---- output

pub const TEXT: Parameter = Parameter::new(
    "text",
    "The plain text to find in a line. Case and Unicode form don't matter.",
    || json!({"type": "string", "minLength": 1, "maxLength": limits::SEARCHED_CHARS_MAX}),
    || json!("connection refused"),
)
.required();
pub const STREAM: Parameter = Parameter::new("stream", "Only this stream.", || json!({"enum": ["stdout", "stderr"]}), || json!("stderr"));
pub const FROM_BYTE: Parameter =
    Parameter::new("from", "Skips this number of bytes.", || json!({"type": "integer", "minimum": 0}), || json!(0));
pub const FOLLOW: Parameter =
    Parameter::new("follow", "Sends the output as server-sent events until the run ends.", boolean, || json!(false));

// ---- settings

pub const CALENDAR_AT: Parameter =
    Parameter::new("at", "Returns the version of this time, or else the oldest one that is kept.", time, || json!("2026-01-31T08:00:00Z"));
pub const DRY_RUN: Parameter = Parameter::new("dry_run", "Only shows the effects, and changes nothing.", boolean, || json!(false));
pub const HOOK_KEY: Parameter =
    Parameter::new("key", "The key of a hook with `verify: token`, in place of the header `Authorization`.", text, || Value::Null);
pub const FORCE_SECRET: Parameter = Parameter::new("force", "Deletes the secret even if it is in use.", boolean, || json!(false));
pub const FORCE_TARGET: Parameter =
    Parameter::new("force", "Deletes the target even if a job, a folder or a rule names it.", boolean, || json!(false));
pub const OWNER_OF_TARGET: Parameter = Parameter::new("owner", "Adds `owner` to the targets of owners.", boolean, || json!(true));
pub const MADE_BY: Parameter = Parameter::new(
    "made_by",
    "Only tokens that were created, directly or not, by the token with this id, or by the identity with this name. \
     An empty value matches no token.",
    text,
    || json!("4Kq0ZtB9"),
);
pub const CASCADE: Parameter =
    Parameter::new("cascade", "Also revokes the tokens that `GET /tokens?made_by=…` lists.", boolean, || json!(false));

// ---- the cluster

pub const KEEP_INVITATION: Parameter = Parameter::new(
    "keep_invitation",
    "Lets other machines still join by the invitation that they share with this worker.",
    boolean,
    || json!(false),
);
pub const WITH_OUTPUT: Parameter = Parameter::new("output", "`false` leaves out the output of runs.", boolean, || json!(true));
pub const NEEDS_WORKER: Parameter = Parameter::new("worker", "Also requires a worker that takes runs.", boolean, || json!(false));
pub const COMPACT: Parameter =
    Parameter::new("compact", "Leaves out the `properties` beside the `$ref` of each body.", boolean, || json!(true));

/// The schemas that several parameters have.
pub mod schema {
    use serde_json::{Value, json};

    pub fn boolean() -> Value {
        json!({"type": "boolean"})
    }

    pub fn text() -> Value {
        json!({"type": "string"})
    }

    pub fn name() -> Value {
        json!({"type": "string", "minLength": 1})
    }

    pub fn id() -> Value {
        json!({"type": "integer", "minimum": 1})
    }

    pub fn uuid() -> Value {
        json!({"type": "string", "format": "uuid"})
    }

    pub fn time() -> Value {
        json!({"type": "string", "format": "date-time"})
    }
}

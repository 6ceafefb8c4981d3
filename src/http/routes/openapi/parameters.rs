//! The parameters of requests: in the path, in the query and in headers.

use serde_json::{Value, json};

use chrono_flow_model::{OccurrenceResult, RunState, Trigger, limits};
use chrono_flow_ui::output::TEXT_CHARS_MAX;

/// `pattern` is the route with this parameter.
pub fn parameter(pattern: &str, name: &str, place: &str) -> Value {
    let (description, schema, example) = match name {
        "name" if pattern.starts_with("/hook") => ("The name of the hook.", json!({"type": "string", "minLength": 1}), json!("push")),
        "key" if place == "query" && pattern.starts_with("/hook") => {
            ("The key of a hook with `verify: token`, in place of the header `Authorization`.", json!({"type": "string"}), Value::Null)
        }
        "key" if place == "query" => {
            ("Only the timers and deliveries with this key.", json!({"type": "string", "minLength": 1}), json!("order-7"))
        }
        "id" => ("The id of the job.", json!({"type": "integer", "minimum": 1}), json!(1)),
        "run" => ("The id of the run.", json!({"type": "string", "format": "uuid"}), json!("01a0c450-6c00-7284-8c8e-07f8315b646c")),
        "path" if pattern == "/secrets/{path}" => {
            ("The folder and the name of the secret.", json!({"type": "string", "minLength": 1}), json!("db"))
        }
        "force" if pattern == "/secrets/{path}" => ("Deletes the secret even if it is in use.", json!({"type": "boolean"}), json!(false)),
        "name" if pattern == "/locks/{name}" => ("The name of the lock.", json!({"type": "string", "minLength": 1}), json!("warehouse")),
        "name" if pattern == "/calendars/{name}" => ("The name of the calendar.", json!({"type": "string", "minLength": 1}), json!("de")),
        "at" if pattern == "/calendars/{name}" => {
            let at = json!({"type": "string", "format": "date-time"});
            ("Returns the version of this time, or else the oldest one that is kept.", at, json!("2026-01-31T08:00:00Z"))
        }
        "at" if place == "path" => ("When the run is due, or `next`.", json!({"type": "string", "minLength": 1}), json!("next")),
        "backfill" => {
            let about = if place == "path" { "The id of the backfill." } else { "Only runs of this backfill, with retries and steps." };
            (about, json!({"type": "string", "format": "uuid"}), json!("01a0c450-6c00-7284-8c8e-07f8315b646c"))
        }
        "key" if place == "path" => ("Your name for the timer.", json!({"type": "string", "minLength": 1}), json!("order-4711")),
        "job" if pattern == "/timers" => ("Only the job with this id.", json!({"type": "integer", "minimum": 1}), json!(1)),
        "compact" => ("Leaves out the `properties` beside the `$ref` of each body.", json!({"type": "boolean"}), json!(true)),
        "dry_run" => ("Only shows the effects, and changes nothing.", json!({"type": "boolean"}), json!(false)),
        "name" if place == "path" => ("The name of the job.", json!({"type": "string", "minLength": 1}), json!("billing/invoices")),
        "path" => ("The path of the folder. Write its slashes as %2F.", json!({"type": "string", "minLength": 1}), json!("billing")),
        "worker" if pattern == "/readyz" => ("Also requires a worker that takes runs.", json!({"type": "boolean"}), json!(false)),
        "policy" => ("Adds `policy` to the folders that have one.", json!({"type": "boolean"}), json!(true)),
        "owner" => ("Adds `owner` to the targets of owners.", json!({"type": "boolean"}), json!(true)),
        "redone" => ("Adds `redone_by`, if a later run may have done the work.", json!({"type": "boolean"}), json!(true)),
        "pause_origin" => ("Adds `is_paused_by_hand` to the folders that are.", json!({"type": "boolean"}), json!(true)),
        "from_file" => {
            ("A new pause comes from a file, so `apply` ends it when the file has none.", json!({"type": "boolean"}), json!(false))
        }
        "worker" if place == "query" => ("Only runs on this worker.", json!({"type": "string", "minLength": 1}), json!("worker-1")),
        "worker" => ("The name of the worker.", json!({"type": "string", "minLength": 1}), json!("worker-1")),
        "token" => ("The id of the token: the 8 characters after `cflow_`.", json!({"type": "string"}), json!("4Kq0ZtB9")),
        "target" => ("The name of the target.", json!({"type": "string", "minLength": 1}), json!("ops")),
        "rule" => ("The name of the access rule.", json!({"type": "string", "minLength": 1}), json!("billing-team")),
        "person" => ("The name of the person, from `GET /tokens`.", json!({"type": "string", "minLength": 1}), json!("alice@example.com")),
        "member" => ("The id of the controller.", json!({"type": "integer", "minimum": 1}), json!(2)),
        "name" => ("Only jobs whose names contain this text.", json!({"type": "string"}), json!("invoice")),
        "enabled" => ("Only enabled jobs (`true`), or only paused jobs (`false`).", json!({"type": "boolean"}), json!(true)),
        "sort" => {
            let orders = json!({"enum": ["name", "-name", "next_run", "-next_run", "changed", "-changed", "id", "-id"]});
            ("The order of the jobs. A `-` reverses it. Default: `id`.", orders, json!("name"))
        }
        "label" => {
            let many = json!({"type": "array", "items": {"type": "string", "minLength": 1}});
            ("Only jobs with this label, as `name` or `name=value`. Repeatable.", many, json!(["team=ops"]))
        }
        "folder" => ("Only this folder and its subfolders.", json!({"type": "string", "minLength": 1}), json!("billing/")),
        "state" => {
            let states: Vec<&str> = RunState::ALL.map(RunState::name).to_vec();
            ("Only runs in these states. Repeatable.", json!({"type": "array", "items": {"enum": states}}), json!(["failed"]))
        }
        "result" => {
            let results = json!({"type": "array", "items": {"enum": OccurrenceResult::ALL.map(OccurrenceResult::name)}});
            ("Only occurrences with these results. Repeatable.", results, json!(["failed"]))
        }
        "last_occurrence" => ("Adds `last_occurrence` to each job that has one.", json!({"type": "boolean"}), json!(true)),
        "steps" => ("Adds `steps` to the occurrence of a root: the result and the run of each.", json!({"type": "boolean"}), json!(true)),
        "job_name" => ("Only runs whose job had this name at that time.", json!({"type": "string", "minLength": 1}), json!("backup")),
        "trigger" => ("Only runs with this trigger.", json!({"enum": Trigger::ALL.map(Trigger::name)}), json!("manual")),
        "text" => {
            let text = json!({"type": "string", "minLength": 1, "maxLength": TEXT_CHARS_MAX});
            ("The plain text to find in a line. Case and Unicode form don't matter.", text, json!("connection refused"))
        }
        "at" => {
            let at = json!({"type": "string", "format": "date-time"});
            ("The time to explain. A whole minute includes all of its seconds.", at, json!("2026-01-31T08:00:00Z"))
        }
        "from" | "to" if pattern == "/fates" => {
            let at = json!({"type": "string", "format": "date-time"});
            let about = if name == "from" {
                "Counts runs that were due at or after this time."
            } else {
                "Counts runs that were due before this time."
            };
            (about, at, json!("2026-01-31T00:00:00Z"))
        }
        "step_s" => {
            let step = json!({"type": "integer", "minimum": 300, "multipleOf": 300});
            ("The length of each interval in seconds.", step, json!(3_600))
        }
        "job" => ("Only runs of the job with this id.", json!({"type": "integer", "minimum": 1}), json!(1)),
        "since" | "until" => {
            let at = json!({"type": "string", "format": "date-time"});
            let about = if name == "since" {
                "Only those that were due at or after this time."
            } else {
                "Only those that were due before this time."
            };
            (about, at, json!("2026-01-31T00:00:00Z"))
        }
        "limit" => (
            "The maximum number of rows on the page.",
            json!({"type": "integer", "minimum": 1, "maximum": limits::PAGE_ROWS_MAX}),
            json!(100),
        ),
        "cursor" => ("The start of the page, from the `Link` header of the previous page.", json!({"type": "string"}), Value::Null),
        "count" => {
            ("The maximum number of runs.", json!({"type": "integer", "minimum": 1, "maximum": limits::PREVIEW_FIRES_MAX}), json!(3))
        }
        "stream" => ("Only this stream.", json!({"enum": ["stdout", "stderr"]}), json!("stderr")),
        "from" => ("Skips this number of bytes.", json!({"type": "integer", "minimum": 0}), json!(0)),
        "follow" => ("Sends the output as server-sent events until the run ends.", json!({"type": "boolean"}), json!(false)),
        "output" => ("`false` leaves out the output of runs.", json!({"type": "boolean"}), json!(true)),
        "keep_invitation" => {
            ("Lets other machines still join by the invitation that they share with this worker.", json!({"type": "boolean"}), json!(false))
        }
        "force" if pattern.starts_with("/jobs/") => {
            let about = "Goes on even if timers are dropped or get invalid parameters, or if other jobs name the deleted job.";
            (about, json!({"type": "boolean"}), json!(false))
        }
        "force" => ("Deletes the target even if a job, a folder or a rule names it.", json!({"type": "boolean"}), json!(false)),
        "made_by" => {
            let about = "Only tokens that were created, directly or not, by the token with this id, or by the identity with this name. \
                An empty value matches no token.";
            (about, json!({"type": "string"}), json!("4Kq0ZtB9"))
        }
        "cascade" => ("Also revokes the tokens that `GET /tokens?made_by=…` lists.", json!({"type": "boolean"}), json!(false)),
        "If-Match" => (
            "The `ETag` of the version that you have read. If there is a newer one, the request fails with 412.",
            json!({"type": "string"}),
            json!("\"3\""),
        ),
        "If-None-Match" => ("`*`: only creates, and never replaces.", json!({"type": "string"}), json!("*")),
        "Idempotency-Key" => {
            let key = json!({"type": "string", "minLength": 1, "maxLength": limits::IDEMPOTENCY_KEY_BYTES_MAX});
            ("Makes it safe to repeat the request: the same key never starts a second run.", key, json!("deploy-42"))
        }
        "Last-Event-ID" => {
            ("The last event that you have received. The output continues after it.", json!({"type": "string"}), Value::Null)
        }
        "X-Chrono-Flow-Bytes" => {
            ("`base64`: events whose text differs from the output also have the field `bytes`.", json!({"type": "string"}), Value::Null)
        }
        _ => ("", json!({}), Value::Null),
    };
    let mut parameter =
        json!({"name": name, "in": place, "required": place == "path" || name == "text", "description": description, "schema": schema});
    if !example.is_null() {
        parameter["example"] = example;
    }
    parameter
}

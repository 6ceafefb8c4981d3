//! `/openapi.json`: describes the routes as OpenAPI 3.1, with the schemas of the Rust types.

use serde_json::{Map, Value, json};

use chrono_flow_model::{OccurrenceResult, RunState, Trigger, limits};
use chrono_flow_ui::output::TEXT_CHARS_MAX;

use super::route::{Content, Route};

/// The statuses that every route can return, with their meanings.
const ERRORS: &[(u16, &str)] = &[
    (400, "The request or a parameter is not valid."),
    (401, "The token is missing or not valid."),
    (403, "The role of the caller is too low, or the request comes from a page of another site."),
    (404, "It does not exist."),
    (408, "The body did not arrive in time."),
    (409, "The request conflicts with the current state."),
    (412, "The job or the calendar has changed in the meantime."),
    (413, "The body is too large."),
    (415, "The body is not JSON."),
    (421, "The host name in the `Host` header is not allowed."),
    (422, "A field is missing, unknown or not valid. `field` names it."),
    (500, "An internal error. The log of the server has the details."),
    (503, "Temporarily unavailable. Try again after the seconds in `Retry-After`."),
];
const OF_ALL: &[u16] = &[400, 401, 403, 421, 500, 503];
/// Also for routes without a body, because they refuse one.
const OF_CHANGES: &[u16] = &[408, 413, 415, 422];

/// The complete document.
pub fn document(routes: &[Route]) -> Value {
    let mut paths: Map<String, Value> = Map::new();
    for route in routes {
        let path = paths.entry(route.pattern).or_insert_with(|| json!({}));
        path[route.method.to_lowercase()] = operation(route);
    }
    let problem = json!({
        "type": "object",
        "description": "An error (RFC 9457).",
        "required": ["type", "title", "status", "detail", "code"],
        "properties": {
            "type": {"type": "string"},
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "detail": {"type": "string", "description": "The explanation for people."},
            "code": {"type": "string", "description": "The code for programs. It never changes."},
            "field": {"type": "string", "description": "The path of the field with the error."},
            "suggestion": {"type": "string", "description": "The nearest valid name."},
        },
    });
    let about = "A distributed job scheduler: cron for many machines. docs/api.md explains the concepts, such as when changes take effect.";
    json!({
        "openapi": "3.1.0",
        "info": {"title": "Chrono-Flow", "version": env!("CARGO_PKG_VERSION"), "description": about, "license": {"name": "MIT OR Apache-2.0"}},
        "servers": [{"url": "/"}],
        "paths": paths,
        "components": {"schemas": {"Problem": problem}},
    })
}

fn operation(route: &Route) -> Value {
    let mut responses = Map::new();
    for (status, content) in route.answers {
        responses.insert(status.to_string(), success(*status, *content));
    }
    let of_changes = if route.method == "GET" { &[][..] } else { OF_CHANGES };
    let mut errors: Vec<u16> = [route.errors, OF_ALL, of_changes].concat();
    errors.sort_unstable();
    for status in errors {
        let meaning = ERRORS.iter().find(|(known, _)| *known == status).map_or("", |(_, meaning)| meaning);
        let content = json!({"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}});
        responses.insert(status.to_string(), json!({"description": meaning, "content": content}));
    }
    let in_path = route.pattern.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let describe = |name, place| parameter(route.pattern, name, place);
    let parameters = in_path.map(|name| describe(name, "path"));
    let parameters = parameters.chain(route.parameters.iter().map(|name| describe(name, "query")));
    let parameters: Vec<Value> = parameters.chain(route.headers.iter().map(|name| describe(name, "header"))).collect();
    let mut operation =
        json!({"summary": route.about, "operationId": operation_id(route), "parameters": parameters, "responses": responses});
    if let Some(body) = route.body {
        let mut schema = body();
        let example = schema.as_object_mut().and_then(|schema| schema.shift_remove("examples")).map(|examples| examples[0].clone());
        let mut content = json!({"schema": schema});
        if let Some(example) = example {
            content["example"] = example;
        }
        let is_required = schema_needs_something(&content["schema"]);
        operation["requestBody"] = json!({"required": is_required, "content": {"application/json": content}});
    }
    operation
}

fn schema_needs_something(schema: &Value) -> bool {
    schema["required"].as_array().is_some_and(|required| !required.is_empty())
}

fn success(status: u16, content: Content) -> Value {
    let meaning = match status {
        201 => "It was created.",
        202 => "It was accepted, and is in progress.",
        204 => "Done.",
        _ => "OK",
    };
    let content = match content {
        Content::None => return json!({"description": meaning}),
        Content::Json(schema) => json!({"application/json": {"schema": schema()}}),
        Content::Page(schema) => json!({"application/json": {"schema": {"type": "array", "items": schema()}}}),
        Content::Binary => json!({"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}),
        Content::Text => {
            let text = json!({"type": "string"});
            let event = json!({"type": "object", "properties": {"id": text, "event": text, "data": text}});
            json!({"text/plain": {"schema": text}, "text/event-stream": {"schema": event}})
        }
    };
    json!({"description": meaning, "content": content})
}

/// For example `get_jobs_id_runs`.
fn operation_id(route: &Route) -> String {
    let words = route.pattern.split(['/', '{', '}', '-', '.']).filter(|word| !word.is_empty());
    std::iter::once(route.method.to_lowercase().as_str()).chain(words).collect::<Vec<_>>().join("_")
}

/// `pattern` is the route with this parameter.
fn parameter(pattern: &str, name: &str, place: &str) -> Value {
    let (description, schema, example) = match name {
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
        "dry_run" => ("Only shows the effects, and changes nothing.", json!({"type": "boolean"}), json!(false)),
        "name" if place == "path" => ("The name of the job.", json!({"type": "string", "minLength": 1}), json!("billing/invoices")),
        "path" => ("The path of the folder. Write its slashes as %2F.", json!({"type": "string", "minLength": 1}), json!("billing")),
        "worker" if pattern == "/readyz" => ("Also requires a worker that takes runs.", json!({"type": "boolean"}), json!(false)),
        "policy" => ("Adds `policy` to the folders that have one.", json!({"type": "boolean"}), json!(true)),
        "owner" => ("Adds `owner` to the targets of owners.", json!({"type": "boolean"}), json!(true)),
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
        "force" if pattern == "/jobs/{id}" => {
            ("Deletes the job even if others name it in `after` or `needs`.", json!({"type": "boolean"}), json!(false))
        }
        "force" => ("Deletes the target even if a job, a folder or a rule names it.", json!({"type": "boolean"}), json!(false)),
        "made_by" => {
            let about = "Only tokens that were created, directly or not, by the token with this id, or by the identity with this name.";
            (about, json!({"type": "string", "minLength": 1}), json!("4Kq0ZtB9"))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::job_json::{self, Reading};
    use crate::routes::api::ROUTES;
    use chrono_flow_api::views::jobs::JobView;
    use chrono_flow_model::limits::JITTER_S_MAX;
    use chrono_flow_model::{Job, JobId, JobSpec, SpecText, UnixMs};

    /// No code of the server names this field, so it stands for a new one.
    #[test]
    fn a_new_field_of_a_job_shows_up_everywhere() {
        const NAME: &str = "jitter_s";
        let reading = Reading { now: UnixMs(0), time_zone: "UTC" };
        let read = |value: Value| {
            let job = json!({"name": "n", "command": "c", NAME: value});
            job_json::parse(job.as_object().unwrap(), None, reading)
        };
        let spec = read(json!(7)).unwrap();
        assert_eq!(spec.jitter_s, 7);
        assert!(read(json!(-1)).unwrap_err().detail.starts_with("`jitter_s`: found the number `-1`; allowed: a whole number from 0 to "));
        let misspelt = json!({"name": "n", "command": "c", "jiter_s": 1});
        let problem = job_json::parse(misspelt.as_object().unwrap(), None, reading).unwrap_err();
        assert_eq!(problem.members.suggestion.as_deref(), Some(NAME));

        let text = SpecText::of(&spec).unwrap();
        assert!(text.as_str().contains("\"jitter_s\":7") && text.read().unwrap() == spec, "stored and sent to workers: {text:?}");
        let job = Job { id: JobId(1), revision: 1, created_at: UnixMs(0), updated_at: UnixMs(0), effective_from: UnixMs(0), spec };
        assert_eq!(serde_json::to_value(JobView::new(&job, None, None, UnixMs(0), None)).unwrap()[NAME], 7);

        let document = document(ROUTES);
        let body = &document["paths"]["/jobs"]["post"]["requestBody"]["content"]["application/json"]["schema"];
        assert_eq!((&body["properties"][NAME]["maximum"], &body["properties"][NAME]["default"]), (&json!(JITTER_S_MAX), &json!(0)));
        for name in JobSpec::schema()["properties"].as_object().unwrap().keys() {
            assert!(body["properties"][name]["description"].is_string(), "{name}");
        }
    }

    #[test]
    fn every_route_documents_its_request_and_response() {
        let document = document(ROUTES);
        for route in ROUTES {
            let operation = &document["paths"][route.pattern][route.method.to_lowercase()];
            assert!(operation["summary"].as_str().unwrap().ends_with('.'), "{}", route.pattern);
            for parameter in operation["parameters"].as_array().unwrap() {
                assert!(parameter["description"].as_str().unwrap().ends_with('.'), "{}: {parameter}", route.pattern);
            }
            if route.body.is_some() {
                assert!(
                    !operation["requestBody"]["content"]["application/json"]["example"].is_null(),
                    "{} {}",
                    route.method,
                    route.pattern
                );
            }
        }
    }
}

//! The parameters of requests. Those of the query are in the crate `api`, and those of the path and the headers are here.

use serde_json::{Value, json};

use chrono_flow_api::parameters::Parameter;
use chrono_flow_api::parameters::schema::{id, name, text, uuid};
use chrono_flow_model::limits;

/// `place` is `path`, `query` or `header`.
pub fn describe(parameter: Parameter, place: &str) -> Value {
    let mut described = json!({
        "name": parameter.name,
        "in": place,
        "required": parameter.is_required,
        "description": parameter.description,
        "schema": (parameter.schema)(),
    });
    let example = (parameter.example)();
    if !example.is_null() {
        described["example"] = example;
    }
    described
}

/// The segment of this pattern that is in braces.
pub fn in_path(pattern: &str, segment: &'static str) -> Parameter {
    let new = |description, schema, example| Parameter::new(segment, description, schema, example).required();
    match segment {
        "id" => new("The id of the job.", id, || json!(1)),
        "name" if pattern.starts_with("/hook") => new("The name of the hook.", name, || json!("push")),
        "name" if pattern == "/locks/{name}" => new("The name of the lock.", name, || json!("warehouse")),
        "name" if pattern == "/calendars/{name}" => new("The name of the calendar.", name, || json!("de")),
        "name" => new("The name of the job.", name, || json!("billing/invoices")),
        "path" if pattern == "/secrets/{path}" => new("The folder and the name of the secret.", name, || json!("db")),
        "path" => new("The path of the folder. Write its slashes as %2F.", name, || json!("billing")),
        "run" => new("The id of the run.", uuid, || json!("01a0c450-6c00-7284-8c8e-07f8315b646c")),
        "backfill" => new("The id of the backfill.", uuid, || json!("01a0c450-6c00-7284-8c8e-07f8315b646c")),
        "at" => new("When the run is due, or `next`.", name, || json!("next")),
        "key" => new("Your name for the timer.", name, || json!("order-4711")),
        "worker" => new("The name of the worker.", name, || json!("worker-1")),
        "member" => new("The id of the controller.", id, || json!(2)),
        "token" => new("The id of the token: the 8 characters after `cflow_`.", text, || json!("4Kq0ZtB9")),
        "person" => new("The name of the person, from `GET /tokens`.", name, || json!("alice@example.com")),
        "rule" => new("The name of the access rule.", name, || json!("billing-team")),
        "target" => new("The name of the target.", name, || json!("ops")),
        _ => new("", || json!({}), || Value::Null),
    }
}

pub fn header(header: &'static str) -> Parameter {
    let new = |description, schema, example| Parameter::new(header, description, schema, example);
    match header {
        "If-Match" => {
            new("The `ETag` of the version that you have read. If there is a newer one, the request fails with 412.", text, || {
                json!("\"3\"")
            })
        }
        "If-None-Match" => new("`*`: only creates, and never replaces.", text, || json!("*")),
        "Idempotency-Key" => new(
            "Makes it safe to repeat the request: the same key never starts a second run.",
            || json!({"type": "string", "minLength": 1, "maxLength": limits::IDEMPOTENCY_KEY_BYTES_MAX}),
            || json!("deploy-42"),
        ),
        "Last-Event-ID" => new("The last event that you have received. The output continues after it.", text, || Value::Null),
        "X-Chrono-Flow-Bytes" => {
            new("`base64`: events whose text differs from the output also have the field `bytes`.", text, || Value::Null)
        }
        _ => new("", || json!({}), || Value::Null),
    }
}

//! Generates the tables in docs/api.md from `/openapi.json`. `UPDATE_GOLDENFILES=1` writes them.

use chrono_flow_model::form;
use chrono_flow_test_support::tables::{self, cell};
use serde_json::Value;

use crate::server::TestServer;

/// Formats `31622400` as `31,622,400`. The year of a date and the number of an RFC stay as they are.
fn grouped(text: &str) -> String {
    let mut grouped = String::new();
    let (mut digits_left, mut is_amount) = (0, false);
    for (at, c) in text.char_indices() {
        if digits_left == 0 && c.is_ascii_digit() {
            digits_left = text[at..].bytes().take_while(u8::is_ascii_digit).count();
            is_amount = !text[..at].ends_with("RFC ") && !text[at + digits_left..].starts_with('-');
        }
        grouped.push(c);
        digits_left = digits_left.saturating_sub(1);
        if is_amount && digits_left > 0 && digits_left.is_multiple_of(3) {
            grouped.push(',');
        }
    }
    grouped
}

fn routes(document: &Value) -> String {
    let mut rows = vec!["| route | | status |".to_owned(), "|---|---|---|".to_owned()];
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let parameters = operation["parameters"].as_array().unwrap().iter().filter(|parameter| parameter["in"] == "query");
            let names: Vec<String> = parameters.map(|parameter| format!("`{}`", parameter["name"].as_str().unwrap())).collect();
            let known = if names.is_empty() { String::new() } else { format!(" Parameters: {}.", names.join(", ")) };
            let good = operation["responses"].as_object().unwrap().keys().filter(|status| status.starts_with('2'));
            let good = good.cloned().collect::<Vec<_>>().join(", ");
            rows.push(format!("| `{} {path}` | {}{known} | {good} |", method.to_uppercase(), cell(operation["summary"].as_str().unwrap())));
        }
    }
    rows.join("\n") + "\n"
}

/// The allowed values of a field, or their meanings.
fn allowed(schema: &Value) -> String {
    let choices = form::choices(schema);
    if choices.iter().any(|(_, meaning)| !meaning.is_empty()) {
        return choices.iter().map(|(name, meaning)| format!(" `{name}`: {meaning}")).collect();
    }
    let says = |schema: &Value| {
        let words = form::allowed(schema);
        words.replace("a whole number from ", "").replace("text, or", "text or").replace("text, ", "")
    };
    if form::takes(schema, "array") {
        let field = |(name, schema): (&str, &Value)| format!(" `{name}`: {}.", says(schema));
        let fields: String = form::properties(&schema["items"]).map(field).collect();
        let count = schema["maxItems"].as_u64().map_or(String::new(), |max| format!(" Up to {max}."));
        return format!("{count} Each: {}.{fields}", says(&schema["items"]));
    }
    if let Some(max) = schema["maxProperties"].as_u64() {
        return format!(" Up to {max}, with {}.", says(&schema["propertyNames"]));
    }
    let says_more = ["minimum", "maxLength", "x-max-bytes"].iter().any(|keyword| schema[*keyword].is_number());
    match says_more {
        true if schema["propertyNames"].is_object() => {
            format!(" Up to {} bytes, with {}.", schema["x-max-bytes"], says(&schema["propertyNames"]))
        }
        true => format!(" Allowed: {}.", says(schema)),
        false => String::new(),
    }
}

fn fields(schema: &Value, has_defaults: bool, parent: &str) -> Vec<String> {
    let mut rows = Vec::new();
    for (name, schema) in form::properties(schema) {
        let about = schema["description"].as_str().unwrap_or_default();
        let default = match &schema["default"] {
            _ if schema["properties"].is_object() && schema["default"].is_object() => String::new(),
            Value::Null if schema.get("default").is_none() => String::new(),
            Value::String(text) if text.is_empty() => String::new(),
            Value::String(text) => format!("`{text}`"),
            value => grouped(&format!("`{value}`")),
        };
        let default = if has_defaults { format!(" {default} |") } else { String::new() };
        rows.push(format!(
            "| `{parent}{name}` |{default} {} |",
            cell(&format!("{about}{}", if has_defaults { grouped(&allowed(schema)) } else { meanings(schema) }))
        ));
        if schema["properties"].is_object() && !form::takes(schema, "string") && has_defaults {
            rows.extend(fields(schema, has_defaults, &format!("{parent}{name}.")));
        }
    }
    rows
}

/// The meanings of the values in a field that the server sets.
fn meanings(schema: &Value) -> String {
    form::choices(schema).iter().map(|(name, meaning)| format!(" `{name}`: {meaning}")).collect()
}

fn table_of(schema: &Value, has_defaults: bool) -> String {
    let head = if has_defaults { "| field | default | |\n|---|---|---|" } else { "| field | |\n|---|---|" };
    format!("{head}\n{}\n", fields(schema, has_defaults, "").join("\n"))
}

#[test]
fn the_tables_of_the_document_are_those_of_the_api() {
    let document = TestServer::start().get("/openapi.json").json();
    let body = |path: &str, method: &str| &document["paths"][path][method]["requestBody"]["content"]["application/json"]["schema"];
    let answer = |path: &str, method: &str, status: &str| {
        &document["paths"][path][method]["responses"][status]["content"]["application/json"]["schema"]
    };
    let written = body("/jobs", "post");
    let mut given = answer("/jobs/{id}", "get", "200").clone();
    given["properties"].as_object_mut().unwrap().retain(|name, _| written["properties"].get(name).is_none());
    let made = [
        ("routes", routes(&document)),
        ("job", table_of(written, true)),
        ("given", table_of(&given, false)),
        ("run", table_of(answer("/runs/{run}", "get", "200"), false)),
        ("occurrence", table_of(answer("/runs/{run}/occurrence", "get", "200"), false)),
        ("deadline", table_of(answer("/jobs/{id}/deadline", "get", "200"), false)),
        ("calendar", table_of(body("/calendars/{name}", "put"), true)),
        ("new backfill", table_of(body("/jobs/{id}/backfills", "post"), true)),
        ("backfill", table_of(answer("/backfills/{backfill}", "get", "200"), false)),
        ("worker", table_of(&answer("/workers", "get", "200")["items"], false)),
    ];
    tables::check("/docs/api.md", &made);
}

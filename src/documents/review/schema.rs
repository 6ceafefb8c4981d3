//! The JSON Schema of the files of `apply`, for editors.
//!
//! It is the schema of the API with the forms that files may use too, such as `10 min` for 600, and without our own keywords. It has
//! draft 7, which editors know best. Rules between fields are left to `chrono-flow check`.

use serde_json::{Map, Value, json};

use crate::kinds::{CALENDAR, KINDS, Kind};
use chrono_flow_model::form;
use chrono_flow_model::input::numbers::Unit;

pub fn of_files() -> Value {
    let reference = |name: &str| json!({"$ref": format!("#/definitions/{name}")});
    let name_of = |kind: &Kind| kind.noun.replace(' ', "_");
    let mut definitions: Map<String, Value> = KINDS.iter().map(|kind| (name_of(kind), of_kind(kind))).collect();
    // As in `Kind::of`. With a list of alternatives, an editor could not tell which errors to show.
    let document = KINDS.iter().rev().filter(|kind| !kind.is_job()).fold(reference(&name_of(Kind::job())), |otherwise, kind| {
        let mut condition = json!({"required": [kind.key]});
        if kind.key == CALENDAR {
            condition["not"] = json!({"required": [Kind::job().key]});
        }
        json!({"type": "object", "if": condition, "then": reference(&name_of(kind)), "else": otherwise})
    });
    definitions.insert("document".to_owned(), document);
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Chrono-Flow documents",
        "type": ["object", "array", "null"],
        "items": reference("document"),
        "if": {"type": "object"},
        "then": reference("document"),
        "definitions": definitions,
    })
}

fn of_kind(kind: &Kind) -> Value {
    let mut schema = kind.schema().clone();
    if !kind.is_job() {
        let name = json!({"description": format!("The name of the {}.", kind.noun), "type": "string"});
        schema["properties"][kind.key] = if kind.path("a") == kind.list { json!({"const": "all"}) } else { name };
    }
    let mut required = vec![json!(kind.key)];
    required.extend(schema["required"].as_array().into_iter().flatten().filter(|name| *name != kind.key && *name != "name").cloned());
    schema["required"] = required.into();
    adapt(&mut schema, "");
    // In YAML, null is a field without a value.
    for (_, field) in schema["properties"].as_object_mut().into_iter().flatten().filter(|(name, _)| *name != kind.key) {
        allow(field, &["null"]);
    }
    schema
}

fn adapt(schema: &mut Value, name: &str) {
    let has_choices = !form::choices(schema).is_empty();
    let others: &[&str] = match () {
        () if form::takes(schema, "integer") && Unit::of_field(name) != Unit::Count => &["string"],
        () if form::takes(schema, "array") && !["exec", "args"].contains(&name) => &["string", "number"],
        () if form::takes(schema, "string") && !has_choices => &["number", "boolean"],
        () => &[],
    };
    allow(schema, others);
    let Some(keywords) = schema.as_object_mut() else { return };
    keywords.retain(|keyword, _| !keyword.starts_with("x-") && !["format", "examples", "title"].contains(&keyword.as_str()));
    for (keyword, inner) in keywords.iter_mut() {
        match (keyword.as_str(), inner) {
            ("properties", Value::Object(fields)) => fields.iter_mut().for_each(|(name, field)| adapt(field, name)),
            ("oneOf" | "anyOf", Value::Array(options)) => options.iter_mut().for_each(|option| adapt(option, name)),
            ("items" | "additionalProperties", inner) => adapt(inner, ""),
            ("propertyNames", Value::Object(names)) => drop(names.remove("format")),
            _ => {}
        }
    }
    if keywords.contains_key("properties") {
        keywords.entry("additionalProperties").or_insert(false.into());
    }
}

fn allow(schema: &mut Value, types: &[&str]) {
    for kind in types {
        if let Some(Value::Array(options)) = schema.get_mut("oneOf").filter(|_| *kind == "null") {
            options.extend(Some(json!({"type": kind})).filter(|null| !options.contains(null)));
        }
        match schema.get_mut("type") {
            Some(Value::Array(known)) if !known.iter().any(|known| known == kind) => known.push(json!(kind)),
            Some(only @ Value::String(_)) if only != kind => *only = json!([only.take(), kind]),
            _ => {}
        }
    }
}

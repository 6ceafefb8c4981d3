//! Names the schemas of Rust types, and writes them in the forms that generators of clients understand.
//!
//! Named schemas have their defaults only in words. A generated client would send a `default` as if its user had set it, and so override
//! the time zone of the server, or reset fields by a patch.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use chrono_flow_model::form;

const COMPONENTS: &str = "#/components/schemas/";
/// The keyword under which `named` adds the same schema with references.
const LINKED: &str = "x-linked";
/// Types whose own names are taken, in this API or in Python. Other types only lose a final `View`.
const RENAMED: &[(&str, &str)] = &[
    ("Calendar", "CalendarSpec"),
    ("Exception", "CalendarException"),
    ("FatesView", "FatesReport"),
    ("StepView", "FatesInterval"),
    ("Target", "TargetSpec"),
    ("Warning", "JobWarning"),
];
/// The names of objects that can stand in place of a text, each after a field that only it has.
const ALTERNATIVES: &[(&str, &str)] = &[("secret", "SecretReference"), ("on", "Parent"), ("pattern", "ParameterRule")];

/// The schema of a body, with the names of the types in it.
pub fn named<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.meta_schema = None);
    let mut schema = form::schema_of::<T>();
    schema[LINKED] = settings.into_generator().into_root_schema_for::<T>().to_value();
    schema
}

/// The objects and enums of the API, by name.
#[derive(Default)]
pub struct Schemas(pub BTreeMap<String, Value>);

impl Schemas {
    /// Returns a reference to the body. Its fields stand beside that, for programs that read them there and follow no references.
    pub fn body(&mut self, mut schema: Value) -> Value {
        let mut body = self.reference(&schema);
        make_enums_plain(&mut schema);
        move_keywords(&mut schema, &mut body, &["properties"]);
        body
    }

    /// Adds the schema under its `title`, and all types in it. A schema without a title is returned in place of a reference.
    pub fn reference(&mut self, schema: &Value) -> Value {
        let mut linked = schema.get(LINKED).unwrap_or(schema).clone();
        // A route may have changed these.
        move_keywords(&mut schema.clone(), &mut linked, &["title", "required"]);
        let types = take(&mut linked, "$defs").unwrap_or_default();
        self.convert(&mut linked, &types);
        linked
    }

    fn convert(&mut self, schema: &mut Value, types: &Value) {
        take(schema, "examples");
        describe_default(schema);
        if let Some(Value::String(path)) = take(schema, "$ref") {
            let name = path.trim_start_matches("#/$defs/");
            let mut target = types[name].clone();
            target["title"] = name.into();
            self.convert(&mut target, types);
            for (keyword, value) in schema.as_object().into_iter().flatten() {
                target[keyword] = value.clone();
            }
            *schema = target;
            return;
        }
        make_enums_plain(schema);
        inner_schemas(schema).into_iter().for_each(|inner| self.convert(inner, types));
        self.split_types(schema);
        if let Some(Value::Array(options)) = schema.get_mut("anyOf") {
            *options = options.iter().flat_map(|one| one["anyOf"].as_array().cloned().unwrap_or_else(|| vec![one.clone()])).collect();
        }
        // Generators use 32 bits with a sign for a format that they don't know.
        if schema["format"].as_str().is_some_and(|format| format.starts_with("uint")) {
            schema["format"] = "int64".into();
        }
        if let Some(Value::String(title)) = take(schema, "title")
            && (schema["type"] == "object" || schema["enum"].is_array())
        {
            *schema = self.define(public_name(&title), schema.take());
        }
    }

    /// Turns a list of several types, such as text or object, into `anyOf`.
    fn split_types(&mut self, schema: &mut Value) {
        let kinds = schema["type"].as_array().cloned().unwrap_or_default();
        if kinds.iter().filter(|kind| *kind != "null").count() < 2 {
            return;
        }
        take(schema, "type");
        let mut options = Vec::new();
        for kind in kinds {
            let keywords: &[&str] = match kind.as_str() {
                Some("string") => &["format", "minLength", "maxLength", "x-max-bytes"],
                Some("integer") => &["minimum", "maximum"],
                Some("object") => &["properties", "required"],
                _ => &[],
            };
            let mut option = json!({"type": kind});
            move_keywords(schema, &mut option, keywords);
            if let Some((_, name)) = ALTERNATIVES.iter().find(|(field, _)| option["properties"].get(field).is_some()) {
                // Generated clients have one class for the secrets of jobs and of targets, but only a target can name a path.
                if let Some(secret) = option["properties"].get_mut("secret") {
                    *secret = json!({"type": "string", "minLength": 1});
                }
                option = self.define(name, option);
            }
            options.push(option);
        }
        schema["anyOf"] = options.into();
    }

    /// Turns a body into its merge patch (RFC 7396): at any depth, a field can be missing or null. Arrays are replaced whole.
    pub fn make_patch(&mut self, schema: &mut Value) {
        take(schema, "required");
        take(schema, "default");
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.strip_prefix(COMPONENTS))
            && let Some(mut object) = self.0.get(name).filter(|target| target["type"] == "object").cloned()
        {
            let name = format!("{}Patch", name.trim_end_matches("Spec"));
            self.make_patch(&mut object);
            object["description"] = "The fields to change. null resets a field to its default.".into();
            schema["$ref"] = self.define(&name, object)["$ref"].take();
        }
        for (keyword, inner) in schema.as_object_mut().into_iter().flatten() {
            match (keyword.as_str(), inner) {
                ("anyOf", Value::Array(options)) => options.iter_mut().for_each(|option| self.make_patch(option)),
                ("properties", Value::Object(fields)) => fields.values_mut().for_each(|field| self.make_field_of_patch(field)),
                ("additionalProperties", field @ Value::Object(_)) => self.make_field_of_patch(field),
                _ => {}
            }
        }
    }

    fn make_field_of_patch(&mut self, field: &mut Value) {
        self.make_patch(field);
        let reset = json!({"type": "null"});
        if let Some(Value::Array(options)) = field.get_mut("anyOf") {
            options.retain(|option| *option != reset);
            options.push(reset);
        } else if !form::takes(field, "null") {
            let mut value = std::mem::replace(field, json!({}));
            move_keywords(&mut value, field, &["description"]);
            field["anyOf"] = json!([value, reset]);
        }
    }

    /// Returns a reference.
    fn define(&mut self, name: &str, schema: Value) -> Value {
        let known = self.0.entry(name.to_owned()).or_insert_with(|| schema.clone());
        debug_assert!(*known == schema, "two schemas have the name {name}. Add one to RENAMED:\n{known}\n{schema}");
        json!({"$ref": format!("{COMPONENTS}{name}")})
    }
}

/// Removes the fields that `Schemas::body` has put beside references. OpenAPI 3.1 allows them, but OpenAPI Generator can't read them.
pub fn make_compact(part: &mut Value) {
    if part.get("$ref").is_some() {
        take(part, "properties");
    }
    part.as_object_mut().into_iter().flatten().for_each(|(_, inner)| make_compact(inner));
}

fn public_name(name: &str) -> &str {
    RENAMED.iter().find(|(own, _)| *own == name).map_or(name.trim_end_matches("View"), |(_, public)| public)
}

fn describe_default(schema: &mut Value) {
    let Some(default) = take(schema, "default") else { return };
    let about = schema["description"].as_str().unwrap_or_default();
    let is_empty = [json!(null), json!(""), json!([])].contains(&default);
    if !is_empty && !default.is_object() && !about.contains("Default:") {
        schema["description"] = format!("{about} Default: `{default}`.").trim_start().into();
    }
}

/// Turns each `oneOf` of texts into an `enum`, with their meanings in `x-enum-descriptions`.
pub fn make_enums_plain(schema: &mut Value) {
    if let Some(options) = schema["oneOf"].as_array().filter(|options| options.iter().all(|option| option["type"] == "string")) {
        let mut choices = Vec::new();
        for option in options {
            // Choices without a description share one `enum`.
            let texts = option["enum"].as_array().into_iter().flatten().chain(option.get("const"));
            choices.extend(texts.map(|text| (text.clone(), json!(option["description"].as_str().unwrap_or_default()))));
        }
        let (texts, meanings): (Vec<Value>, Vec<Value>) = choices.into_iter().unzip();
        take(schema, "oneOf");
        schema["enum"] = texts.into();
        schema["x-enum-descriptions"] = meanings.into();
    }
    if schema["enum"][0].is_string() && schema.get("type").is_none() {
        schema["type"] = "string".into();
    }
    inner_schemas(schema).into_iter().for_each(make_enums_plain);
}

fn inner_schemas(schema: &mut Value) -> Vec<&mut Value> {
    let mut found = Vec::new();
    for (keyword, inner) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), inner) {
            ("properties" | "patternProperties", Value::Object(fields)) => found.extend(fields.values_mut()),
            ("anyOf" | "oneOf" | "allOf" | "prefixItems", Value::Array(several)) => found.extend(several),
            ("items" | "additionalProperties" | "propertyNames", one) => found.push(one),
            _ => {}
        }
    }
    found
}

fn move_keywords(from: &mut Value, to: &mut Value, keywords: &[&str]) {
    for keyword in keywords {
        if let Some(value) = take(from, keyword) {
            to[*keyword] = value;
        }
    }
}

fn take(schema: &mut Value, keyword: &str) -> Option<Value> {
    schema.as_object_mut()?.shift_remove(keyword)
}

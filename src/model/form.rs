//! Checks JSON by the schema of a Rust type, and describes schemas in words. Errors have the path of the field.
//!
//! It supports the parts of JSON Schema that our types use, and three additional keywords:
//! - `x-max-bytes`: the maximum size of a text, or of all names and values of an object.
//! - `x-secret`: errors never repeat the value. It covers inner values too, unless they set it to false.
//! - `format`: one of the names in [`FORMATS`].

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value};

use super::{TimeOfDay, UnixMs};
use crate::text::cut;

/// How much of a wrong value an error repeats.
const FOUND_CHARS_MAX: usize = 60;
/// How similar a known field must be to an unknown one to be suggested, from 0 (different) to 1 (equal).
const LIKENESS_MIN: f64 = 0.82;

/// `found`, if the name of a pair is wrong, and not its value.
pub const FOUND_NAME: &str = "its name";
/// The end of `allowed`, if a secret can take the place of a text.
pub const SECRET_OBJECT: &str = "an object with `secret`";

/// A format of texts: its name, its description, and its check.
type Format = (&'static str, &'static str, fn(&str) -> bool);

const FORMATS: &[Format] = &[
    ("name", "text that is not blank, without control characters", |text| !is_blank(text) && has_no_control(text)),
    ("not-blank", "text that is not blank", |text| !is_blank(text)),
    ("date", "a date such as 2027-12-25", is_date),
    ("date-time", "an RFC 3339 timestamp such as 2026-01-31T12:00:00Z", |text| text.parse::<UnixMs>().is_ok()),
    ("time-of-day", TimeOfDay::ALLOWED, |text| text.parse::<TimeOfDay>().is_ok()),
    ("absolute-path", "an absolute path", |text| text.starts_with('/')),
    ("http-url", "a URL that starts with http:// or https://, with %20 for a blank", is_http_url),
    ("private-url", "a URL that starts with https://", is_private_url),
    ("host-port", "host:port, such as controller-4:12000 or [::1]:12000", is_host_and_port),
    ("label-name", "names without `=` and control characters", |text| !text.contains('=') && has_no_control(text)),
    ("label-value", "text without control characters", has_no_control),
    ("env-name", "names without `=` that don't start with CHRONO_FLOW_", |text| !text.contains('=') && !text.starts_with("CHRONO_FLOW_")),
    ("secret-name", "letters, digits, `.`, `_` and `-`, not starting with a dot", is_secret_name),
    ("secret-path", "a name of letters, digits, `.`, `_` and `-`, not starting with a dot, or a path such as `ops/slack`", is_secret_path),
    ("header-name", "names of letters, digits and hyphens", |text| {
        text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
    }),
    ("header-value", "text without line breaks", |text| text.bytes().all(|byte| byte == b'\t' || byte >= b' ' && byte != 0x7f)),
];

pub(crate) fn is_date(text: &str) -> bool {
    text.parse::<jiff::civil::Date>().is_ok_and(|it| it.year() >= 0 && it.to_string() == text)
}

fn is_blank(text: &str) -> bool {
    text.trim().is_empty()
}

fn has_no_control(text: &str) -> bool {
    !text.chars().any(char::is_control)
}

fn is_http_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let has_host = |rest: &str| rest.split(['/', '?', '#']).next().is_some_and(|host| !host.is_empty());
    rest.is_some_and(has_host) && text.bytes().all(|byte| byte > b' ' && byte != 0x7f)
}

/// Whether a URL is safe from eavesdropping: it uses TLS, or stays on this machine.
pub fn is_private_url(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("http://") else { return is_http_url(text) };
    let place = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match place.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => place.split(':').next().unwrap_or_default(),
    };
    let is_loopback = || host.parse::<core::net::IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback());
    is_http_url(text) && !place.contains('@') && (host.eq_ignore_ascii_case("localhost") || is_loopback())
}

/// An IPv6 address needs brackets.
fn is_host_and_port(text: &str) -> bool {
    let is_host = |host: &str| match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']').is_some_and(|ip| ip.parse::<core::net::Ipv6Addr>().is_ok()),
        None => !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)),
    };
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit()) && port.parse::<u16>().is_ok_and(|port| port >= 1);
    text.rsplit_once(':').is_some_and(|(host, port)| is_host(host) && is_port(port))
}

/// An error in a document, with its position.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Misfit {
    #[error("the field `{path}` is unknown{}", suggestion.as_ref().map(|name| format!(": did you mean `{name}`?")).unwrap_or_default())]
    Unknown { path: String, suggestion: Option<String> },
    #[error("the field `{path}`{instead} is missing")]
    Missing {
        path: String,
        /// Other fields that are possible instead.
        instead: &'static str,
    },
    #[error("`{path}`: found {found}; allowed: {allowed}")]
    Value { path: String, found: String, allowed: String },
}

impl Misfit {
    pub fn value(path: impl Into<String>, found: impl Into<String>, allowed: impl Into<String>) -> Misfit {
        Misfit::Value { path: path.into(), found: found.into(), allowed: allowed.into() }
    }

    pub fn path(&self) -> &str {
        match self {
            Misfit::Unknown { path, .. } | Misfit::Missing { path, .. } | Misfit::Value { path, .. } => path,
        }
    }
}

/// The complete schema of a type, without references.
pub fn schema_of<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    settings.into_generator().into_root_schema_for::<T>().to_value()
}

impl JsonSchema for UnixMs {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Timestamp".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "date-time"})
    }
}

/// The properties of an object's schema, in the order of the type's fields.
pub fn properties(schema: &Value) -> impl Iterator<Item = (&str, &Value)> {
    schema["properties"].as_object().into_iter().flatten().map(|(name, schema)| (name.as_str(), schema))
}

/// Whether the schema accepts values of this type (`object`, `integer`, …). `number` includes `integer`.
pub fn takes(schema: &Value, kind: &str) -> bool {
    let is_kind = |one: &Value| one == kind || kind == "integer" && one == "number";
    match &schema["type"] {
        one @ Value::String(_) => is_kind(one),
        Value::Array(several) => several.iter().any(is_kind),
        _ => kind == "string" && !choices(schema).is_empty(),
    }
}

/// Whether a name has only the characters that `{"secret": …}` allows.
pub(crate) fn is_secret_name(name: &str) -> bool {
    !name.starts_with('.') && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// The same, with a folder in front if it has one.
fn is_secret_path(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    is_secret_name(name) && has_no_control(path) && !path.split('/').any(is_blank)
}

/// Whether the schema accepts a text, or `{"secret": …}` instead.
pub fn takes_secret(schema: &Value) -> bool {
    takes(schema, "string") && takes(schema, "object") && schema["properties"]["secret"].is_object()
}

/// Whether a value has the right type. Does not check its content.
pub fn has_type(schema: &Value, value: &Value) -> bool {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
        Value::String(_) => "string",
    };
    takes(schema, kind)
}

/// The allowed texts with their descriptions, if the schema has a fixed list.
pub fn choices(schema: &Value) -> Vec<(&str, &str)> {
    // The other alternative of an optional field is null.
    let schema = schema["anyOf"].get(0).unwrap_or(schema);
    let plain = schema["enum"].as_array().into_iter().flatten().enumerate();
    let plain = plain.filter_map(|(at, text)| Some((text.as_str()?, schema["x-enum-descriptions"][at].as_str().unwrap_or_default())));
    let described = schema["oneOf"].as_array().into_iter().flatten();
    let described = described.filter_map(|one| Some((one["const"].as_str()?, one["description"].as_str().unwrap_or_default())));
    plain.chain(described).collect()
}

/// Checks a value against a schema.
pub fn check(schema: &Value, value: &Value, path: &str) -> Result<(), Misfit> {
    check_within(schema, value, path, false)
}

fn check_within(schema: &Value, value: &Value, path: &str, is_secret: bool) -> Result<(), Misfit> {
    let is_secret = schema["x-secret"].as_bool().unwrap_or(is_secret);
    let refuse = || Misfit::value(path, if is_secret { kind(value).to_owned() } else { shown(value) }, allowed(schema));
    if !has_type(schema, value) || value.is_number() && !is_within(schema, value) {
        return Err(refuse());
    }
    match value {
        Value::String(text) => check_text(schema, text, path, is_secret),
        Value::Array(values) => {
            check_length(schema, "minItems", "maxItems", values.len(), path, "values")?;
            let mut numbered = values.iter().enumerate();
            numbered.try_for_each(|(index, value)| check_within(&schema["items"], value, &format!("{path}[{index}]"), is_secret))
        }
        // This is data that needs quotes, and not a misspelt secret.
        Value::Object(object)
            if takes_secret(schema) && !object.is_empty() && object.keys().all(|key| nearest(key, &["secret"]).is_none()) =>
        {
            Err(refuse())
        }
        Value::Object(object) => check_object(schema, object, path, is_secret),
        _ => Ok(()),
    }
}

fn is_within(schema: &Value, value: &Value) -> bool {
    if takes(schema, "number") {
        let bound = |keyword: &str| schema[keyword].as_f64().unwrap_or_default();
        return value.as_f64().is_some_and(|number| (bound("minimum")..=bound("maximum")).contains(&number));
    }
    let (min, max) = range(schema);
    value.as_i64().is_some_and(|number| (min..=max).contains(&number))
}

/// The range of allowed integers.
fn range(schema: &Value) -> (i64, i64) {
    let max = if schema["format"] == "uint32" { i64::from(u32::MAX) } else { i64::MAX };
    (schema["minimum"].as_i64().unwrap_or(i64::MIN), schema["maximum"].as_i64().unwrap_or(max))
}

fn check_text(schema: &Value, text: &str, path: &str, is_secret: bool) -> Result<(), Misfit> {
    let found = |what: String| if is_secret { what } else { format!("{} ({what})", shown(&text.into())) };
    if let Some(at) = text.find('\0') {
        return Err(Misfit::value(path, format!("a NUL character at byte {at}"), "text without NUL"));
    }
    if schema["x-max-bytes"].as_u64().is_some_and(|max| text.len() as u64 > max) {
        return Err(Misfit::value(path, found(format!("{} bytes", text.len())), allowed(schema)));
    }
    let chars = text.chars().count() as u64;
    let (min, max) = (schema["minLength"].as_u64().unwrap_or(0), schema["maxLength"].as_u64().unwrap_or(u64::MAX));
    if !(min..=max).contains(&chars) {
        return Err(Misfit::value(path, found(format!("{chars} characters")), allowed(schema)));
    }
    let choices = choices(schema);
    let is_chosen = choices.is_empty() || choices.iter().any(|(choice, _)| *choice == text);
    let is_formed = format(schema).is_none_or(|(_, _, is_like_that)| is_like_that(text));
    if is_chosen && is_formed {
        return Ok(());
    }
    Err(Misfit::value(path, if is_secret { "text in another format".to_owned() } else { shown(&text.into()) }, allowed(schema)))
}

fn check_object(schema: &Value, object: &Map<String, Value>, path: &str, is_secret: bool) -> Result<(), Misfit> {
    let join = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    if let Some(known) = schema["properties"].as_object() {
        let mut misfits = Vec::new();
        for (name, value) in object {
            let schema = known.get(name).ok_or_else(|| unknown(path, name, &Vec::from_iter(known.keys().map(String::as_str))))?;
            misfits.extend(check_within(schema, value, &join(name), is_secret).err().map(|misfit| (name, misfit)));
        }
        if let Some((_, first)) = misfits.into_iter().min_by_key(|(name, _)| known.keys().position(|known| known == *name)) {
            return Err(first);
        }
        let needed = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
        return match needed.filter(|name| !object.contains_key(*name)).map(join).next() {
            Some(path) => Err(Misfit::Missing { path, instead: "" }),
            None => Ok(()),
        };
    }
    check_length(schema, "minProperties", "maxProperties", object.len(), path, "names")?;
    let mut bytes = 0;
    for (name, value) in object {
        let path = join(&beginning(name));
        let is_name = check_text(&schema["propertyNames"], name, &path, false);
        is_name.map_err(|_| Misfit::value(&path, FOUND_NAME, allowed(&schema["propertyNames"])))?;
        check_within(&schema["additionalProperties"], value, &path, is_secret)?;
        bytes += name.len() + value.as_str().map_or(0, str::len);
    }
    match schema["x-max-bytes"].as_u64().filter(|max| bytes as u64 > *max) {
        Some(max) => Err(Misfit::value(path, format!("{bytes} bytes"), format!("{max} bytes in all names and values"))),
        None => Ok(()),
    }
}

fn check_length(schema: &Value, min: &str, max: &str, length: usize, path: &str, of_what: &str) -> Result<(), Misfit> {
    let (min, max) = (schema[min].as_u64().unwrap_or(0), schema[max].as_u64().unwrap_or(u64::MAX));
    match (min..=max).contains(&(length as u64)) {
        true => Ok(()),
        false => Err(Misfit::value(path, format!("{length} {of_what}"), format!("{min} to {max}"))),
    }
}

/// An error for a field that is not in `known`, with the most similar known name.
pub fn unknown(parent: &str, name: &str, known: &[&str]) -> Misfit {
    let join = |name: &str| if parent.is_empty() { name.to_owned() } else { format!("{parent}.{name}") };
    Misfit::Unknown { path: join(&beginning(name)), suggestion: nearest(name, known).map(join) }
}

/// The known name that is most similar to `name`. Ignores case and separators, so `timeZone` is close to `time_zone`.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let plain = |name: &str| name.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_lowercase();
    let name = plain(&beginning(name));
    // In short names, Jaro's measure does not recognize two swapped letters.
    let is_slip = |known: &str| name.len() > 2 && strsim::osa_distance(&name, known) == 1;
    let is_plural = |known: &str| known.strip_suffix('y').is_some_and(|stem| name.ends_with(&format!("{stem}ies")));
    let likeness = |known: &str| if is_slip(known) || is_plural(known) { 1.0 } else { strsim::jaro(&name, known) };
    let alike = known.iter().map(|known| (likeness(&plain(known)), *known));
    alike.filter(|(likeness, _)| *likeness >= LIKENESS_MIN).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, known)| known)
}

fn format(schema: &Value) -> Option<&'static Format> {
    let name = schema["format"].as_str()?;
    FORMATS.iter().find(|(known, ..)| *known == name)
}

/// Describes the allowed values in words.
pub fn allowed(schema: &Value) -> String {
    let choices = choices(schema);
    if !choices.is_empty() {
        return choices.iter().map(|(name, _)| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    }
    if takes(schema, "number") {
        return format!("a number from {} to {}", schema["minimum"], schema["maximum"]);
    }
    if takes_secret(schema) && (schema["format"].is_string() || schema["x-max-bytes"].is_number()) {
        let mut text = schema.clone();
        text["type"] = "string".into();
        return format!("{}, or {SECRET_OBJECT}", allowed(&text));
    }
    if takes(schema, "string") && takes(schema, "object") {
        let names: Vec<String> = properties(schema).map(|(name, _)| format!("`{name}`")).collect();
        return format!("text, or an object with {}", names.join(", "));
    }
    if takes(schema, "integer") {
        return match range(schema) {
            (i64::MIN, i64::MAX) => "a whole number".to_owned(),
            (min, i64::MAX) => format!("a whole number from {min}"),
            (min, max) => format!("a whole number from {min} to {max}"),
        };
    }
    let kinds = [("boolean", "true or false"), ("array", "an array"), ("object", "an object")];
    if let Some((_, words)) = kinds.iter().find(|(kind, _)| takes(schema, kind)) {
        return (*words).to_owned();
    }
    let what = format(schema).map_or("text", |(_, words, _)| words);
    let (min, max) = (schema["minLength"].as_u64().unwrap_or(0), schema["maxLength"].as_u64());
    match (max, schema["x-max-bytes"].as_u64()) {
        (Some(max), _) if min > 0 => format!("{what}, {min} to {max} characters"),
        (Some(max), _) => format!("{what}, up to {max} characters"),
        (None, Some(max)) if min > 0 => format!("{what}, {min} to {max} bytes"),
        (None, Some(max)) => format!("{what}, up to {max} bytes"),
        (None, None) => what.to_owned(),
    }
}

/// The value after `NAME=`: a text, or a secret if the schema allows one, as in `PASSWORD={"secret": "db"}`.
pub fn value_of_pair(schema: &Value, text: &str) -> Value {
    let schema = &schema["additionalProperties"];
    if takes_secret(schema) { value_of_text(schema, text) } else { text.into() }
}

/// A typed text, or a JSON object if the schema allows it.
pub fn value_of_text(schema: &Value, text: &str) -> Value {
    let is_allowed = |value: &Value| value.is_object() && check(schema, value, "").is_ok();
    let object = if takes(schema, "object") { serde_json::from_str(text).ok().filter(is_allowed) } else { None };
    object.unwrap_or_else(|| text.into())
}

/// The type of a value, for messages. Never the value itself.
pub fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "text",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

/// A value in a form that shows its type: the text `60` differs from the number `60`.
pub fn shown(value: &Value) -> String {
    match value {
        Value::Null | Value::Array(_) | Value::Object(_) => kind(value).to_owned(),
        Value::Bool(_) => format!("`{value}`"),
        Value::Number(_) => format!("the number `{value}`"),
        Value::String(text) => format!("the text `{}`", cut(text, FOUND_CHARS_MAX)),
    }
}

fn beginning(text: &str) -> String {
    text.chars().take(FOUND_CHARS_MAX).collect()
}

/// Removes fields with their default value. Keeps required fields, and the time zone, because its default depends on the server.
pub fn shorten(fields: &mut Map<String, Value>, schema: &Value) {
    fields.retain(|name, value| {
        let is_required = schema["required"].as_array().is_some_and(|required| required.iter().any(|field| field == name));
        let schema = &schema["properties"][name.as_str()];
        if is_required || name == "time_zone" || schema["default"] != *value {
            if let (Value::Object(inner), true) = (&mut *value, schema["properties"].is_object()) {
                shorten(inner, schema);
            }
            return true;
        }
        false
    });
    // Frees the room of the removed fields, because a plan keeps very many jobs.
    *fields = std::mem::take(fields).into_iter().collect();
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::JobSpec;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for good in ["controller-4:12000", "10.0.0.1:1", "[::1]:65535", "a_b.example.org:80"] {
            assert!(is_host_and_port(good), "{good}");
        }
        for bad in ["", "a", "a:", ":1", "a:0", "a:65536", "a:+1", "::1:80", "[::1:80", "[x]:80", "http://a:80", "a b:80", "a:1/"] {
            assert!(!is_host_and_port(bad), "{bad}");
        }
    }

    #[test]
    fn a_url_is_that_of_a_web_server() {
        for good in ["http://a", "https://a.example:8443/x?y=1#z", "http://[::1]:80/"] {
            assert!(is_http_url(good), "{good}");
        }
        for bad in ["", "a", "ftp://a", "http://", "http:///x", "https://a b", "http://a\n", "HTTP://a"] {
            assert!(!is_http_url(bad), "{bad}");
        }
    }

    #[test]
    fn every_keyword_of_our_schemas_is_one_that_is_checked() {
        const KNOWN: &[&str] = &[
            "additionalProperties",
            "const",
            "default",
            "description",
            "enum",
            "examples",
            "format",
            "items",
            "maxItems",
            "maxLength",
            "maxProperties",
            "maximum",
            "minItems",
            "minLength",
            "minimum",
            "oneOf",
            "properties",
            "propertyNames",
            "required",
            "title",
            "type",
            "x-max-bytes",
            "x-secret",
        ];
        fn look(schema: &Value) {
            for (keyword, value) in schema.as_object().unwrap() {
                assert!(KNOWN.contains(&keyword.as_str()), "{keyword}");
                match keyword.as_str() {
                    "properties" => value.as_object().unwrap().values().for_each(look),
                    "items" | "additionalProperties" | "propertyNames" => look(value),
                    "oneOf" => value.as_array().unwrap().iter().for_each(look),
                    "format" => {
                        let is_number = ["int8", "int32", "uint8", "uint16", "uint32", "uint64"].contains(&value.as_str().unwrap());
                        assert!(is_number || format(schema).is_some(), "{value}");
                    }
                    _ => {}
                }
            }
        }
        look(JobSpec::schema());
    }

    #[test]
    fn a_variable_is_a_text_or_names_a_secret() {
        let says =
            |value: Value| check(JobSpec::schema(), &json!({"name": "a", "env": {"A": value}}), "").map_err(|misfit| misfit.to_string());
        assert_eq!((says(json!("x")), says(json!({"secret": "db-1.key"}))), (Ok(()), Ok(())));
        assert_eq!(says(json!(1)).unwrap_err(), "`env.A`: found a number; allowed: text, or an object with `secret`");
        for wrong in [json!({"secret": "../x"}), json!({"secret": ".x"}), json!({"secret": ""}), json!({}), json!({"secret": "a", "b": 1})]
        {
            assert!(says(wrong.clone()).unwrap_err().contains("env.A"), "{wrong}");
        }
        let env = &JobSpec::schema()["properties"]["env"];
        assert_eq!(value_of_pair(env, r#"{"secret": "db"}"#), json!({"secret": "db"}));
        assert_eq!((value_of_pair(env, "{}"), value_of_pair(env, "1")), (json!("{}"), json!("1")));
    }

    #[test]
    fn allowed_values_are_described_in_words() {
        let of = |name: &str| allowed(&JobSpec::schema()["properties"][name]);
        assert_eq!(of("timeout_s"), "a whole number from 1 to 31622400");
        assert_eq!(of("is_enabled"), "true or false");
        assert_eq!(of("overlap"), "`allow`, `skip`, `queue_one`, `replace`, `queue_all`");
        assert_eq!(of("working_dir"), "an absolute path, up to 4095 bytes");
        let wrong = |value: Value| check(JobSpec::schema(), &value, "").unwrap_err().to_string();
        assert_eq!(wrong(json!({"exec": ["a", 1]})), "`exec[1]`: found the number `1`; allowed: text, up to 102400 bytes");
        assert_eq!(wrong(json!({"http": {}})), "the field `http.url` is missing");
    }
}

//! Parses JSON from clients: one object, without duplicate keys. Errors name the position.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use chrono_flow_model::input::{encoding, fields, tree};
use chrono_flow_model::{ErrorCode, form};

use super::problem::Problem;

/// Reads a body that must be one JSON object.
pub fn parse_object(body: &[u8]) -> Result<Map<String, Value>, Problem> {
    let text = encoding::document(body).map_err(|why| Problem::malformed(format!("the body is not valid JSON: {why}")))?;
    match tree::body(&text) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(other) => Err(Problem::malformed(format!("the body must be a JSON object, not {}", form::kind(&other)))),
        Err(flaw) => {
            let (line, column) = (flaw.at.line, flaw.at.column);
            let problem = Problem::malformed(format!("the body is not valid JSON: line {line}, column {column}: {}", flaw.why));
            Err(problem.with(|members| (members.line, members.column) = (Some(line), Some(column))))
        }
    }
}

/// Applies a merge patch (RFC 7396): null removes a field, objects are merged, and other values replace the old ones.
pub fn merge(target: &mut Map<String, Value>, patch: Map<String, Value>) {
    for (name, change) in patch {
        match change {
            Value::Null => {
                target.shift_remove(&name);
            }
            Value::Object(change) => {
                let inner = target.entry(name).or_insert_with(|| Value::Object(Map::new()));
                if !inner.is_object() {
                    *inner = Value::Object(Map::new());
                }
                if let Value::Object(inner) = inner {
                    merge(inner, change);
                }
            }
            other => {
                target.insert(name, other);
            }
        }
    }
}

/// Reads an object by the schema of a type.
pub fn read<T: DeserializeOwned + JsonSchema>(object: Map<String, Value>, now: &jiff::Zoned) -> Result<T, Problem> {
    read_by(&form::schema_of::<T>(), object, now)
}

/// Like `read`, for frequent requests, which keep their schema.
pub fn read_by<T: DeserializeOwned>(schema: &Value, mut object: Map<String, Value>, now: &jiff::Zoned) -> Result<T, Problem> {
    fields::normalize(schema, &mut object, now)?;
    let value = Value::Object(object);
    form::check(schema, &value, "")?;
    serde_json::from_value(value).map_err(|error| Problem::new(ErrorCode::InvalidValue, format!("the body is not valid: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn object(value: Value) -> Map<String, Value> {
        match value {
            Value::Object(object) => object,
            other => panic!("{other} is no object"),
        }
    }

    #[test]
    fn invalid_json_objects_are_refused_with_the_position() {
        let problem = parse_object(b"{\n  \"name\": oops}").unwrap_err();
        assert_eq!((problem.status.as_u16(), problem.code), (400, "malformed"));
        assert_eq!((problem.members.line, problem.members.column), (Some(2), Some(11)));
        let deep = [b"[".repeat(100_000), b"]".repeat(100_000)].concat();
        for bad in [&b""[..], b"[]", b"null", b"{\"a\":1}x", b"{\"a\":\"\xff\"}", b"{a: 1}", b"{\"a\":NaN}", b"{} # c", &deep] {
            assert_eq!(parse_object(bad).unwrap_err().code, "malformed");
        }
    }

    #[test]
    fn a_key_that_occurs_twice_is_refused_by_name_at_any_depth() {
        for twice in [r#"{"name":"a","name":"b"}"#, r#"{"env":{"name":"1","name":"2"}}"#, r#"{"a":[{"name":1,"name":1}]}"#] {
            assert!(parse_object(twice.as_bytes()).unwrap_err().detail.contains("`name` occurs twice"), "{twice}");
        }
    }

    #[test]
    fn a_body_of_very_many_values_is_refused() {
        let many = |count: usize| parse_object(format!("{{\"a\":[0{}]}}", ",0".repeat(count)).as_bytes());
        assert!(many(tree::BODY_VALUES_MAX - 3).is_ok());
        assert!(many(tree::BODY_VALUES_MAX - 2).unwrap_err().detail.contains("more than 32768 values"));
    }

    #[test]
    fn values_come_through_as_they_are() {
        let text = r#"{"a":[1,-2,2.5,true,null,"x\u0000"],"b":{"c":{}}}"#;
        assert_eq!(Value::Object(parse_object(text.as_bytes()).unwrap()), serde_json::from_str::<Value>(text).unwrap());
    }

    #[test]
    fn a_body_may_have_a_bom_or_be_utf_16() {
        let text = "\u{feff}{\"name\": \"ü\"}\r\n";
        for body in [text.as_bytes().to_vec(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            assert_eq!(parse_object(&body).unwrap(), object(json!({"name": "ü"})));
        }
    }

    #[test]
    fn merging_follows_the_examples_of_rfc_7396() {
        let cases = [
            (json!({"a":"b"}), json!({"a":"c"}), json!({"a":"c"})),
            (json!({"a":"b"}), json!({"b":"c"}), json!({"a":"b","b":"c"})),
            (json!({"a":"b"}), json!({"a":null}), json!({})),
            (json!({"a":["b"]}), json!({"a":"c"}), json!({"a":"c"})),
            (json!({"a":"c"}), json!({"a":["b"]}), json!({"a":["b"]})),
            (json!({"a":{"b":"c"}}), json!({"a":{"b":"d","c":null}}), json!({"a":{"b":"d"}})),
            (json!({"e":null}), json!({"a":1}), json!({"e":null,"a":1})),
            (json!({"a":"x"}), json!({"a":{"bb":{"ccc":null}}}), json!({"a":{"bb":{}}})),
        ];
        for (target, patch, expected) in cases {
            let mut merged = object(target);
            merge(&mut merged, object(patch));
            assert_eq!(Value::Object(merged), expected);
        }
    }
}

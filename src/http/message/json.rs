//! Parses JSON from clients: one object, without duplicate keys. Errors name the position.

use std::cell::Cell;
use std::fmt;

use schemars::JsonSchema;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::model::form;
use crate::model::input::fields;

use super::problem::Problem;

/// Maximum number of values in one body. A short value needs about thirty times the memory of its text.
const VALUES_MAX: u32 = 32 * 1024;

/// Reads a body that must be one JSON object.
pub fn parse_object(body: &[u8]) -> Result<Map<String, Value>, Problem> {
    let (left, mut reader) = (Cell::new(VALUES_MAX), serde_json::Deserializer::from_slice(body));
    let value = Strict { left: &left }.deserialize(&mut reader);
    match value.and_then(|value| reader.end().map(|()| value)) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(other) => Err(Problem::malformed(format!("the body must be a JSON object, not {}", form::kind(&other)))),
        Err(error) => Err(Problem::malformed(format!("the body is not valid JSON: {error}"))
            .with(|members| (members.line, members.column) = (Some(error.line()), Some(error.column())))),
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
pub fn read<T: DeserializeOwned + JsonSchema>(mut object: Map<String, Value>, now: &jiff::Zoned) -> Result<T, Problem> {
    let schema = form::schema_of::<T>();
    fields::normalize(&schema, &mut object, now)?;
    let value = Value::Object(object);
    form::check(&schema, &value, "")?;
    serde_json::from_value(value).map_err(|error| Problem::unprocessable("invalid_value", format!("the body is not valid: {error}")))
}

/// Reads values, but refuses duplicate keys and too many values. serde_json would silently keep the last of duplicate keys.
#[derive(Clone, Copy)]
struct Strict<'a> {
    left: &'a Cell<u32>,
}

impl<'de> DeserializeSeed<'de> for Strict<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        let left = self.left.get().checked_sub(1);
        self.left.set(left.ok_or_else(|| de::Error::custom(format!("it has more than {VALUES_MAX} values")))?);
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Strict<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }
    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }
    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        Number::from_f64(value).map(Value::Number).ok_or_else(|| E::custom("a number is out of range"))
    }
    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(Value::String(value))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = seq.next_element_seed(self)? {
            values.push(value);
        }
        Ok(Value::Array(values))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = map.next_key::<String>()? {
            if object.contains_key(&key) {
                let shown: String = key.chars().take(64).collect();
                return Err(de::Error::custom(format!("the key `{shown}` occurs twice")));
            }
            object.insert(key, map.next_value_seed(self)?);
        }
        Ok(Value::Object(object))
    }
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
        for bad in
            [&b""[..], b"[]", b"null", b"{\"a\":1}x", b"{\"a\":\"\xff\"}", b"\xef\xbb\xbf{}", b"{\"a\":NaN}", b"{\"a\":1e999}", &deep]
        {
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
        assert!(many(VALUES_MAX as usize - 3).is_ok());
        assert!(many(VALUES_MAX as usize - 2).unwrap_err().detail.contains("more than 32768 values"));
    }

    #[test]
    fn values_come_through_as_they_are() {
        let text = r#"{"a":[1,-2,2.5,true,null,"x\u0000"],"b":{"c":{}}}"#;
        assert_eq!(Value::Object(parse_object(text.as_bytes()).unwrap()), serde_json::from_str::<Value>(text).unwrap());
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

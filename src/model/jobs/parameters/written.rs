//! The field `parameters` in JSON: each name has a default, null, or an object with a rule. The order of the names counts.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::limits;

use super::{Defaults, Parameter, ParameterRule, ParameterRules, ParameterType, Parameters};

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Entry {
    Plain(Option<String>),
    Rule(Written),
}

/// A default, null for none, or an object with a rule.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
struct Written {
    /// The type of the value.
    #[serde(rename = "type")]
    kind: ParameterType,
    /// Whether a run needs a value. The default counts as one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    required: bool,
    /// The value of a run that is given none.
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<String>,
    /// The only allowed values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "choices")]
    choices: Vec<String>,
    /// A regular expression that the whole value must match.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1), extend("x-max-bytes" = limits::PATTERN_BYTES_MAX))]
    pattern: Option<String>,
    /// The help in the form.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-max-bytes" = limits::PARAMETER_DESCRIPTION_BYTES_MAX))]
    description: Option<String>,
}

impl From<Parameter<'_>> for Entry {
    fn from(parameter: Parameter<'_>) -> Entry {
        let default = parameter.default.map(str::to_owned);
        match parameter.rule.cloned() {
            None => Entry::Plain(default),
            Some(ParameterRule { kind, is_required, choices, pattern, description }) => {
                Entry::Rule(Written { kind, required: is_required, default, choices, pattern, description })
            }
        }
    }
}

impl Serialize for Parameters<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return (self.defaults, self.rules).serialize(serializer);
        } else if !self.have_rules() {
            return self.defaults.serialize(serializer);
        }
        serializer.collect_map(self.iter().map(|parameter| (parameter.name, Entry::from(parameter))))
    }
}

/// The two fields of a job that `parameters` fills.
#[derive(Default)]
pub struct Declared {
    pub defaults: Defaults,
    pub rules: ParameterRules,
}

impl<'de> Deserialize<'de> for Declared {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Declared, D::Error> {
        if !deserializer.is_human_readable() {
            return Deserialize::deserialize(deserializer).map(|(defaults, rules)| Declared { defaults, rules });
        }
        deserializer.deserialize_map(Declared::default())
    }
}

impl<'de> Visitor<'de> for Declared {
    type Value = Declared;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Declared, A::Error> {
        while let Some((name, entry)) = map.next_entry::<String, Entry>()? {
            let (default, rule) = match entry {
                Entry::Plain(default) => (default, None),
                Entry::Rule(Written { kind, required, default, choices, pattern, description }) => {
                    (default, Some(ParameterRule { kind, is_required: required, choices, pattern, description }))
                }
            };
            self.defaults.insert(name.clone(), default);
            self.rules.push((name, rule));
        }
        if self.rules.iter().all(|(_, rule)| rule.is_none()) {
            self.rules = Vec::new();
        }
        Ok(self)
    }
}

impl Parameters<'_> {
    /// Prepares `stored`, the JSON of these parameters, for a merge patch. A new default keeps the rule, and a new rule keeps the default.
    /// A patch that names all parameters also gives their order.
    pub fn prepare_patch(self, stored: &mut Map<String, Value>, patch: &mut Map<String, Value>) {
        for Parameter { name, default, rule } in self.iter() {
            match (patch.get_mut(name), rule) {
                (Some(text @ Value::String(_)), Some(_)) => *text = json!({"default": text.take()}),
                (Some(Value::Object(_)), None) => drop(stored.insert(name.to_owned(), json!({"default": default}))),
                _ => {}
            }
        }
        if stored.keys().all(|name| patch.contains_key(name)) {
            *stored = patch.keys().map(|name| (name.clone(), stored.shift_remove(name).unwrap_or_default())).collect();
        }
    }
}

pub fn schema(generator: &mut SchemaGenerator) -> Schema {
    let mut entry = Written::json_schema(generator).to_value();
    entry["type"] = json!(["string", "object", "null"]);
    // Errors and plans show a rule, but no default.
    for (_, field) in entry["properties"].as_object_mut().into_iter().flatten().filter(|(name, _)| *name != "default") {
        field["x-secret"] = false.into();
    }
    json_schema!({
        "type": "object",
        "maxProperties": limits::PARAMETERS_MAX,
        "x-max-bytes": limits::ENV_BYTES_MAX,
        "x-secret": true,
        "propertyNames": {"type": "string", "format": "env-name", "minLength": 1},
        "additionalProperties": entry,
    })
}

fn choices(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "minItems": 1,
        "maxItems": limits::CHOICES_MAX,
        "items": {"type": "string", "format": "label-value", "maxLength": limits::LABEL_VALUE_CHARS_MAX},
    })
}

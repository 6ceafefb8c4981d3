//! The value of an environment variable of a job: a text, or the name of a secret. The secret itself is sealed in the ledger, or in a
//! file on the worker, so it is never in a job.

use schemars::{Schema, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::limits;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum EnvValue {
    Text(String),
    /// The name of a secret, as in `{"secret": "db"}`.
    Secret(String),
}

/// The form in JSON.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Written<'a> {
    Text(std::borrow::Cow<'a, str>),
    Secret { secret: std::borrow::Cow<'a, str> },
}

/// The form in binary formats: whether it is a secret, and the text.
type Compact<T> = (bool, T);

impl EnvValue {
    pub fn is_secret(&self) -> bool {
        matches!(self, EnvValue::Secret(_))
    }

    pub fn schema() -> Schema {
        json_schema!({
            "type": ["string", "object"],
            "properties": {"secret": {"type": "string", "format": "secret-name", "minLength": 1, "maxLength": limits::SECRET_NAME_CHARS_MAX}},
            "required": ["secret"],
        })
    }
}

impl From<String> for EnvValue {
    fn from(text: String) -> EnvValue {
        EnvValue::Text(text)
    }
}

impl From<&str> for EnvValue {
    fn from(text: &str) -> EnvValue {
        EnvValue::Text(text.to_owned())
    }
}

impl Serialize for EnvValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_for_people = serializer.is_human_readable();
        match self {
            EnvValue::Text(text) if is_for_people => Written::Text(text.into()).serialize(serializer),
            EnvValue::Secret(secret) if is_for_people => Written::Secret { secret: secret.into() }.serialize(serializer),
            EnvValue::Text(text) | EnvValue::Secret(text) => (self.is_secret(), text).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for EnvValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<EnvValue, D::Error> {
        if !deserializer.is_human_readable() {
            let (is_secret, text) = Compact::<String>::deserialize(deserializer)?;
            return Ok(if is_secret { EnvValue::Secret(text) } else { EnvValue::Text(text) });
        }
        Ok(match Written::deserialize(deserializer)? {
            Written::Text(text) => EnvValue::Text(text.into_owned()),
            Written::Secret { secret } => EnvValue::Secret(secret.into_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_reads_back_in_both_sorts_of_formats() {
        for (value, json) in [(EnvValue::from("a"), r#""a""#), (EnvValue::Secret("db".into()), r#"{"secret":"db"}"#)] {
            assert_eq!(serde_json::to_string(&value).unwrap(), json);
            assert_eq!(serde_json::from_str::<EnvValue>(json).unwrap(), value);
            assert_eq!(postcard::from_bytes::<EnvValue>(&postcard::to_vec(&value).unwrap()).unwrap(), value);
        }
    }
}

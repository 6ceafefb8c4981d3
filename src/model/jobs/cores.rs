//! A number of processor cores with three decimals. 0.5 is half a core.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::limits::{CORES_MAX, CORES_MIN};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cores {
    pub thousandths: u32,
}

impl JsonSchema for Cores {
    fn schema_name() -> Cow<'static, str> {
        "Cores".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "number", "minimum": CORES_MIN, "maximum": CORES_MAX})
    }
}

impl Serialize for Cores {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Cores { thousandths } = *self;
        match serializer.is_human_readable() {
            true if thousandths.is_multiple_of(1000) => serializer.serialize_u32(thousandths / 1000),
            true => serializer.serialize_f64(f64::from(thousandths) / 1000.0),
            false => serializer.serialize_u32(thousandths),
        }
    }
}

impl<'de> Deserialize<'de> for Cores {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Cores, D::Error> {
        if !deserializer.is_human_readable() {
            return u32::deserialize(deserializer).map(|thousandths| Cores { thousandths });
        }
        let cores = f64::deserialize(deserializer)?;
        match (CORES_MIN..=f64::from(CORES_MAX)).contains(&cores) {
            true => Ok(Cores { thousandths: (cores * 1000.0).round() as u32 }),
            false => Err(serde::de::Error::custom(format!("{cores} is not a valid number of cores"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_read_back_as_they_were_written() {
        for (json, thousandths) in [("2", 2_000), ("0.5", 500), ("0.333", 333), ("1.001", 1_001)] {
            let cores: Cores = serde_json::from_str(json).unwrap();
            assert_eq!((cores.thousandths, serde_json::to_string(&cores).unwrap().as_str()), (thousandths, json));
            assert_eq!(postcard::from_bytes::<Cores>(&postcard::to_vec(&cores).unwrap()).unwrap(), cores);
        }
        assert!(serde_json::from_str::<Cores>("0").is_err() && serde_json::from_str::<Cores>("-1").is_err());
    }
}

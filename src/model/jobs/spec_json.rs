//! A job as JSON, and in binary for the guardian. Serde can't derive this, because `parameters` stands for two fields of [`JobSpec`].

use std::fmt;

use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::parameters::written::Declared;
use super::spec::JobSpec;

struct SpecVisitor;

/// Takes the fields before `parameters`, and those after it. It does not compile if one is missing.
macro_rules! json_with_fields {
    ($($before:ident)+; $($after:ident)+) => {
        const NAMES: &[&str] = &[$(stringify!($before),)+ "parameters", $(stringify!($after),)+];

        #[derive(Deserialize)]
        #[serde(field_identifier)]
        #[allow(non_camel_case_types)]
        enum Field {
            $($before,)+
            parameters,
            $($after,)+
            #[serde(other)]
            Unknown,
        }

        impl Serialize for JobSpec {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let JobSpec { $($before,)+ parameters: _, parameter_rules: _, $($after,)+ } = self;
                let mut fields = serializer.serialize_struct("JobSpec", NAMES.len())?;
                $(fields.serialize_field(stringify!($before), $before)?;)+
                fields.serialize_field("parameters", &self.declared())?;
                $(fields.serialize_field(stringify!($after), $after)?;)+
                fields.end()
            }
        }

        impl<'de> Visitor<'de> for SpecVisitor {
            type Value = JobSpec;

            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("struct JobSpec")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut values: A) -> Result<JobSpec, A::Error> {
                $(let $before = next(&mut values)?;)+
                let Declared { defaults, rules } = next(&mut values)?;
                Ok(JobSpec { $($before,)+ parameters: defaults, parameter_rules: rules, $($after: next(&mut values)?,)+ })
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<JobSpec, A::Error> {
                let mut spec = JobSpec::default();
                while let Some(field) = map.next_key()? {
                    match field {
                        $(Field::$before => spec.$before = map.next_value()?,)+
                        Field::parameters => Declared { defaults: spec.parameters, rules: spec.parameter_rules } = map.next_value()?,
                        $(Field::$after => spec.$after = map.next_value()?,)+
                        Field::Unknown => IgnoredAny = map.next_value()?,
                    }
                }
                Ok(spec)
            }
        }
    };
}

json_with_fields! {
    name schedule at after time_zone calendar when_closed business_days command shell exec http container stdin;
    is_enabled description labels env user working_dir memory_max_bytes cpu_max processes_max timeout_s kill_grace_s success_exit_codes
    idle_exit_codes retry overlap queue_max needs locks priority wait_max_s fan_out catch_up catch_up_window_s catch_up_max
    start_deadline_s worker_selector same_worker undoes on_worker_lost lost_after_s starts_at ends_at jitter_s notify max_output_bytes
    ignore_warnings
}

impl<'de> Deserialize<'de> for JobSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JobSpec, D::Error> {
        deserializer.deserialize_struct("JobSpec", NAMES, SpecVisitor)
    }
}

fn next<'de, A: SeqAccess<'de>, T: Deserialize<'de>>(values: &mut A) -> Result<T, A::Error> {
    values.next_element()?.ok_or_else(|| Error::custom("the job lacks a field"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_have_the_order_of_the_schema() {
        assert_eq!(Vec::from_iter(crate::form::properties(JobSpec::schema()).map(|(name, _)| name)), NAMES);
    }
}

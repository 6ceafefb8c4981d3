//! An error in a form. The messages of the API name fields and numbers as programs write them, so this puts them into words for people.

use crate::time::Clock;
use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::text::capital;
use chrono_flow_model::{Misfit, UnixMs, form};

use super::field::{Field, Widget};

#[derive(Clone, Default, Debug)]
pub struct Mistake {
    /// The wrong value, such as `env.A`. Empty if the error is about no field.
    pub path: String,
    pub why: String,
    /// The error that `why` describes, if the value does not fit its schema.
    pub misfit: Option<Box<Misfit>>,
    /// The position of the error in the field, in characters from 1, and its length.
    pub place: Option<(usize, usize)>,
    /// The line in the YAML view.
    pub line: Option<usize>,
}

impl Mistake {
    pub fn at(path: impl Into<String>, why: impl Into<String>) -> Mistake {
        Mistake { path: path.into(), why: why.into(), ..Mistake::default() }
    }

    /// The error as a sentence that stands beside its field.
    pub fn beside(&self, field: &Field, clock: &Clock) -> String {
        let why = match self.misfit.as_deref() {
            Some(Misfit::Missing { instead: "", .. }) => return "Fill this in.".to_owned(),
            Some(Misfit::Value { found, allowed, .. }) if found == form::FOUND_NAME => {
                format!("this name is not valid; allowed: {allowed}")
            }
            Some(Misfit::Value { found, allowed, .. }) => format!("found {found}; allowed: {}", in_units(field, allowed)),
            // The label of the field takes the place of its name.
            _ => self.why.trim_start_matches(&format!("`{}`: ", field.path)).to_owned(),
        };
        let mut why = match self.path.strip_prefix(&format!("{}.", field.path)) {
            Some(inner) => format!("`{inner}`: {why}"),
            None => why,
        };
        if field.widget == Widget::Time {
            let local = |part: &str| part.parse::<UnixMs>().map(|at| format!("{} {}", clock.when(at), clock.zone_words()));
            why = why.split('`').map(|part| local(part).unwrap_or_else(|_| part.to_owned())).collect::<Vec<_>>().join("`");
        }
        sentence(&why)
    }
}

/// The allowed values as people type them into this field, if `allowed` describes those of its schema.
fn in_units(field: &Field, allowed: &str) -> String {
    let of_schema = form::allowed(field.schema);
    match (field.widget, field.schema["minimum"].as_i64().zip(field.schema["maximum"].as_i64())) {
        (Widget::Number(unit), Some((min, max))) if unit != Unit::Count && allowed.starts_with(&of_schema) => {
            let example = unit.example().filter(|_| allowed != of_schema).map(|example| format!(", as {example}")).unwrap_or_default();
            format!("{} to {}{example}", unit.show(min), unit.show(max))
        }
        _ => allowed.strip_suffix(form::SECRET_OBJECT).map_or(allowed.to_owned(), |of_text| format!("{of_text}a secret")),
    }
}

/// Adds the capital letter and the full stop.
pub fn sentence(text: &str) -> String {
    capital(text) + if text.ends_with(['.', '?']) { "" } else { "." }
}

//! An error in a form. The messages of the API name fields and numbers as programs write them, so this puts them into words for people.

use crate::time::Clock;
use chrono_flow_model::UnixMs;
use chrono_flow_model::input::numbers::Unit;
use chrono_flow_model::runs::ending::capital;

use super::field::{Field, Widget};

#[derive(Clone, Default, Debug)]
pub struct Mistake {
    /// The wrong value, such as `env.A`. Empty if the error is about no field.
    pub path: String,
    pub why: String,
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
        if self.why == format!("the field `{}` is missing", self.path) {
            return "Fill this in.".to_owned();
        }
        let why = [&self.path, &field.path].iter().find_map(|path| self.why.strip_prefix(&format!("`{path}`: "))).unwrap_or(&self.why);
        let why = why.replace("found its name", "this name is not valid").replace("an object with `secret`", "a secret");
        let mut why = match self.path.strip_prefix(&format!("{}.", field.path)) {
            Some(inner) => format!("`{inner}`: {why}"),
            None => why,
        };
        if let (Widget::Number(unit), Some(min), Some(max)) =
            (field.widget, field.schema["minimum"].as_i64(), field.schema["maximum"].as_i64())
            && unit != Unit::Count
        {
            let range = format!("{} to {}", unit.show(min), unit.show(max));
            why = why.replace(&format!("a whole number from {min} to {max}"), &range).replace(", or a ", ", as a ");
        }
        if field.widget == Widget::Time {
            let local = |part: &str| part.parse::<UnixMs>().map(|at| format!("{} {}", clock.when(at), clock.zone_words()));
            why = why.split('`').map(|part| local(part).unwrap_or_else(|_| part.to_owned())).collect::<Vec<_>>().join("`");
        }
        sentence(&why)
    }
}

/// Adds the capital letter and the full stop.
pub fn sentence(text: &str) -> String {
    capital(text) + if text.ends_with(['.', '?']) { "" } else { "." }
}

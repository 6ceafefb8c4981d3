//! The values that a parameter allows. A command gets a value exactly as it was given, so each type has only one spelling.

use std::sync::OnceLock;

use regex_lite::{Regex, RegexBuilder};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::lists::first_of_total;
use crate::{budget, form, limits};

/// The size of a compiled pattern. The time of a match is at most proportional to it, and to the length of the value.
const COMPILED_BYTES_MAX: usize = 64 * 1024;
/// An error names this many choices.
const CHOICES_SHOWN: usize = 12;

/// The type of the value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ParameterType {
    /// Any text that is not blank.
    #[default]
    Text,
    /// A whole number of 64 bits, without `+` and leading zeros.
    Integer,
    /// `true` or `false`.
    Boolean,
    /// A date such as 2027-12-25.
    Date,
}

/// The rule of a parameter. Its default is in `JobSpec::parameters`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ParameterRule {
    pub kind: ParameterType,
    pub is_required: bool,
    /// Empty: any value.
    pub choices: Vec<String>,
    pub pattern: Option<String>,
    pub description: Option<String>,
}

impl ParameterRule {
    /// Compiles the pattern for the first value, and keeps it for all others.
    pub(super) fn matcher(&self) -> impl Fn(&str) -> bool {
        let compiled = OnceLock::new();
        move |value| {
            let matches = |pattern: &str| {
                // A match can take milliseconds, and a request can have thousands of values.
                budget::end_if_unwanted();
                compiled.get_or_init(|| whole_match(pattern)).as_ref().is_ok_and(|pattern| pattern.is_match(value))
            };
            let has_type = match self.kind {
                ParameterType::Text => true,
                // A shell would read `010` as 8.
                ParameterType::Integer => value.parse::<i64>().is_ok_and(|number| number.to_string() == value),
                ParameterType::Boolean => value.parse::<bool>().is_ok(),
                ParameterType::Date => form::is_date(value),
            };
            has_type
                && (self.choices.is_empty() || self.choices.iter().any(|choice| choice == value))
                && self.pattern.as_deref().is_none_or(matches)
        }
    }

    pub(super) fn is_too_long(&self, value: &str) -> bool {
        self.pattern.is_some() && value.len() > limits::PATTERN_VALUE_BYTES_MAX
    }

    /// The allowed values in words.
    pub fn allowed(&self) -> String {
        if !self.choices.is_empty() {
            let choices = self.choices.iter().map(|choice| format!("`{choice}`"));
            return first_of_total(choices, CHOICES_SHOWN, self.choices.len());
        }
        let kind = match self.kind {
            ParameterType::Text if self.pattern.is_some() => "text",
            ParameterType::Text => "text that is not blank",
            ParameterType::Integer => "a whole number such as 42, without leading zeros",
            ParameterType::Boolean => "`true` or `false`",
            ParameterType::Date => "a date such as 2027-12-25",
        };
        self.pattern.as_ref().map_or_else(|| kind.to_owned(), |pattern| format!("{kind} with the pattern `{pattern}`"))
    }
}

pub(super) fn whole_match(pattern: &str) -> Result<Regex, regex_lite::Error> {
    budget::end_if_unwanted();
    let compile = |pattern: &str| RegexBuilder::new(pattern).size_limit(COMPILED_BYTES_MAX).build();
    // By itself first, because `a)|(b` would get out of the group.
    compile(pattern)?;
    // The line break ends a comment of the pattern, and is ignored otherwise.
    compile(&format!("\\A(?:{pattern}(?x)\n)\\z"))
}

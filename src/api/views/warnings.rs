//! The warnings in a response.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use chrono_flow_model::Warning;

/// The likely mistakes in one object.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Warnings {
    /// Likely mistakes, each as a text with its remedy and its code. Only if there are any. A job has them only in the response to
    /// a change.
    #[serde(default, rename = "warnings", skip_serializing_if = "Vec::is_empty")]
    pub texts: Vec<String>,
    /// The same for programs.
    #[serde(default, rename = "warning_details", skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<Warning>,
}

impl FromIterator<Warning> for Warnings {
    fn from_iter<All: IntoIterator<Item = Warning>>(all: All) -> Warnings {
        let details = Vec::from_iter(all);
        Warnings { texts: details.iter().map(Warning::to_string).collect(), details }
    }
}

/// The response to a change.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Saved{T}")]
pub struct Warned<T> {
    #[serde(flatten)]
    pub changed: T,
    #[serde(flatten)]
    pub warnings: Warnings,
}

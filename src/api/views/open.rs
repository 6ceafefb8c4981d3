//! A value of an enum in a response. A newer server may send values that this program does not know.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A value of `T`, or the name of an unknown one. In JSON, both are a text.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a name")]
pub enum Open<T> {
    Known(T),
    Unknown(String),
}

impl<T: Copy> Open<T> {
    pub fn known(&self) -> Option<T> {
        if let Open::Known(value) = self { Some(*value) } else { None }
    }
}

impl<T: PartialEq> PartialEq<T> for Open<T> {
    fn eq(&self, other: &T) -> bool {
        matches!(self, Open::Known(value) if value == other)
    }
}

/// The name in JSON.
impl<T: Serialize> fmt::Display for Open<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

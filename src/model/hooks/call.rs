//! One request to a hook, and its results.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::variants::variants;
use crate::{RunId, UnixMs};

/// It may contain the key, so it has no `Debug`.
#[derive(Clone, Default)]
pub struct Call {
    /// With names in lower case.
    pub headers: Vec<(String, String)>,
    /// From the query.
    pub key: Option<String>,
    pub body: Vec<u8>,
}

impl Call {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.trim()).filter(|value| !value.is_empty())
    }
}

/// The result of a call to a hook.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum CallResult {
    /// It starts a run.
    Accepted,
    /// The delivery was accepted before.
    Repeated,
    /// It does not meet `when`, or is a ping.
    Filtered,
    /// Its key, signature or timestamp is wrong.
    Unverified,
    /// Its body is too large.
    TooLarge,
    /// Its payload lacks a value, or has one that the job refuses.
    Invalid,
    /// It exceeds the rate, or too many deliveries wait.
    Limited,
    /// The hook has lost its job, or no longer fits it.
    Broken,
    /// The cluster could not confirm it. It may have been accepted.
    Unavailable,
}

impl CallResult {
    pub const ALL: [CallResult; 9] = variants();

    pub fn name(self) -> &'static str {
        match self {
            CallResult::Accepted => "accepted",
            CallResult::Repeated => "repeated",
            CallResult::Filtered => "filtered",
            CallResult::Unverified => "unverified",
            CallResult::TooLarge => "too_large",
            CallResult::Invalid => "invalid",
            CallResult::Limited => "limited",
            CallResult::Broken => "broken",
            CallResult::Unavailable => "unavailable",
        }
    }

    pub fn because(self, reason: impl ToString) -> Refused {
        Refused { result: self, reason: reason.to_string() }
    }
}

impl fmt::Display for CallResult {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallResult::Accepted | CallResult::Repeated | CallResult::Filtered => out.write_str(self.name()),
            _ => write!(out, "refused ({})", self.name().replace('_', " ")),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refused {
    pub result: CallResult,
    pub reason: String,
}

/// The response to a call that is not refused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HookAnswer {
    /// `accepted`, `repeated` or `filtered`.
    pub result: CallResult,
    /// The run of the delivery.
    pub run_id: Option<RunId>,
    /// The reason why the call is filtered.
    pub reason: Option<String>,
}

/// The calls to a hook with one result.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CallCount {
    /// Their result.
    pub result: CallResult,
    /// Their number.
    pub count: u64,
    /// The time of the last one.
    pub last_at: UnixMs,
    /// The reason why the last one was filtered or refused.
    pub last_reason: Option<String>,
}

impl CallCount {
    /// Keeps the list in the order of the results.
    pub fn add_to(self, counts: &mut Vec<CallCount>) {
        match counts.binary_search_by_key(&self.result, |it| it.result) {
            Ok(place) if counts[place].last_at > self.last_at => counts[place].count += self.count,
            Ok(place) => counts[place] = CallCount { count: counts[place].count + self.count, ..self },
            Err(place) => counts.insert(place, self),
        }
    }
}

impl fmt::Display for CallCount {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.count, self.result)
    }
}

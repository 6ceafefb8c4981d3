//! The doubts that stop a repair (PROTOCOL K8). This is their only list.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::advice::Advice;

/// A reason why a repair could do work twice, or build on work that is gone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Doubt {
    /// The kind of doubt, for programs.
    pub code: DoubtCode,
    /// One sentence for people.
    pub text: String,
    /// The commands that go on from here, each with the case in which it is right.
    pub ways_out: Vec<Advice>,
}

/// The kind of a doubt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DoubtCode {
    /// A command was lost with its worker, and may still run or have finished.
    MayStillRun,
    /// Another run may have done the work, or the record can't say.
    MayBeDone,
    /// The repair would keep work or values that may be gone.
    MayBeGone,
}

//! The note that the rule of a step has refused the values of a hook or a timer in another folder.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{JobId, JobSpec, UnixMs};

/// A format. It has neither the rule nor the value.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StepRefusal {
    pub step: JobId,
    /// None if the step needs a value that it did not get. Only the readers of the step may know that name.
    pub parameter: Option<String>,
    pub at: UnixMs,
    rules_hash: String,
}

impl StepRefusal {
    pub fn new(step: JobId, spec: &JobSpec, parameter: Option<String>, at: UnixMs) -> StepRefusal {
        StepRefusal { step, parameter, at, rules_hash: rules_hash(spec) }
    }

    /// Whether this version of the step has the rules that have refused the value.
    pub fn is_by_rules_of(&self, spec: &JobSpec) -> bool {
        self.rules_hash == rules_hash(spec)
    }
}

fn rules_hash(spec: &JobSpec) -> String {
    hex::encode(Sha256::digest(serde_json::to_vec(&spec.declared()).unwrap_or_default()))
}

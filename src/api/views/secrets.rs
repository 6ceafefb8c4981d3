//! The bodies of `/secrets`. No response has a value.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use chrono_flow_model::UnixMs;
use chrono_flow_model::limits::ENV_BYTES_MAX;
use chrono_flow_model::text::lists::first_of_total;

/// The new value of a secret.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = serde_json::json!({"value": "correct horse"}))]
pub struct SecretValue {
    /// The text that commands get, exactly as it is given.
    #[schemars(length(min = 1), extend("x-secret" = true, "x-max-bytes" = ENV_BYTES_MAX))]
    pub value: String,
}

/// A stored secret, without its value.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SecretInfo {
    /// The folder and the name.
    pub path: String,
    /// When its value was last set.
    pub changed_at: UnixMs,
    /// The author of that change.
    pub changed_by: String,
    /// The jobs that name it and have no nearer stored secret, as far as the caller may see them. At most 100.
    pub jobs: Vec<String>,
    /// The number of these jobs.
    pub job_count: usize,
    /// The notification targets that name it. `heartbeat_url` stands for that setting.
    pub targets: Vec<String>,
}

impl SecretInfo {
    pub const JOBS_MAX: usize = 100;

    /// Its first users, for people. Empty if it has none.
    pub fn users_in_words(&self) -> String {
        const NAMED_MAX: usize = 5;
        let all = self.jobs.iter().cloned().chain(self.targets.iter().map(|name| format!("target {name}")));
        first_of_total(all, NAMED_MAX, self.job_count + self.targets.len())
    }
}

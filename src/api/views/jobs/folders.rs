//! Folders, their settings, and the use of their policies.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::views::fields::field;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::{Folder, FolderInfo, Policy, WorkerId};

/// The settings of a folder.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"pause": {"reason": "the bank is closed", "until": "2027-01-04T08:00:00Z"}}))]
pub struct FolderSettings {
    #[serde(flatten)]
    pub folder: Folder,
    /// The limits for all jobs in and below the folder. Only admins change them. null removes them. Without this field, they stay.
    pub policy: Option<Policy>,
}

/// A folder in a list.
#[derive(Serialize, JsonSchema)]
pub struct FolderListed {
    #[serde(flatten)]
    pub folder: FolderInfo,
    /// The pause does not come from a file, so `apply` leaves it. Only with `?pause_origin=true`, and only if it is true.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused_by_hand: bool,
}

impl FolderListed {
    pub fn new(folder: FolderInfo, has_origin: bool) -> FolderListed {
        FolderListed { is_paused_by_hand: has_origin && folder.is_paused_by_hand, folder }
    }
}

/// The response to a change of a folder.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct FolderChanged<Info = FolderInfo> {
    #[serde(flatten)]
    pub folder: Info,
    /// The one-time jobs that lose their run by a new pause, and likely mistakes in a policy. Only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The policy of a folder, and its use.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PolicyInfo {
    /// The path of the folder.
    pub folder: String,
    /// The limits that an admin has set.
    pub policy: Policy,
    /// The jobs that count against `jobs_max`.
    pub jobs: u64,
    /// The timers and deliveries that count against `timers_max`.
    pub timers: u64,
    /// The runs that count against `runs_max`. null: this policy has none.
    pub runs: Option<u64>,
    /// The connected workers that this policy and those above it allow, with their labels. null: this policy has no `workers`.
    pub workers: Option<BTreeMap<WorkerId, BTreeMap<String, String>>>,
    /// The workers that match only by labels that they have given themselves. They get no runs of the folder.
    pub ungranted_workers: Vec<WorkerId>,
}

/// A limit of a policy.
pub struct Limit {
    pub field: &'static str,
    pub max: i64,
    /// None if nothing counts against it.
    pub used: Option<u64>,
}

impl Limit {
    pub fn is_reached(&self) -> bool {
        self.used.is_some_and(|used| used as i64 >= self.max)
    }
}

impl PolicyInfo {
    pub fn covers(&self, job: &str) -> bool {
        lies_in(job, &self.folder)
    }

    pub fn allows(&self, worker: &WorkerId) -> bool {
        self.workers.as_ref().is_none_or(|workers| workers.contains_key(worker))
    }

    pub fn limits(&self) -> impl Iterator<Item = Limit> {
        let Policy { runs_max, jobs_max, timers_max, priority_max, workers: _ } = self.policy;
        let all = [
            (field!(Policy, runs_max), runs_max.map(i64::from), self.runs),
            (field!(Policy, jobs_max), jobs_max.map(i64::from), Some(self.jobs)),
            (field!(Policy, timers_max), timers_max.map(i64::from), Some(self.timers)),
            (field!(Policy, priority_max), priority_max.map(i64::from), None),
        ];
        all.into_iter().filter_map(|(field, max, used)| Some(Limit { field, max: max?, used }))
    }
}

/// For example `team=a, zone=eu`.
pub fn selector_in_words(selector: &BTreeMap<String, String>) -> String {
    Vec::from_iter(selector.iter().map(|(name, value)| format!("{name}={value}"))).join(", ")
}

/// For example `workers.team=a runs_max=4`, as `folder policy` takes it.
pub fn policy_in_words(policy: &Policy) -> String {
    let unused = PolicyInfo { policy: policy.clone(), ..PolicyInfo::default() };
    let workers = policy.workers.iter().map(|(name, value)| format!("workers.{name}={value}"));
    Vec::from_iter(workers.chain(unused.limits().map(|limit| format!("{}={}", limit.field, limit.max)))).join(" ")
}

/// Why a policy refuses a job. The server and a dry run use the same words.
pub struct Refusal {
    pub cause: String,
    pub advice: &'static str,
}

impl Refusal {
    pub fn folder_full(folder: &str, max: u32) -> Refusal {
        let cause = format!("the folder `{folder}` has no room for another job: its policy has `jobs_max` {max}");
        Refusal { cause, advice: "Delete a job, or ask an admin for a higher limit" }
    }

    pub fn priority_too_high(folder: &str, max: i32) -> Refusal {
        let cause = format!("`priority` is too high for the folder `{folder}`: its policy has `priority_max` {max}");
        Refusal { cause, advice: "Lower it, or ask an admin for a higher limit" }
    }
}

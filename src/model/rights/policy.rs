//! The limits that an admin sets for a folder, and the users that the owner of a worker gives to folders. Pure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::jobs::folder::lies_in;
use crate::limits;

/// The limits of a folder and its subfolders. Only admins set them. If several folders of a job have a policy, all of them apply.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Policy {
    /// Jobs run only on workers with these labels. Only names and labels that an admin has granted count.
    #[schemars(schema_with = "crate::jobs::spec::labels")]
    pub workers: BTreeMap<String, String>,
    /// How many runs may be at workers at once. null: no limit.
    #[schemars(range(min = 1))]
    pub runs_max: Option<u32>,
    /// How many jobs the folder may have. null: no limit.
    pub jobs_max: Option<u32>,
    /// How many timers the folder may have. null: no limit.
    pub timers_max: Option<u32>,
    /// The highest `priority` of a job. null: no limit.
    #[schemars(range(min = 0, max = limits::PRIORITY_MAX))]
    pub priority_max: Option<i32>,
}

/// The users that a worker runs commands as. A format.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Accounts {
    /// The user of all commands if there are no rules.
    pub own: String,
    /// `--run-as`: folders and their users. The empty folder applies to all jobs.
    pub rules: Vec<(String, String)>,
}

impl Accounts {
    /// The users among which a job with this name can choose.
    pub fn users_of(&self, job: &str) -> impl Iterator<Item = &str> {
        let folder = ruling_folder(&self.rules, job);
        let of_folder = self.rules.iter().filter(move |(of, _)| Some(of.as_str()) == folder).map(|(_, user)| user.as_str());
        of_folder.chain(self.rules.is_empty().then_some(self.own.as_str()))
    }

    /// Whether the worker has a user for a job with this name and this `user`.
    pub fn serve(&self, job: &str, wanted: Option<&str>) -> bool {
        self.users_of(job).any(|user| wanted.is_none_or(|wanted| wanted == user))
    }
}

/// The longest folder in the rules of `--run-as` that contains the job.
pub fn ruling_folder<'a, U>(rules: &'a [(String, U)], job: &str) -> Option<&'a str> {
    let folders = rules.iter().map(|(folder, _)| folder.as_str());
    folders.filter(|folder| folder.is_empty() || lies_in(job, folder)).max_by_key(|folder| folder.len())
}

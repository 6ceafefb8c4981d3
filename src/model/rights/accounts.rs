//! The users that the owner of a worker gives to folders. Pure.

use serde::{Deserialize, Serialize};

use crate::jobs::folder::lies_in;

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

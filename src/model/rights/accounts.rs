//! The users and containers that the owner of a worker gives to folders. Pure.

use serde::{Deserialize, Serialize};

use crate::JobSpec;
use crate::containers::ContainerRules;
use crate::jobs::folder::ruling_folder;

/// The users that a worker runs commands as. A format.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Accounts {
    /// The user of all commands if there are no rules.
    pub own: String,
    /// `--run-as`: folders and their users. The empty folder applies to all jobs.
    pub rules: Vec<(String, String)>,
    /// None without `--containers`.
    pub containers: Option<ContainerRules>,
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

    /// Whether the worker runs jobs without a container. As the worker's own user, they could reach its socket or its token.
    pub fn run_commands(&self) -> bool {
        self.containers.is_none() || !self.rules.is_empty()
    }

    /// The error says why `--containers`, or the lack of it, keeps the job from this worker.
    pub fn check_containers(&self, job: &JobSpec) -> Result<(), String> {
        match (&job.container, &self.containers) {
            (Some(container), Some(rules)) => rules.check(job, container),
            (Some(_), None) => Err("the job has a `container`, but the worker was started without --containers".into()),
            (None, _) if self.run_commands() => Ok(()),
            (None, _) => Err("the job has no `container`. A worker with --containers runs other jobs only as the users of --run-as".into()),
        }
    }
}

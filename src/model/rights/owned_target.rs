//! The limits of a target that belongs to the owners of a folder. Pure.

use crate::jobs::folder::{common_folder, is_within, lies_in};
use crate::secrets::places;
use crate::{EnvValue, Misfit, Target, limits};

#[doc(hidden)]
impl Target {
    /// Refuses folders and jobs outside of `owner`, and secrets with a path.
    pub fn check_owner(&self) -> Result<(), Misfit> {
        let Some(owner) = &self.owner else { return Ok(()) };
        let allowed = |what: &str| format!("{what} within `{owner}`, because the target belongs to the owners of this folder");
        if self.folders.is_empty() {
            return Err(Misfit::value("folders", "no folder", allowed("folders")));
        }
        if let Some(folder) = self.folders.iter().find(|folder| !is_within(folder, owner)) {
            return Err(Misfit::value("folders", format!("`{folder}`"), allowed("folders")));
        }
        for (field, value) in [("url", &self.url), ("key", &self.key)] {
            if let Some(EnvValue::Secret(path)) = value
                && path.contains('/')
            {
                return Err(Misfit::value(format!("{field}.secret"), format!("`{path}`"), allowed("the bare name of a secret")));
            }
        }
        match self.job.as_ref().filter(|job| !lies_in(job, owner)) {
            Some(job) => Err(Misfit::value("job", format!("`{job}`"), allowed("a job"))),
            None => Ok(()),
        }
    }

    /// Keeps the owner while messages go where the owner has said. Otherwise an admin who saves a target would lift its limits unawares.
    pub fn with_owner_of(self, old: Option<&Target>) -> Target {
        let kept = old.filter(|old| old.url == self.url && old.job == self.job && (self.url.is_some() || old.key == self.key));
        Target { owner: self.owner.or_else(|| kept?.owner.clone()), ..self }
    }

    /// The paths at which the target looks for a stored secret, the nearest first. That of an admin names the whole path.
    pub fn secret_paths(&self, name: &str) -> Vec<String> {
        let Some(owner) = &self.owner else { return vec![name.to_owned()] };
        let folder = common_folder(&Vec::from_iter(self.folders.iter().map(Box::as_ref))).unwrap_or(owner);
        places(&format!("{folder}/{name}"), name).filter(|path| lies_in(path, owner)).collect()
    }

    /// Refuses the target if the others have reached its limit. Admins have one limit, and each top folder has its own.
    pub fn check_room<'a>(&self, others: impl Iterator<Item = &'a Target>) -> Result<(), String> {
        let count = others.filter(|other| other.team() == self.team()).count();
        match self.team() {
            None if count >= limits::TARGETS_MAX => Err(format!("there are already {count} targets, which is the limit. Delete some")),
            Some(team) if count >= limits::TEAM_TARGETS_MAX => {
                Err(format!("the owners of `{team}` already have {count} targets, which is the limit. Delete some"))
            }
            _ => Ok(()),
        }
    }

    fn team(&self) -> Option<&str> {
        self.owner.as_deref()?.split('/').next()
    }
}

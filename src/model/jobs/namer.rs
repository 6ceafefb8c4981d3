//! The jobs, folders and rules that name notification targets, and which of them a target serves. Pure.

use std::fmt;

use crate::{DeliveryState, Target};

use super::folder::lies_in;

/// How many of the namers of a target are listed. Further ones are counted.
const LISTED_MAX: usize = 20;

/// Something that names a target.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Namer {
    Job(Box<str>),
    Folder(Box<str>),
    AllJobs,
    Cluster,
}

/// Some namers, and the number of all.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Namers {
    pub first: Vec<Namer>,
    pub count: usize,
}

impl Target {
    /// Whether the target takes messages about the job with this name.
    pub fn serves_job(&self, name: &str) -> bool {
        self.folders.is_empty() || self.folders.iter().any(|folder| lies_in(name, folder))
    }

    /// Whether the target takes all messages of this namer. Those about the cluster go to any target of an admin.
    pub fn serves(&self, namer: &Namer) -> bool {
        match namer {
            Namer::Job(name) => self.serves_job(name),
            Namer::Folder(path) => self.serves_job(path) || self.folders.contains(path),
            Namer::AllJobs => self.folders.is_empty(),
            Namer::Cluster => self.owner.is_none(),
        }
    }

    /// For example ``limited to the folders `billing`, `shop` ``.
    pub fn limit_in_words(&self) -> String {
        let folders: Vec<String> = self.folders.iter().map(|folder| format!("`{folder}`")).collect();
        format!("limited to the {} {}", if folders.len() == 1 { "folder" } else { "folders" }, folders.join(", "))
    }
}

/// The names that a change adds. Only they are checked, so that a name that has lost its target blocks no other change.
pub fn added<'a>(new: Option<&'a [Box<str>]>, old: Option<&[Box<str>]>) -> Vec<&'a str> {
    new.unwrap_or_default().iter().filter(|name| !old.unwrap_or_default().contains(name)).map(|name| &**name).collect()
}

impl Namer {
    /// The target with this name, if it is among `targets` and serves this namer. Otherwise the reason.
    pub fn choose<'a>(&self, name: &str, targets: &'a [(String, Target, DeliveryState)]) -> Result<&'a Target, String> {
        match targets.iter().find(|(known, ..)| known == name) {
            Some((_, target, _)) if target.serves(self) => Ok(target),
            Some((_, target, _)) => Err(format!("{self} can't name the target `{name}`, which is {}", target.limit_in_words())),
            None => {
                let serving = targets.iter().filter(|(_, target, _)| target.serves(self));
                let known: Vec<String> = serving.map(|(name, ..)| format!("`{name}`")).collect();
                let advice = match known.is_empty() {
                    true => "create it with `chrono-flow target set`".to_owned(),
                    false => format!("allowed: {}", known.join(", ")),
                };
                Err(format!("there is no notification target `{name}`; {advice}"))
            }
        }
    }
}

impl fmt::Display for Namer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Namer::Job(name) => write!(f, "the job `{name}`"),
            Namer::Folder(path) => write!(f, "the folder `{path}`"),
            Namer::AllJobs => f.write_str("the rule for all jobs"),
            Namer::Cluster => f.write_str("the rule for the cluster"),
        }
    }
}

impl Namers {
    /// One text for each listed namer, and one for all others.
    pub fn in_words(&self) -> Vec<String> {
        let more = (self.count > self.first.len()).then(|| format!("{} more", self.count - self.first.len()));
        self.first.iter().map(Namer::to_string).chain(more).collect()
    }
}

impl FromIterator<Namer> for Namers {
    fn from_iter<T: IntoIterator<Item = Namer>>(namers: T) -> Namers {
        let mut namers = namers.into_iter().fuse();
        let first: Vec<Namer> = namers.by_ref().take(LISTED_MAX).collect();
        Namers { count: first.len() + namers.count(), first }
    }
}

impl fmt::Display for Namers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.in_words().join(", "))
    }
}

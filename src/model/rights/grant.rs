//! A role on everything, on a folder, or on one job. Pure.
//!
//! Older programs ignore `job`, and take a missing `folder` for everything. So a stored grant on a job also has the folder `job://NAME`.
//! That is no path: for them it covers nothing, and they refuse to write it.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::jobs::folder::lies_in;
use crate::{JobId, limits};

use super::role::Role;

const OF_JOB: &str = "job://";

/// A role on a folder and its subfolders, or on one job.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The role.
    pub role: Role,
    /// The path of the folder. null: all folders, or only `job`. For a job, responses have `job://` and its name here.
    #[serde(default)]
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX + OF_JOB.len()))]
    pub folder: Option<Box<str>>,
    /// The id of one job. A request may have its name. The grant ends when the job moves to another folder, or is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "id_or_name")]
    pub job: Option<GrantedJob>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum GrantedJob {
    Id(JobId),
    /// Only in requests and documents.
    Name(Box<str>),
}

/// It refuses null, because a script that has failed to find the id must not get a role on everything.
fn id_or_name(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": ["integer", "string"], "minimum": 1, "minLength": 1, "maxLength": limits::NAME_CHARS_MAX})
}

/// The objects that a grant covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reach<'a> {
    Everything,
    Folder(&'a str),
    /// With its name.
    Job(JobId, &'a str),
    /// The server has not looked up the job.
    Nothing,
}

impl Grant {
    /// None is for everything.
    pub fn on_folder(role: Role, folder: Option<&str>) -> Grant {
        Grant { role, folder: folder.map(Into::into), job: None }
    }

    /// The stored form.
    pub fn on_job(role: Role, id: JobId, name: &str) -> Grant {
        Grant { role, folder: Some(format!("{OF_JOB}{name}").into()), job: Some(GrantedJob::Id(id)) }
    }

    /// The form for requests and documents.
    pub fn on_job_named(role: Role, name: &str) -> Grant {
        Grant { role, folder: None, job: Some(GrantedJob::Name(name.into())) }
    }

    pub fn reach(&self) -> Reach<'_> {
        match (&self.job, self.folder.as_deref()) {
            (None, None) => Reach::Everything,
            (None, Some(folder)) => Reach::Folder(folder),
            (Some(GrantedJob::Id(id)), Some(folder)) => folder.strip_prefix(OF_JOB).map_or(Reach::Nothing, |name| Reach::Job(*id, name)),
            (Some(_), _) => Reach::Nothing,
        }
    }

    /// Whether only a cluster of `level::TEAMS` can store it.
    #[doc(hidden)]
    pub fn is_of_teams(&self) -> bool {
        self.job.is_some() || !Role::ALL.contains(&self.role)
    }
}

/// For example `editor on billing`.
impl fmt::Display for Grant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let place = if self.reach() == Reach::Nothing { "one job".to_owned() } else { place_in_words(self.folder.as_deref()) };
        write!(out, "{} on {place}", self.role.name())
    }
}

/// Words for the `folder` of a stored grant.
pub fn place_in_words(folder: Option<&str>) -> String {
    let folder = folder.unwrap_or("everything");
    folder.strip_prefix(OF_JOB).map_or_else(|| folder.to_owned(), |name| format!("the job {name}"))
}

/// Whether the `folder` of a stored grant covers the job with this name.
pub fn covers(folder: &str, job: &str) -> bool {
    lies_in(job, folder) || folder.strip_prefix(OF_JOB) == Some(job)
}

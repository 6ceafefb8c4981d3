//! Rights: roles on folders. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::jobs::folder::lies_in;
use crate::limits;
use crate::variants::variants;

/// A role. Each role includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// See jobs without their secrets, runs and their output.
    Viewer,
    /// Also run jobs, cancel runs, and pause jobs and folders.
    Operator,
    /// Also create, change and delete jobs, and see their secrets.
    Editor,
    /// Also manage tokens, workers and controllers. Only for all folders.
    Admin,
}

impl Role {
    pub const ALL: [Role; Role::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::Operator => "operator",
            Role::Editor => "editor",
            Role::Admin => "admin",
        }
    }
}

/// A role on a folder and its subfolders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The role.
    pub role: Role,
    /// The path of the folder. null: all folders.
    #[serde(default)]
    #[schemars(length(min = 1, max = limits::NAME_CHARS_MAX))]
    pub folder: Option<Box<str>>,
}

/// All rights of a caller.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rights(Vec<Grant>);

impl Rights {
    pub fn of(grants: Vec<Grant>) -> Rights {
        Rights(grants)
    }

    pub fn into_grants(self) -> Vec<Grant> {
        self.0
    }

    /// The rights to do everything.
    pub fn all() -> Rights {
        Rights(vec![Grant { role: Role::Admin, folder: None }])
    }

    /// The role on a job with this name.
    pub fn on_job(&self, name: &str) -> Option<Role> {
        self.best(|folder| lies_in(name, folder))
    }

    /// The role on a folder.
    pub fn on_folder(&self, path: &str) -> Option<Role> {
        self.best(|folder| path == folder || lies_in(path, folder))
    }

    /// Whether the pauses of a folder are visible. Those of the folders above count too, because they stop the visible jobs.
    pub fn sees_pauses_of(&self, path: &str) -> bool {
        self.overlap(path)
    }

    /// Whether there is a role on a folder, or on a part of it.
    pub fn overlap(&self, path: &str) -> bool {
        self.on_folder(path).is_some() || self.best(|folder| lies_in(folder, path)).is_some()
    }

    /// The role on all folders.
    pub fn everywhere(&self) -> Option<Role> {
        self.best(|_| false)
    }

    /// The highest role on any folder.
    pub fn somewhere(&self) -> Option<Role> {
        self.best(|_| true)
    }

    /// The folders with rights. None for all folders.
    pub fn folders(&self) -> Option<Vec<&str>> {
        self.0.iter().map(|grant| grant.folder.as_deref()).collect()
    }

    fn best(&self, covers: impl Fn(&str) -> bool) -> Option<Role> {
        let grants = self.0.iter().filter(|grant| grant.folder.as_deref().is_none_or(&covers));
        grants.map(|grant| grant.role).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_viewer_sees_no_pauses_of_other_folders() {
        let rights = Rights::of(vec![Grant { role: Role::Viewer, folder: Some("a/b".into()) }]);
        assert_eq!(["a", "a/b", "a/b/c", "a/bc", "b"].map(|path| rights.sees_pauses_of(path)), [true, true, true, false, false]);
    }

    #[test]
    fn a_role_applies_only_within_its_folder() {
        let on = |role, folder: &str| Grant { role, folder: Some(folder.into()) };
        let rights = Rights::of(vec![on(Role::Viewer, "a"), on(Role::Editor, "a/b")]);
        let of_jobs = ["a/x", "a/b/x", "a/b", "a", "ab/x", "x"].map(|name| rights.on_job(name));
        assert_eq!(of_jobs, [Some(Role::Viewer), Some(Role::Editor), Some(Role::Viewer), None, None, None]);
        assert_eq!(["a", "a/b", "a/b/c", "b"].map(|path| rights.on_folder(path).is_some()), [true, true, true, false]);
        assert_eq!((rights.everywhere(), rights.somewhere()), (None, Some(Role::Editor)));
        assert_eq!((Rights::all().everywhere(), Rights::default().somewhere()), (Some(Role::Admin), None));
    }
}

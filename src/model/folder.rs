//! Folders. The name of a job is a path, and a folder exists as soon as it has a job. The settings of a folder apply to everything in it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Notify, UnixMs, limits};

/// The settings of a folder.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"pause": {"reason": "the bank is closed", "until": "2027-01-04T08:00:00Z"}}))]
pub struct Folder {
    /// The pause of the folder. Its jobs don't start. null: not paused.
    pub pause: Option<Pause>,
    /// The notifications for the jobs in the folder.
    pub notify: Notify,
}

/// A pause of a folder.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Pause {
    /// The reason for the pause, for people.
    #[schemars(extend("x-max-bytes" = limits::DESCRIPTION_BYTES_MAX))]
    pub reason: Option<Box<str>>,
    /// When the pause ends. null: when somebody resumes the folder.
    pub until: Option<UnixMs>,
}

/// A folder as the server returns it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
pub struct FolderInfo {
    /// The path of the folder, without a slash at the end.
    pub path: String,
    /// The number of jobs in the folder and its subfolders.
    pub jobs: u64,
    /// The pause of the folder. null: not paused.
    pub pause: Option<Pause>,
    /// The notification rules for the jobs in the folder.
    pub notify: Notify,
}

/// The pause that applies to a job.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
pub struct PausedBy {
    /// The paused folder.
    pub folder: String,
    /// The reason for the pause, for people.
    pub reason: Option<Box<str>>,
    /// When the pause ends. null: when somebody resumes the folder.
    pub until: Option<UnixMs>,
}

/// The folders that contain a job, the innermost first.
pub fn folders_of(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(name.rsplit_once('/'), |(folder, _)| folder.rsplit_once('/')).map(|(folder, _)| folder)
}

/// Whether a job is in a folder or its subfolders.
pub fn lies_in(name: &str, folder: &str) -> bool {
    name.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_lies_in_every_folder_of_its_path() {
        assert_eq!(folders_of("a/b/c").collect::<Vec<_>>(), ["a/b", "a"]);
        assert_eq!(folders_of("a").count(), 0);
        for folder in folders_of("a/b/c") {
            assert!(lies_in("a/b/c", folder));
        }
        assert!(!lies_in("ab/c", "a") && !lies_in("a", "a") && !lies_in("a/b", "a/b"));
    }
}

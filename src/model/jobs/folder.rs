//! Folders. The name of a job is a path, and a folder exists as soon as it has a job. The settings of a folder apply to everything in it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Notify, UnixMs, limits};

/// The settings of a folder.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"pause": {"reason": "the bank is closed", "until": "2027-01-04T08:00:00Z"}}))]
pub struct Folder {
    /// The pause of the folder. Its jobs don't start. null: not paused.
    pub pause: Option<Pause>,
    /// The notifications for the jobs in the folder.
    pub notify: Notify,
    /// The pause does not come from a file, so `apply` leaves it. Only the server sets this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(skip)]
    pub is_paused_by_hand: bool,
}

impl Folder {
    /// The folder with this pause. One that it already has keeps its origin.
    #[doc(hidden)]
    pub fn with_pause(self, pause: Option<Pause>, is_by_hand: bool) -> Folder {
        let is_paused_by_hand = pause.is_some() && if pause == self.pause { self.is_paused_by_hand } else { is_by_hand };
        Folder { pause, is_paused_by_hand, ..self }
    }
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

/// The limits of a folder and its subfolders. Only admins set them. If several folders of a job have a policy, all of them apply.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Policy {
    /// Jobs run only on workers with these labels. Only names and labels that an admin has granted count.
    #[schemars(schema_with = "crate::jobs::spec::labels")]
    pub workers: BTreeMap<String, String>,
    /// The maximum number of runs at workers at once. null: no limit.
    #[schemars(range(min = 1))]
    pub runs_max: Option<u32>,
    /// The maximum number of jobs in the folder. null: no limit.
    pub jobs_max: Option<u32>,
    /// The maximum number of timers in the folder. null: no limit.
    pub timers_max: Option<u32>,
    /// The highest `priority` of a job. null: no limit.
    #[schemars(range(min = 0, max = limits::PRIORITY_MAX))]
    pub priority_max: Option<i32>,
}

/// A folder as the server returns it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
pub struct FolderInfo {
    /// The path of the folder, without a slash at the end.
    pub path: String,
    /// The number of jobs in the folder and its subfolders.
    pub jobs: u64,
    /// The pause of the folder. null: not paused.
    pub pause: Option<Pause>,
    /// The notification rules for the jobs in the folder.
    pub notify: Notify,
    /// The limits that an admin has set for the folder. Only if there are any, and in a list only with `?policy=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<Policy>,
    /// Not in responses unless it is asked for, because older clients would export it.
    #[serde(skip)]
    pub is_paused_by_hand: bool,
}

/// The pause that applies to a job.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PausedBy {
    /// The paused folder.
    pub folder: String,
    /// The reason for the pause, for people.
    pub reason: Option<Box<str>>,
    /// When the pause ends. null: when somebody resumes the folder.
    pub until: Option<UnixMs>,
}

/// Whether a name is a path: none of its parts is blank. Other names, such as `/usr/bin/backup` or `https://x/ping`, lie in no folder.
pub fn is_path(name: &str) -> bool {
    name.split('/').all(|part| !part.trim().is_empty())
}

/// The folder of a job, and the rest of its name. The folder is empty if the job lies in none.
pub fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('/').filter(|_| is_path(name)).unwrap_or(("", name))
}

/// The folders that contain a job, the innermost first.
pub fn folders_of(name: &str) -> impl Iterator<Item = &str> {
    let innermost = Some(split(name).0).filter(|folder| !folder.is_empty());
    std::iter::successors(innermost, |folder| Some(folder.rsplit_once('/')?.0))
}

/// The outermost folder of a job. Empty if it lies in none.
pub fn top_of(name: &str) -> &str {
    folders_of(name).last().unwrap_or_default()
}

/// Whether a job is in a folder or its subfolders.
pub fn lies_in(name: &str, folder: &str) -> bool {
    name.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/')) && is_path(name)
}

/// Whether a path is this folder or one of its subfolders.
pub fn is_within(path: &str, folder: &str) -> bool {
    path == folder || lies_in(path, folder)
}

/// The innermost folder within which all these folders are.
pub fn common_folder<'a>(paths: &[&'a str]) -> Option<&'a str> {
    let first = *paths.first()?;
    std::iter::once(first).chain(folders_of(first)).find(|folder| paths.iter().all(|path| is_within(path, folder)))
}

/// The longest folder in the rules of a worker that contains the job.
pub fn ruling_folder<'a, U>(rules: &'a [(String, U)], job: &str) -> Option<&'a str> {
    let folders = rules.iter().map(|(folder, _)| folder.as_str());
    folders.filter(|folder| folder.is_empty() || lies_in(job, folder)).max_by_key(|folder| folder.len())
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

    #[test]
    fn a_name_with_a_blank_part_lies_in_no_folder() {
        for name in ["/usr/bin/backup", "https://x/ping", "a/", "a//b", "a/b//c", "a/ /b", "/"] {
            assert_eq!((split(name), folders_of(name).count()), (("", name), 0));
            assert!(["", "a", "a/b", "/usr", "https:"].iter().all(|folder| !lies_in(name, folder)), "{name}");
        }
    }
}

//! Finds the stored spelling of a job's name or a folder's path that was typed in another Unicode form. Pure.
//!
//! The ledger compares names byte by byte. So requests change a typed name to the stored one before they use it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use chrono_flow_ledger::{Jobs, Ledger};
use chrono_flow_model::jobs::folder::{folders_of, split};
use chrono_flow_model::text::alike::{composed, meant, same};

/// The stored names that look like a typed name or one of its folders.
#[derive(Default, Debug)]
pub struct Spellings {
    pub jobs: Vec<String>,
    pub folders: Vec<String>,
}

impl Spellings {
    /// The path of the folder that a user means. The parts are matched from the outside in, so a folder that exists as typed is never left
    /// for its twin.
    pub fn of_folder(&self, typed: &str) -> String {
        let mut parts = typed.split('/');
        let first = meant_in("", parts.next().unwrap_or_default(), &self.folders);
        parts.fold(first, |parent, part| meant_in(&format!("{parent}/"), part, &self.folders))
    }

    /// The name of the job that a user means. If there is none, the name that a new job gets.
    pub fn of_job(&self, typed: &str) -> String {
        match split(typed) {
            ("", name) => meant_in("", name, &self.jobs),
            (folder, own) => meant_in(&format!("{}/", self.of_folder(folder)), own, &self.jobs),
        }
    }
}

/// `parent` is empty, or ends with a slash.
fn meant_in(parent: &str, typed: &str, stored: &[String]) -> String {
    format!("{parent}{}", meant(typed, stored.iter().filter_map(|path| path.strip_prefix(parent))))
}

/// The number of jobs that use a spelling, by its composed form and the spelling itself.
type Uses = BTreeMap<(String, String), i64>;

/// The names of all jobs and of their folders, except those in ASCII.
#[derive(Default)]
pub struct SpellingIndex {
    of: Jobs,
    jobs: Uses,
    folders: Uses,
}

impl SpellingIndex {
    pub fn look_up(&mut self, ledger: &Ledger, typed: &str) -> Spellings {
        self.update(ledger);
        let paths: Vec<&str> = with_folders(typed).collect();
        // These folders may have no jobs.
        let with_settings = ledger.folder_paths().flat_map(with_folders).filter(|stored| paths.iter().any(|path| same(stored, path)));
        let folders = paths.iter().flat_map(|path| stored(&self.folders, path)).chain(with_settings.map(str::to_owned));
        Spellings { jobs: stored(&self.jobs, typed), folders: folders.collect() }
    }

    /// Only looks at jobs that were changed.
    fn update(&mut self, ledger: &Ledger) {
        for id in ledger.changed_since(&self.of) {
            for (job, change) in [(ledger.packed_job(id), 1), (self.of.get(&id), -1)] {
                let Some(name) = job.map(|job| job.head().name) else { continue };
                count(&mut self.jobs, name, change);
                folders_of(name).for_each(|folder| count(&mut self.folders, folder, change));
            }
        }
        self.of = ledger.all_jobs().clone();
    }
}

/// A path and the folders above it. Leaves out those in ASCII.
fn with_folders(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |path| Some(path.rsplit_once('/')?.0)).take_while(|path| !path.is_ascii())
}

fn stored(uses: &Uses, typed: &str) -> Vec<String> {
    let key = composed(typed);
    let found = uses.range((key.clone(), String::new())..).take_while(|((other, _), _)| *other == key);
    found.map(|((_, spelling), _)| spelling.clone()).collect()
}

fn count(uses: &mut Uses, spelling: &str, change: i64) {
    if spelling.is_ascii() {
        return;
    }
    match uses.entry((composed(spelling), spelling.to_owned())) {
        Entry::Occupied(entry) if entry.get() + change == 0 => drop(entry.remove()),
        entry => *entry.or_default() += change,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `C` stands for a composed letter, and `D` for its other form.
    fn spelled(text: &str) -> String {
        text.replace('C', "\u{e9}").replace('D', "e\u{301}")
    }

    fn of_job(typed: &str, jobs: &[&str]) -> String {
        let jobs: Vec<String> = jobs.iter().map(|name| spelled(name)).collect();
        let folders = jobs.iter().flat_map(|name| folders_of(name)).map(str::to_owned).collect();
        Spellings { jobs, folders }.of_job(&spelled(typed)).replace('\u{e9}', "C").replace("e\u{301}", "D")
    }

    #[test]
    fn each_part_of_a_name_gets_its_stored_spelling() {
        assert_eq!(of_job("D/a/C/D", &["C/a/D/C"]), "C/a/D/C");
        assert_eq!(of_job("D/C/D", &["C/x"]), "C/C/D");
        assert_eq!(of_job("/D/x", &["/C/x"]), "/C/x");
        assert_eq!(of_job("D", &["C/x"]), "D", "a job is not a folder");
    }

    #[test]
    fn twins_keep_their_exact_names() {
        for name in ["C", "D", "C/x", "D/x"] {
            assert_eq!(of_job(name, &["C", "D", "C/x", "D/x"]), name);
        }
        assert_eq!(of_job("D/a/x", &["C/a/x", "D/y"]), "D/a/x", "the typed folder exists");
    }
}

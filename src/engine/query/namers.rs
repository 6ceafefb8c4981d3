//! Finds the jobs, folders and rules of the ledger that name notification targets. Pure.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Jobs, Ledger};
use chrono_flow_model::JobId;
use chrono_flow_model::jobs::namer::{Namer, Namers};

/// The jobs that name each target.
#[derive(Default)]
pub struct NamerIndex {
    of: Jobs,
    jobs: BTreeMap<Box<str>, BTreeSet<JobId>>,
}

impl NamerIndex {
    /// Everything that names this target: rules first, then folders, then jobs.
    pub fn namers(&mut self, ledger: &Ledger, target: &str) -> Namers {
        self.update(ledger);
        rules(ledger).remove(target).into_iter().flatten().chain(self.jobs_naming(ledger, target)).collect()
    }

    /// The targets that are named in vain, each with the reason: they don't exist, or they are limited to other folders.
    pub fn unreached(&mut self, ledger: &Ledger) -> Vec<(String, String)> {
        self.update(ledger);
        let mut rules = rules(ledger);
        let names: BTreeSet<Box<str>> = rules.keys().chain(self.jobs.keys()).cloned().collect();
        let unreached = |name: Box<str>| {
            let namers = rules.remove(&name).into_iter().flatten().chain(self.jobs_naming(ledger, &name));
            let (why, namers): (String, Namers) = match ledger.target(&name) {
                None => ("does not exist".to_owned(), namers.collect()),
                Some(target) if target.folders.is_empty() => return None,
                Some(target) => (format!("is {}", target.limit_in_words()), namers.filter(|namer| !target.serves(namer)).collect()),
            };
            (namers.count > 0).then(|| (name.to_string(), format!("the notification target `{name}` {why}, but is named by {namers}")))
        };
        names.into_iter().filter_map(unreached).collect()
    }

    /// The names of the jobs, and of the folders with a slash at their end, whose messages this target does not take.
    pub fn refused_by(&self, ledger: &Ledger, name: &str) -> Vec<String> {
        let target = ledger.target(name);
        let namers = rules(ledger).remove(name).into_iter().flatten().chain(self.jobs_naming(ledger, name));
        let refused = namers.filter(|namer| target.as_ref().is_none_or(|target| !target.serves(namer)));
        let named = |namer| match namer {
            Namer::Job(name) => Some(name.to_string()),
            Namer::Folder(path) => Some(format!("{path}/")),
            Namer::AllJobs | Namer::Cluster => None,
        };
        refused.filter_map(named).collect()
    }

    fn jobs_naming(&self, ledger: &Ledger, target: &str) -> impl Iterator<Item = Namer> {
        let jobs = self.jobs.get(target).into_iter().flatten().filter_map(|id| ledger.packed_job(*id));
        jobs.map(|job| Namer::Job(job.head().name.into()))
    }

    /// Only looks at jobs that were changed.
    fn update(&mut self, ledger: &Ledger) {
        for id in ledger.changed_since(&self.of) {
            self.jobs.retain(|_, jobs| {
                jobs.remove(&id);
                !jobs.is_empty()
            });
            // Most jobs have no rule of their own, and are not parsed.
            let job = ledger.packed_job(id).filter(|job| job.text().as_str().contains("\"notify\""));
            for name in job.and_then(|job| job.unpack().spec.notify.to).unwrap_or_default() {
                self.jobs.entry(name).or_default().insert(id);
            }
        }
        self.of = ledger.all_jobs().clone();
    }
}

/// The namers that are not jobs, by target.
fn rules(ledger: &Ledger) -> BTreeMap<Box<str>, Vec<Namer>> {
    let all = ledger.announcements();
    let folders = ledger.folders().map(|(path, folder)| (Namer::Folder(path.into()), folder.notify.to));
    let mut rules: BTreeMap<Box<str>, Vec<Namer>> = BTreeMap::new();
    for (namer, names) in [(Namer::AllJobs, all.notify.to), (Namer::Cluster, Some(all.cluster_to))].into_iter().chain(folders) {
        names.into_iter().flatten().for_each(|name| rules.entry(name).or_default().push(namer.clone()));
    }
    rules
}

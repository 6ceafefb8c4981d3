//! The edges between jobs, from the names that users see. Simulated users never give a name to a second job.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::{JobId, JobSpec, On};

use super::users::is_tied;

#[derive(Default)]
pub struct Jobs {
    /// Only the jobs of `flows::users`.
    pub specs: BTreeMap<JobId, Rc<JobSpec>>,
    /// Includes old names, and deleted jobs.
    pub ids: BTreeMap<Box<str>, JobId>,
    /// Includes former children.
    children: BTreeMap<JobId, BTreeSet<JobId>>,
}

impl Jobs {
    pub fn read(&mut self, ledger: &Ledger, id: JobId) {
        let Some(job) = ledger.job(id).filter(|job| is_tied(&job.spec.name)) else { return drop(self.specs.remove(&id)) };
        self.ids.insert(job.spec.name.clone(), id);
        self.specs.insert(id, Rc::new(job.spec));
        for (parent, _) in self.after(id) {
            self.children.entry(parent).or_default().insert(id);
        }
    }

    pub fn after(&self, job: JobId) -> Vec<(JobId, On)> {
        self.specs.get(&job).iter().flat_map(|spec| &spec.after).map(|edge| (self.ids[&edge.job], edge.on)).collect()
    }

    fn parents(&self, job: JobId) -> Vec<JobId> {
        self.after(job).into_iter().map(|(parent, _)| parent).collect()
    }

    pub fn descendants(&self, job: JobId) -> BTreeSet<JobId> {
        closure(job, |it| {
            self.children.get(&it).into_iter().flatten().copied().filter(|child| self.parents(*child).contains(&it)).collect()
        })
    }

    /// Checks a job that was just written, and all after it.
    pub fn check(&self, written: JobId) {
        let Some(name) = self.specs.get(&written).map(|spec| &spec.name) else { return };
        for job in self.descendants(written).into_iter().chain([written]) {
            let ancestors = closure(job, |it| self.parents(it));
            let roots = ancestors.iter().filter(|it| self.specs.get(it).is_some_and(|spec| spec.after.is_empty())).count();
            check!(GraphIsValid, roots <= 1 && !ancestors.contains(&job), "job {job} has {roots} roots, and comes after {ancestors:?}");
            let outdated = self.specs[&job].after.iter().find(|edge| self.ids[&edge.job] == written && edge.job != *name);
            check_eq!(GraphIsValid, outdated, None, "job {job} has an old name of `{name}`");
        }
    }
}

/// The jobs that one or more steps of `next` lead to.
pub fn closure(from: JobId, next: impl Fn(JobId) -> Vec<JobId>) -> BTreeSet<JobId> {
    let (mut found, mut rest) = (BTreeSet::new(), next(from));
    while let Some(job) = rest.pop() {
        if found.insert(job) {
            rest.extend(next(job));
        }
    }
    found
}

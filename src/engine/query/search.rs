//! Searches and lists jobs in the ledger, without the database. Pure.

use std::collections::{BTreeMap, BTreeSet};

pub use chrono_flow_api::views::jobs::plan::Coming;
use chrono_flow_ledger::{Jobs, Ledger, PackedJob};
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::rights::grant::covers;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::settings::POLICY;
use chrono_flow_model::{Folder, FolderInfo, Job, JobFilter, JobId, UnixMs};

/// Jobs in the order of their ids.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct JobList {
    pub jobs: Vec<Job>,
    /// Jobs on all pages that match the filter.
    pub total: u64,
    pub has_more: bool,
}

/// A job as users see it. If a wrong clock moved its watermark ahead, it fires again only after that instant (PROTOCOL H4).
pub fn as_it_fires(ledger: &Ledger, job: &PackedJob) -> Job {
    let job = job.unpack();
    Job { effective_from: job.effective_from.max(ledger.floor(job.id)), ..job }
}

/// A page of all jobs.
pub fn page(ledger: &Ledger, after: JobId, limit: usize) -> JobList {
    let mut list = JobList { total: ledger.job_count() as u64, ..JobList::default() };
    let mut bytes = 0;
    for job in ledger.jobs_after(after) {
        if list.jobs.len() == limit || bytes >= PAGE_BYTES_MAX {
            list.has_more = true;
            break;
        }
        bytes += job.bytes();
        list.jobs.push(as_it_fires(ledger, job));
    }
    list
}

/// A page of matching jobs. Reads every job.
pub fn jobs(ledger: &Ledger, filter: &JobFilter, after: JobId, limit: usize) -> JobList {
    let (mut list, mut bytes) = (JobList::default(), 0);
    let accepts = filter.matcher();
    for packed in ledger.jobs_after(JobId(i64::MIN)) {
        chrono_flow_model::budget::spend();
        let head = packed.head();
        if !accepts(head.name, head.is_enabled) || !filter.labels.is_empty() && !filter.accepts_labels(&packed.unpack().spec) {
            continue;
        }
        list.total += 1;
        if head.id <= after {
            continue;
        }
        if list.has_more || list.jobs.len() == limit || bytes >= PAGE_BYTES_MAX {
            list.has_more = true;
        } else {
            bytes += packed.bytes();
            list.jobs.push(as_it_fires(ledger, packed));
        }
    }
    list
}

/// The next run of a job after `after`. None if the job is paused without an end.
pub fn next_run(ledger: &Ledger, job: &Job, after: UnixMs) -> Option<UnixMs> {
    let after = match ledger.paused_until(&job.spec.name) {
        Some(UnixMs::MAX) => return None,
        Some(until) => after.max(until - 1),
        None => after,
    };
    let fires = JobFires::of(job).ok().filter(|_| job.spec.is_enabled)?;
    Some(ledger.agenda(job, fires).runs(ledger.decided_up_to(job.id), after).next()?.at)
}

/// The next run of each job, in one folder or in all: the earliest `count`. Reads every job.
pub fn coming(ledger: &Ledger, folder: Option<&str>, now: UnixMs, count: usize) -> Vec<Coming> {
    let mut earliest = BTreeSet::new();
    let jobs = ledger.jobs_after(JobId(i64::MIN)).filter(|job| job.head().is_enabled);
    for packed in jobs.filter(|job| folder.is_none_or(|folder| covers(folder, job.head().name))) {
        let job = as_it_fires(ledger, packed);
        let Some(at) = next_run(ledger, &job, now) else { continue };
        earliest.insert(Coming { at, job_id: job.id, job_name: job.spec.name.into() });
        if earliest.len() > count {
            earliest.pop_last();
        }
    }
    earliest.into_iter().collect()
}

/// The number of jobs in each folder.
#[derive(Default)]
pub struct FolderCounts {
    of: Jobs,
    counts: BTreeMap<String, u64>,
}

impl FolderCounts {
    /// Only looks at jobs that were changed.
    pub fn update(&mut self, ledger: &Ledger) {
        for id in ledger.changed_since(&self.of) {
            for folder in ledger.packed_job(id).into_iter().flat_map(|job| folders_of(job.head().name)) {
                match self.counts.get_mut(folder) {
                    Some(count) => *count += 1,
                    None => drop(self.counts.insert(folder.to_owned(), 1)),
                }
            }
            for folder in self.of.get(&id).into_iter().flat_map(|job| folders_of(job.head().name)) {
                self.counts.entry(folder.to_owned()).and_modify(|count| *count -= 1);
            }
        }
        self.counts.retain(|_, count| *count > 0);
        self.of = ledger.all_jobs().clone();
    }
}

/// All folders, with the number of jobs in each.
pub fn folders(ledger: &Ledger, counted: &FolderCounts) -> Vec<FolderInfo> {
    let counts = counted.counts.iter().map(|(path, count)| (path.as_str(), (*count, Folder::default())));
    let mut folders: BTreeMap<&str, (u64, Folder)> = counts.collect();
    for (path, folder) in ledger.folders() {
        folders.entry(path).or_default().1 = folder;
    }
    for (path, _) in ledger.policies().iter() {
        folders.entry(path).or_default();
    }
    let info = |(path, (jobs, folder)): (&str, (u64, Folder))| {
        let Folder { pause, notify, is_paused_by_hand } = folder;
        FolderInfo { path: path.to_owned(), jobs, pause, notify, policy: ledger.value(POLICY, path), is_paused_by_hand }
    };
    folders.into_iter().map(info).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_ledger::{Begin, Command, Definition, Import, Imported, Request};
    use chrono_flow_model::{ClusterId, JobSpec, Pause};

    /// Ten jobs whose names begin with `prefix`. Every second one is enabled.
    fn ledger(prefix: &str) -> Ledger {
        let imported = |id: i64| {
            let mut spec = JobSpec::new(&format!("{prefix}{id}"), "@daily", "true");
            spec.is_enabled = id % 2 == 0;
            spec.labels = [("parity".to_owned(), (id % 2).to_string())].into();
            let at = UnixMs(0);
            let definition = Definition::of(&spec, None).unwrap();
            Imported { id: JobId(id), revision: 1, created_at: at, updated_at: at, effective_from: at, definition }
        };
        let begin = Some(Begin { next_job: 11, watermark: UnixMs(0) });
        let import = Import { after: JobId(0), up_to: JobId(10), jobs: (1..=10).map(imported).collect(), begin };
        let mut ledger = Ledger::default();
        let found = Command::Found { cluster: ClusterId(uuid::Uuid::nil()), number: 1 };
        ledger.apply(1, vec![found, Command::Import(import)], &mut Vec::new());
        ledger
    }

    fn filter(name: &str, is_enabled: Option<bool>, labels: &[(&str, Option<&str>)]) -> JobFilter {
        let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), value.map(str::to_owned))).collect();
        JobFilter { name: (!name.is_empty()).then(|| name.to_owned()), is_enabled, labels, ..JobFilter::default() }
    }

    #[test]
    fn jobs_are_filtered_and_paged() {
        let ledger = ledger("Job ");
        let short = |list: JobList| (list.jobs.iter().map(|job| job.id.0).collect::<Vec<_>>(), list.total, list.has_more);
        let found = |filter: &JobFilter, after, limit| short(jobs(&ledger, filter, JobId(after), limit));
        for (after, limit, expected) in [(0, 3, (vec![1, 2, 3], 10, true)), (7, 3, (vec![8, 9, 10], 10, false))] {
            assert_eq!(found(&JobFilter::default(), after, limit), expected);
            assert_eq!(short(page(&ledger, JobId(after), limit)), expected);
        }
        assert_eq!(found(&filter("job 1", None, &[]), 0, 9), (vec![1, 10], 2, false));
        assert_eq!(found(&filter("", Some(true), &[]), 0, 2), (vec![2, 4], 5, true));
        assert_eq!(found(&filter("", Some(false), &[("parity", Some("1"))]), 0, 9), (vec![1, 3, 5, 7, 9], 5, false));
        assert_eq!(found(&filter("", None, &[("parity", None), ("parity", Some("0"))]), 6, 9), (vec![8, 10], 5, false));
        assert_eq!(found(&filter("", None, &[("nope", None)]), 0, 9), (vec![], 0, false));
    }

    #[test]
    fn next_runs_are_sorted_and_exclude_paused_jobs() {
        let (mut ledger, day) = (ledger("f/g/"), 86_400_000);
        let earliest = |ledger: &Ledger, folder, count| -> Vec<(i64, i64)> {
            coming(ledger, folder, UnixMs(0), count).iter().map(|one| (one.at.0 / day, one.job_id.0)).collect()
        };
        assert_eq!(earliest(&ledger, None, 2), [(1, 2), (1, 4)]);
        assert_eq!(earliest(&ledger, Some("f"), 9).len(), 5);
        assert_eq!(earliest(&ledger, Some("g"), 9), []);
        for (until, expected) in [(Some(UnixMs(3 * day)), vec![(3, 2)]), (None, vec![])] {
            let value = serde_json::to_string(&Folder { pause: Some(Pause { until, ..Pause::default() }), ..Folder::default() }).unwrap();
            let request = Request { id: uuid::Uuid::from_u128(ledger.applied().into()), is_named: false };
            let put = Command::Put { request, kind: "folder".into(), key: "f".into(), value: Some(value.into()) };
            ledger.apply(ledger.applied() + 1, vec![put], &mut Vec::new());
            assert_eq!(earliest(&ledger, None, 1), expected);
        }
    }
}

//! Pages of jobs in any order. An index keeps the values that they are sorted by, and only calculates again what has changed. Pure.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, HashSet};
use std::ops::Bound::{Excluded, Unbounded};

use chrono_flow_ledger::{Jobs, Ledger, PackedJob};
use chrono_flow_model::jobs::order::{JobOrder, SortBy, SortPosition, name_key};
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::text::alike::same;
use chrono_flow_model::{Job, JobFilter, JobId, UnixMs};

use super::search;
use super::upcoming::HeldUp;

/// Ends each name and each value in `Entry::labels`. No label has it.
const END: char = '\0';
/// A page ends with the flow that reaches this many steps.
const PAGE_STEPS_MAX: usize = 200;

/// A request for one page.
#[derive(Clone, Debug)]
pub struct Sorting {
    pub filter: JobFilter,
    /// Only these jobs.
    pub among: Option<HashSet<JobId>>,
    /// Only roots and steps.
    pub is_of_flows: bool,
    /// A step has no row if its root matches. It is in `SortedJobs::steps`.
    pub folds_steps: bool,
    pub order: JobOrder,
    /// Next runs count from this instant. It is the same for all pages of a list. Otherwise a job that fires would appear again.
    pub as_of: UnixMs,
    /// The last job of the previous page.
    pub after: Option<SortPosition>,
    pub limit: usize,
}

#[derive(Default, Debug)]
pub struct SortedJobs {
    pub jobs: Vec<Job>,
    /// The position of each job.
    pub places: Vec<SortPosition>,
    /// The matching steps of each root, in the order of its flow.
    pub steps: BTreeMap<JobId, Vec<JobId>>,
    /// Jobs on all pages that match.
    pub total: u64,
    pub has_more: bool,
}

impl SortedJobs {
    fn add_steps(&mut self, steps_of: impl Fn(JobId) -> Vec<JobId>) {
        let mut count = 0;
        for job in &self.jobs {
            if count >= PAGE_STEPS_MAX {
                self.has_more = true;
                break;
            }
            count += self.steps.entry(job.id).or_insert(steps_of(job.id)).len();
        }
        self.jobs.truncate(self.steps.len());
        self.places.truncate(self.steps.len());
    }
}

impl Sorting {
    /// The page among jobs that match the filter, without an index.
    pub fn page_of(&self, jobs: Vec<Job>, next_run: impl Fn(&Job) -> Option<UnixMs>) -> SortedJobs {
        let keyed: Vec<(Box<str>, Job)> = jobs.into_iter().map(|job| (name_key(&job.spec.name), job)).collect();
        let placed = keyed.iter().filter(|(_, job)| self.is_among(job.id)).map(|(key, job)| {
            (SortPosition { number: self.order.number(job.id, job.updated_at, || next_run(job)), key: &**key, id: job.id }, job)
        });
        let (first, total) = self.first_of(placed);
        self.page(first, total, |job| (job.clone(), 0))
    }

    fn is_among(&self, id: JobId) -> bool {
        self.among.as_ref().is_none_or(|among| among.contains(&id))
    }

    /// The rows of the page and one more, in their order, and the number of all rows.
    fn first_of<'a, T>(&self, rows: impl Iterator<Item = (SortPosition<&'a str>, T)>) -> (Vec<(SortPosition<&'a str>, T)>, usize) {
        let (after, mut total) = (self.after.as_ref().map(SortPosition::borrowed), 0);
        let rows = rows.inspect(|_| total += 1);
        let mut rows: Vec<_> = rows.filter(|(place, _)| after.is_none_or(|after| self.order.compare(place, &after).is_gt())).collect();
        if rows.len() > self.limit {
            rows.select_nth_unstable_by(self.limit, |one, other| self.order.compare(&one.0, &other.0));
            rows.truncate(self.limit + 1);
        }
        rows.sort_unstable_by(|one, other| self.order.compare(&one.0, &other.0));
        (rows, total)
    }

    /// `open` returns the job of a row, and its size.
    fn page<T>(&self, rows: Vec<(SortPosition<&str>, T)>, total: usize, open: impl Fn(T) -> (Job, usize)) -> SortedJobs {
        let (mut page, mut bytes) = (SortedJobs { total: total as u64, ..SortedJobs::default() }, 0);
        for (SortPosition { number, key, id }, row) in rows {
            if page.jobs.len() == self.limit || bytes >= PAGE_BYTES_MAX {
                page.has_more = true;
                break;
            }
            let (job, size) = open(row);
            bytes += size;
            page.jobs.push(job);
            page.places.push(SortPosition { number, key: key.into(), id });
        }
        page
    }
}

#[derive(Default)]
pub struct SortIndex {
    of: Jobs,
    held_up: HeldUp,
    by_name: BTreeMap<(Box<str>, JobId), Entry>,
}

/// Unpacking a job is slow, so the values that need it are calculated at their first use.
struct Entry {
    job: PackedJob,
    changed: UnixMs,
    /// The next run is the second instant, as seen from the first instant or from any between them. `UnixMs::MAX` stands for no run.
    next: Cell<(UnixMs, UnixMs)>,
    labels: OnceCell<Box<str>>,
}

const NOT_KNOWN: (UnixMs, UnixMs) = (UnixMs::MAX, UnixMs::MAX);

impl SortIndex {
    /// A page of all jobs by name reads only its own rows. Each other page looks at every job of its folder once.
    pub fn page(&mut self, ledger: &Ledger, sorting: &Sorting) -> SortedJobs {
        self.update(ledger);
        let Sorting { filter, order, .. } = sorting;
        let is_filtered = *filter != JobFilter::default();
        fn row<'a>(((key, id), entry): (&'a (Box<str>, JobId), &'a Entry), ledger: &Ledger, sorting: &Sorting) -> Row<'a> {
            let number = sorting.order.number(*id, entry.changed, || entry.next_run(ledger, sorting.as_of));
            (SortPosition { number, key, id: *id }, entry)
        }
        let row = |pair| row(pair, ledger, sorting);
        let accepts = filter.matcher();
        let passes_filter = |entry: &Entry| {
            let head = entry.job.head();
            accepts(head.name, head.is_enabled) && filter.labels.iter().all(|(name, value)| entry.has_label(name, value.as_deref()))
        };
        let roots = sorting.is_of_flows.then(|| ledger.roots());
        let is_of_kind = |id| roots.as_ref().is_none_or(|roots| roots.contains(&id) || ledger.graph().is_step(id));
        let matches = |id, entry: &Entry| sorting.is_among(id) && is_of_kind(id) && (!is_filtered || passes_filter(entry));
        let is_match = |id| self.entry(id).is_some_and(|entry| matches(id, entry));
        let folded_into = |id| {
            let root = (sorting.folds_steps && ledger.graph().is_step(id)).then(|| ledger.graph().root_of(id));
            root.filter(|root| !ledger.graph().is_step(*root) && is_match(*root))
        };
        let has_row = |((_, id), _): &(&(Box<str>, JobId), &Entry)| folded_into(*id).is_none();

        let (rows, total) = if order.by == SortBy::Name && !is_filtered && sorting.among.is_none() && !sorting.is_of_flows {
            let after = sorting.after.clone().map_or(Unbounded, |after| Excluded((after.key, after.id)));
            let rows = match order.is_reversed {
                false => self.by_name.range((after, Unbounded)).filter(has_row).take(sorting.limit + 1).map(row).collect(),
                true => self.by_name.range((Unbounded, after)).rev().filter(has_row).take(sorting.limit + 1).map(row).collect(),
            };
            (rows, self.by_name.len())
        } else {
            // The jobs of a folder lie next to each other.
            let prefix = filter.folder.as_ref().map(|folder| name_key(&format!("{folder}/"))).unwrap_or_default();
            let inside = self.by_name.range((prefix.clone(), JobId(i64::MIN))..).take_while(|((key, _), _)| key.starts_with(&*prefix));
            let mut total = 0;
            let found = inside.filter(|((_, id), entry)| matches(*id, entry)).inspect(|_| total += 1);
            (sorting.first_of(found.filter(has_row).map(row)).0, total)
        };
        let mut page = sorting.page(rows, total, |entry| (search::as_it_fires(ledger, &entry.job), entry.job.bytes()));
        if sorting.folds_steps {
            page.add_steps(|root| {
                let flow = if ledger.graph().is_step(root) { Vec::new() } else { ledger.job_flow(root, sorting.as_of).steps };
                flow.iter().filter_map(|step| step.job_id).filter(|step| folded_into(*step) == Some(root) && is_match(*step)).collect()
            });
        }
        page
    }

    fn entry(&self, id: JobId) -> Option<&Entry> {
        self.by_name.get(&(name_key(self.of.get(&id)?.head().name), id))
    }

    /// Only looks at jobs that were changed.
    fn update(&mut self, ledger: &Ledger) {
        for id in ledger.changed_since(&self.of) {
            if let Some(old) = self.of.get(&id) {
                self.by_name.remove(&(name_key(old.head().name), id));
            }
            if let Some(job) = ledger.packed_job(id) {
                let head = job.head();
                let entry = Entry { job: job.clone(), changed: head.updated_at, next: Cell::new(NOT_KNOWN), labels: OnceCell::new() };
                self.by_name.insert((name_key(head.name), id), entry);
            }
        }
        let held_up = HeldUp::of(ledger);
        if held_up != self.held_up {
            self.by_name.values().for_each(|entry| entry.next.set(NOT_KNOWN));
        }
        (self.of, self.held_up) = (ledger.all_jobs().clone(), held_up);
    }
}

type Row<'a> = (SortPosition<&'a str>, &'a Entry);

impl Entry {
    fn next_run(&self, ledger: &Ledger, after: UnixMs) -> Option<UnixMs> {
        let (from, to) = self.next.get();
        if !(from..to).contains(&after) {
            self.next.set((after, search::next_run(ledger, &search::as_it_fires(ledger, &self.job), after).unwrap_or(UnixMs::MAX)));
        }
        Some(self.next.get().1).filter(|next| *next != UnixMs::MAX)
    }

    fn has_label(&self, name: &str, value: Option<&str>) -> bool {
        let joined = || self.job.unpack().spec.labels.iter().map(|(name, value)| format!("{name}{END}{value}{END}")).collect();
        let mut parts = self.labels.get_or_init(joined).split_terminator(END);
        let mut labels = std::iter::from_fn(|| parts.next().zip(parts.next()));
        labels.any(|(own, given)| same(own, name) && value.is_none_or(|wanted| same(given, wanted)))
    }
}

//! The next runs of all jobs, for pages that many people keep open. Only calculates again what has changed. Pure.

use std::collections::BTreeSet;

use chrono_flow_ledger::{Calendars, Floor, Jobs, Ledger};
use chrono_flow_model::{JobId, Pause, UnixMs};

use super::search::{self, Coming};

/// How many runs are kept, or up to twice as many after changes. All jobs are read again when so many have fired. Tests keep few, so that
/// this happens often.
const KEPT: usize = if cfg!(test) { 30 } else { 10_000 };
/// Requests may arrive in another order than they read the clock. If it goes back further than this, it was set.
const ORDER_MS: i64 = 1_000;
/// Behind the next run of every job.
const NONE_LEFT: (UnixMs, JobId) = (UnixMs::MAX, JobId(i64::MAX));

#[derive(Default)]
pub struct Upcoming {
    of: Jobs,
    held_up: HeldUp,
    now: UnixMs,
    /// The next run of each job after `now`, as far as it is not behind `last`.
    next: BTreeSet<(UnixMs, JobId)>,
    last: (UnixMs, JobId),
}

/// What delays the next run of a job, except for the job itself.
#[derive(Default)]
pub(super) struct HeldUp {
    pauses: Vec<(String, Pause)>,
    floors: Vec<Floor>,
    calendars: Calendars,
}

impl PartialEq for HeldUp {
    fn eq(&self, other: &HeldUp) -> bool {
        self.pauses == other.pauses && self.floors == other.floors && self.calendars.is_same(&other.calendars)
    }
}

impl HeldUp {
    pub(super) fn of(ledger: &Ledger) -> HeldUp {
        let pauses = ledger.folders().filter_map(|(path, folder)| Some((path.to_owned(), folder.pause?))).collect();
        HeldUp { pauses, floors: ledger.floors().to_vec(), calendars: ledger.calendar_index().clone() }
    }
}

impl Upcoming {
    /// The earliest `count` runs after `now`, at most one of each job.
    pub fn earliest(&mut self, ledger: &Ledger, now: UnixMs, count: usize) -> Vec<Coming> {
        let held_up = HeldUp::of(ledger);
        let is_known = !self.of.is_empty() && self.held_up == held_up && now > self.now - ORDER_MS;
        self.now = if is_known { now.max(self.now) } else { now };
        if is_known {
            self.refresh(ledger);
        }
        if !is_known || self.next.len() < count && self.last < NONE_LEFT {
            self.read_all(ledger, count.max(KEPT));
        }
        (self.of, self.held_up) = (ledger.all_jobs().clone(), held_up);
        let name = |job: JobId| Some(ledger.packed_job(job)?.head().name.to_owned());
        self.next.iter().take(count).filter_map(|(at, job)| Some(Coming { at: *at, job_id: *job, job_name: name(*job)? })).collect()
    }

    /// Only looks at jobs that were changed, or have fired.
    fn refresh(&mut self, ledger: &Ledger) {
        let fired = self.next.iter().take_while(|(at, _)| *at <= self.now).map(|(_, job)| *job);
        let jobs: BTreeSet<JobId> = fired.chain(ledger.changed_since(&self.of)).collect();
        if jobs.is_empty() {
            return;
        }
        self.next.retain(|(_, job)| !jobs.contains(job));
        for packed in jobs.into_iter().filter_map(|job| ledger.packed_job(job)) {
            let job = search::as_it_fires(ledger, packed);
            let next = search::next_run(ledger, &job, self.now).map(|at| (at, job.id));
            self.next.extend(next.filter(|next| *next <= self.last));
        }
        if self.next.len() > 2 * KEPT {
            self.next = self.next.iter().take(KEPT).copied().collect();
            self.last = self.next.last().copied().unwrap_or(NONE_LEFT);
        }
    }

    fn read_all(&mut self, ledger: &Ledger, count: usize) {
        self.next = search::coming(ledger, None, self.now, count).into_iter().map(|coming| (coming.at, coming.job_id)).collect();
        self.last = self.next.last().copied().filter(|_| self.next.len() == count).unwrap_or(NONE_LEFT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_ledger::{Begin, Change, Command, Definition, Import, Request, Write};
    use chrono_flow_model::{ClusterId, Folder, JobSpec};

    const MINUTE: i64 = 60_000;

    struct Cluster(Ledger);

    impl Cluster {
        fn new() -> Cluster {
            let mut cluster = Cluster(Ledger::default());
            cluster.apply(|_| Command::Found { cluster: ClusterId(uuid::Uuid::nil()), number: 1 });
            let begin = Some(Begin { next_job: 1, watermark: UnixMs(0) });
            cluster.apply(|_| Command::Import(Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin }));
            cluster
        }

        fn apply(&mut self, command: impl FnOnce(Request) -> Command) {
            let request = Request { id: uuid::Uuid::from_u128(self.0.applied().into()), is_named: false };
            self.0.apply(self.0.applied() + 1, vec![command(request)], &mut Vec::new());
        }

        fn change(&mut self, at: i64, change: Change) {
            let write = |request| Write { request, author: "a".into(), at: UnixMs(at), beyond: UnixMs::MIN, change, missed: None };
            self.apply(|request| Command::Write(write(request)));
        }

        fn put(&mut self, at: i64, name: &str, schedule: &str) {
            let definition = Definition::of(&JobSpec::new(name, schedule, ":"), None).unwrap();
            self.change(at, Change::PutByName { expected: None, definition });
        }
    }

    /// After every change, at every time, it says the same as a search through all jobs.
    #[test]
    fn the_kept_runs_are_those_that_a_search_finds() {
        let mut cluster = Cluster::new();
        let (mut upcoming, mut seen, mut random) = (Upcoming::default(), 0, 7_u64);
        let mut draw = |below: i64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (random >> 33) as i64 % below
        };
        for step in 0..1_000 {
            let now = step * MINUTE / 3;
            match draw(10) {
                0..3 => {
                    let schedule = format!("{} */{} * * *", draw(60), 1 + draw(5));
                    cluster.put(now, &format!("team-{}/job {}", draw(3), draw(100)), &schedule);
                }
                3 => cluster.change(now, Change::Delete { job: JobId(1 + draw(100)), expected: None }),
                4 if draw(10) == 0 => {
                    let pause = (draw(2) == 0).then(|| Pause { until: Some(UnixMs(now + 90 * MINUTE)), ..Pause::default() });
                    let value = serde_json::to_string(&Folder { pause, ..Folder::default() }).unwrap();
                    let put = |request| Command::Put { request, kind: "folder".into(), key: "team-1".into(), value: Some(value.into()) };
                    cluster.apply(put);
                }
                _ => {}
            }
            // Sometimes the clock is set back.
            let now = UnixMs(if draw(100) == 0 { now - 30 * MINUTE } else { now });
            let count = draw(20) as usize;
            let found = upcoming.earliest(&cluster.0, now, count);
            seen += found.len();
            assert_eq!(found, search::coming(&cluster.0, None, now, count), "step {step}");
        }
        assert!(seen > 5_000, "{seen}");
    }

    #[test]
    fn of_many_new_jobs_only_the_earliest_runs_are_kept() {
        let (mut cluster, mut upcoming) = (Cluster::new(), Upcoming::default());
        cluster.put(0, "the first job", "@daily");
        assert_eq!(upcoming.earliest(&cluster.0, UnixMs(0), 9).len(), 1);
        for job in 0..=2 * KEPT {
            cluster.put(0, &format!("job {job}"), "@daily");
        }
        assert_eq!(upcoming.earliest(&cluster.0, UnixMs(0), 9), search::coming(&cluster.0, None, UnixMs(0), 9));
        assert_eq!(upcoming.next.len(), KEPT);
    }
}

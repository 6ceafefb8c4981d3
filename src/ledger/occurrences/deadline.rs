//! The deadline of a job with `notify.finish_by`, and the few results that decide it (PROTOCOL K6).
//!
//! A deadline holds if one occurrence is done, and no later one has work left. So the newest result that is either decides.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{Cause, Concern, JobId, OccurrenceResult, RunId, TimeOfDay, Times, UnixMs, Verdict};

/// A day keeps this many results that can decide it, and as many empty ones. An older one counts when a repair makes the newer ones idle.
const KEPT_MAX: usize = 6;
/// The usual end is that of this many days.
pub const ENDS_MAX: usize = 7;

/// The due times from one deadline up to the next, which is not among them. A format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Day {
    pub since: UnixMs,
    pub deadline: UnixMs,
}

impl Day {
    pub fn contains(self, due: UnixMs) -> bool {
        (self.since..self.deadline).contains(&due)
    }
}

/// The meaning of a result for a deadline. A format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Progress {
    Done(UnixMs),
    Left,
    /// It was idle, or gave way to another run. That meets no deadline, and leaves no work.
    Empty,
}

impl Progress {
    /// None if the occurrence is excused from deadlines. A step is excused only together with its root.
    pub fn of(verdict: Verdict, is_root_excused: bool, ended_at: UnixMs) -> Option<Progress> {
        match (verdict.result, verdict.cause) {
            (_, Some(Cause::Idle)) => Some(Progress::Empty),
            (OccurrenceResult::Done, _) => Some(Progress::Done(ended_at)),
            (OccurrenceResult::Excused, Some(Cause::NotNeeded | Cause::Superseded)) => None,
            (OccurrenceResult::Excused, _) if is_root_excused => (verdict.concern() == Concern::GaveWay).then_some(Progress::Empty),
            _ => Some(Progress::Left),
        }
    }
}

/// A scheduled occurrence, or several that were skipped together. A format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DueWork {
    pub times: Times,
    /// None for a fire that is not decided.
    pub run: Option<RunId>,
    pub verdict: Verdict,
    pub progress: Progress,
}

impl DueWork {
    pub(crate) fn open(due: UnixMs, run: Option<RunId>) -> DueWork {
        DueWork { times: Times::one(due), run, verdict: Verdict::OPEN, progress: Progress::Left }
    }

    pub fn done_at(&self) -> Option<UnixMs> {
        if let Progress::Done(at) = self.progress { Some(at) } else { None }
    }

    pub fn is_decisive(&self) -> bool {
        self.progress != Progress::Empty
    }

    /// Its newest time that is known not to lie after this day.
    pub fn due_in(&self, day: Day) -> UnixMs {
        if self.times.last < day.deadline { self.times.last } else { self.times.first }
    }
}

/// A deadline that has passed.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Judged {
    pub day: Day,
    pub is_met: bool,
    /// The job is overdue until this is work that is done.
    pub work: DueWork,
}

/// The jobs with `notify.finish_by`. A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Watches(#[serde(deserialize_with = "read_map")] OrdMap<JobId, Arc<Watch>>);

impl Watches {
    pub fn of(&self, job: JobId) -> Option<&Watch> {
        self.0.get(&job).map(|watch| &**watch)
    }

    pub fn iter(&self) -> impl Iterator<Item = (JobId, &Watch)> {
        self.0.iter().map(|(job, watch)| (*job, &**watch))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn set(&mut self, job: JobId, watch: Watch) {
        self.0.insert(job, Arc::new(watch));
    }

    pub(crate) fn change(&mut self, job: JobId, change: impl FnOnce(&mut Watch)) {
        if let Some(watch) = self.0.get_mut(&job) {
            change(Arc::make_mut(watch));
        }
    }

    pub(crate) fn forget_job(&mut self, job: JobId) {
        self.0.remove(&job);
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Watch {
    pub time: TimeOfDay,
    pub zone: Box<str>,
    /// Changes with the time and the zone, so that the ledger can refuse instants that were calculated for others.
    pub version: u64,
    /// Earlier deadlines don't count. None if the ledger does not know when the rule was set.
    pub set_at: Option<UnixMs>,
    /// The next day to judge. None until the leader has calculated it.
    pub day: Option<Day>,
    pub last: Option<Judged>,
    /// When the work of the last days was done.
    pub ends: Vec<UnixMs>,
    /// A deadline before which there was nothing to do, and the due time of its late work. That work does not also meet the next one.
    pub(crate) made_up: Option<(UnixMs, UnixMs)>,
    /// Only the history has the results for earlier due times.
    pub(crate) known_since: UnixMs,
    /// By due time.
    pub(crate) results: Vec<DueWork>,
}

impl Watch {
    pub fn is_overdue(&self) -> bool {
        self.last.is_some_and(|last| last.work.done_at().is_none())
    }

    /// Whether the ledger lacks results of the next day to judge.
    pub fn needs_history(&self) -> bool {
        self.day.is_some_and(|day| day.since < self.known_since)
    }

    fn results_of(&self, day: Day) -> impl Iterator<Item = DueWork> {
        let due = self.results.iter().filter(move |it| it.times.first < day.deadline && it.times.last >= day.since);
        due.filter(move |it| self.made_up != Some((day.since, it.times.last))).copied()
    }

    /// Whether the job has looked for work on this day, and has done none.
    pub(crate) fn lacks_input(&self, day: Day) -> bool {
        self.results_of(day).any(|it| it.verdict.is_idle()) && self.results_of(day).all(|it| it.done_at().is_none())
    }

    /// The work that decides a day. None if nothing was due.
    pub(crate) fn deciding(&self, day: Day, open: impl Iterator<Item = DueWork>) -> Option<DueWork> {
        let of_day = self.results_of(day).chain(open.filter(|it| day.contains(it.times.last)));
        // A repair goes before the skipped times among which it lies, and open work before its earlier result.
        of_day.max_by_key(|it| (it.is_decisive(), it.due_in(day), it.times.count == 1))
    }

    /// Keeps a result in place of the earlier one for its time.
    pub(crate) fn note(&mut self, new: DueWork) {
        self.results.retain(|it| it.times.last != new.times.last && (it.run.is_some() || !new.times.contains(it.times.last)));
        self.results.insert(self.results.partition_point(|it| it.times.last < new.times.last), new);

        // Results of other days, and empty ones, must not push out those that decide a day.
        let borders = [self.last.map(|last| last.day.deadline), self.day.map(|day| day.since), self.day.map(|day| day.deadline)];
        let group = |it: &DueWork| (it.is_decisive(), borders.map(|border| Some(it.times.first) < border));
        let alike = Vec::from_iter((0..self.results.len()).filter(|place| group(&self.results[*place]) == group(&new)));
        if alike.len() > KEPT_MAX {
            // The oldest stays, because an outage can have put another deadline among them.
            self.results.remove(alike[1]);
        }
    }

    pub(crate) fn note_end(&mut self, at: UnixMs) {
        if let Err(place) = self.ends.binary_search(&at) {
            self.ends.insert(place, at);
            self.ends.drain(..self.ends.len().saturating_sub(ENDS_MAX));
        }
    }

    pub(crate) fn forget_before(&mut self, due: UnixMs) {
        self.results.retain(|it| it.times.last >= due);
        self.known_since = self.known_since.max(due);
    }
}

/// The leader's news about a deadline. `apply` calculates no instants, because controllers can differ in their zone data. A format.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum DeadlineUpdate {
    /// The first day of a rule, or the right one after a clock was ahead.
    Begin(Day),
    /// The results in the history from this due time on, and the ends of earlier days.
    Recall { since: UnixMs, results: Vec<DueWork>, ends: Vec<UnixMs> },
    /// The deadline at the start of `next` has passed. `undecided` is a fire before it that has no fate.
    Judge { next: Day, undecided: Option<UnixMs> },
}

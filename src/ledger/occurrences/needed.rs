//! The occurrences that runs wait for with `needs`, without `within_s` (PROTOCOL K5).

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{JobId, RunId, Times, UnixMs, Verdict};

/// A needed job keeps this many results, so that runs go on while the database is away.
const RESULTS_MAX: usize = 32;
/// Idle results in a row are kept as one if they are this close. Otherwise a poll would soon push out its last real result.
const IDLE_GAP_MS_MAX: i64 = 3_600_000;

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Needed {
    /// The scheduled occurrences that were judged last, each with the run that counts.
    #[serde(deserialize_with = "read_map")]
    results: OrdMap<JobId, Vec<(Times, RunId, Verdict)>>,
    /// By waiting run, with the needed job.
    #[serde(deserialize_with = "read_map")]
    awaited: OrdMap<RunId, Vec<(JobId, Awaited)>>,
}

/// The occurrence that a run waits for.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Awaited {
    /// The time that the run stood for. An edit of its job or its calendar can merge other fires into it.
    pub asked_for: UnixMs,
    /// None if the needed job has no such time.
    pub due: Option<UnixMs>,
    /// None if no record of it is known.
    pub verdict: Option<Verdict>,
}

impl Needed {
    pub fn result(&self, job: JobId, due: UnixMs) -> Option<Verdict> {
        self.results.get(&job)?.iter().rfind(|(times, ..)| times.contains(due)).map(|(.., verdict)| *verdict)
    }

    /// The times that have a result here.
    pub fn times(&self, job: JobId) -> impl Iterator<Item = UnixMs> {
        self.results.get(&job).into_iter().flatten().flat_map(|(times, ..)| [times.first, times.last])
    }

    /// None until the leader has looked it up.
    pub fn awaited(&self, run: RunId, job: JobId) -> Option<Awaited> {
        let (_, found) = self.awaited.get(&run)?.iter().find(|(of, _)| *of == job)?;
        // The ledger's own result is never older than the one from the history.
        Some(Awaited { verdict: found.due.and_then(|due| self.result(job, due)).or(found.verdict), ..*found })
    }

    pub(crate) fn verdicts(&self, job: JobId) -> impl Iterator<Item = (RunId, Verdict)> {
        self.results.get(&job).into_iter().flatten().map(|(_, run, verdict)| (*run, *verdict))
    }

    pub(crate) fn note(&mut self, job: JobId, mut times: Times, run: RunId, verdict: Verdict) {
        let results = self.results.entry(job).or_default();
        results.retain(|(known, ..)| *known != times);
        let newest = results.iter().map(|(known, ..)| known.last).max();
        let is_before = |known: &Times| Some(known.last) == newest && (1..=IDLE_GAP_MS_MAX).contains(&times.first.since(known.last));
        if let Some((known, ..)) = results.pop_if(|(known, _, its)| verdict.is_idle() && *its == verdict && is_before(known)) {
            times = Times { first: known.first, count: known.count.saturating_add(times.count), ..times };
        }
        results.push((times, run, verdict));
        if results.len() > RESULTS_MAX {
            results.remove(0);
        }
    }

    pub(crate) fn wait(&mut self, run: RunId, job: JobId, awaited: Awaited) {
        let all = self.awaited.entry(run).or_default();
        all.retain(|(of, _)| *of != job);
        all.push((job, awaited));
    }

    pub(crate) fn forget_run(&mut self, run: RunId) {
        if !self.awaited.is_empty() {
            self.awaited.remove(&run);
        }
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = RunId> {
        self.awaited.keys().copied()
    }

    pub(crate) fn forget_job(&mut self, job: JobId) {
        self.results.remove(&job);
    }
}
